import SimulationSupport

/// Kills hosts, cuts them off and takes a disk, one fault after another. Each fault is over before the next begins.
struct Faults: Sendable {
  let driver: Driver
  let network: SimulatedNetwork
  let hosts: [SimulatedHost]
  let administrator: Administrator
  let workload: Workload
  let setting: Setting

  /// Causes faults until that second.
  func run(until endSeconds: Double) async throws {
    // Only one disk: a second may go only when the first has been made up for.
    var lossSeconds = setting.losesDisk ? driver.draw { $0.ticks(0...endSeconds) } : nil
    while driver.seconds < endSeconds || lossSeconds != nil {
      await pause(driver.draw { $0.ticks(1...12) })
      let (host, seconds) = driver.draw { ($0.pick(hosts.filter(\.isInstalled)), $0.ticks(0.1...15)) }
      if let due = lossSeconds, driver.seconds >= due {
        lossSeconds = nil
        try await kill(host, for: seconds) { loseDisk(of: host) }
        continue
      }
      switch setting.failsInTurn ? 0 : driver.draw({ $0.below(3) }) {
      case 0: try await killInTurn()
      case 1: try await kill(host, for: seconds)
      default: await isolate(host, for: seconds)
      }
    }
  }

  private func kill(_ host: SimulatedHost, for seconds: Double, meanwhile: () async -> Void = {}) async throws {
    driver.note("kill \(host.name)")
    try host.kill()
    await meanwhile()
    await pause(seconds)
    try host.start()
    driver.note("\(host.name) is back")
  }

  private func loseDisk(of host: SimulatedHost) {
    driver.note("\(host.name) gets an empty disk")
    host.replaceDisk()
  }

  private func isolate(_ host: SimulatedHost, for seconds: Double) async {
    driver.note("isolate \(host.name)")
    network.isolate(host.index, true)
    await pause(seconds)
    network.isolate(host.index, false)
    driver.note("\(host.name) is reached again")
  }

  /// Kills one host after another: the next one when the last is back, and still lacks what it has missed. The list changes twice
  /// while the second is down. The cold keys are written while the first is down, and read while the third is.
  private func killInTurn() async throws {
    for (place, host) in driver.draw({ $0.shuffled(hosts.filter(\.isInstalled)) }).enumerated() {
      let (seconds, rest) = driver.draw { ($0.ticks(2...9), $0.ticks(0...0.5)) }
      try await kill(host, for: seconds) {
        switch place {
        case 0: await useColdKeys(.put)
        case 1: for _ in 0..<2 { await administrator.reorder(within: 5) }
        case 2: await useColdKeys(.get)
        default: break
        }
      }
      await pause(rest)
    }
  }

  private func useColdKeys(_ kind: ClientOperation.Kind) async {
    for key in Workload.coldKeys {
      await workload.operate(kind, key, at: driver.draw { $0.pick(hosts.filter(\.isUp)) }.index, isLarge: true)
    }
  }
}
