import KVCore
import KVLinux
import KVWire
import SimulatedSystem
import SimulationSupport
import Synchronization

/// Carries the bytes of all connections, with delays. Hosts can be cut off from each other.
final class SimulatedNetwork: Sendable {
  /// Who can be connected.
  enum End: Hashable, Sendable {
    case host(Int)
    case client
  }

  /// One end of a connection, and the number of its socket there.
  private typealias Side = (end: End, descriptor: CInt)

  /// The bytes that a host has exchanged with other hosts.
  struct Traffic {
    var (sentBytes, receivedBytes) = (0, 0)
  }

  private struct State {
    var hosts: [Int: SimulatedHost] = [:]
    /// Hosts that no byte of other hosts reaches, nor theirs the others.
    var isolated: Set<Int> = []
    var slowHosts: Set<Int> = []
    var narrowHost: Int?
    var isSteady = false
    var trap: MessageTrap?
    var wires: [Int: (ends: Set<End>, task: Task<Void, Never>)] = [:]
    /// Wires that deliver nothing any more.
    var severed: Set<Int> = []
    var lastNumber = 0
    var traffic: [Int: Traffic] = [:]
  }

  private static let refused: CInt = 111
  private static let slowLinkSeconds = 0.1
  private static let narrowBytesPerSecond = 300_000.0
  private static let patience = Duration.seconds(1_000_000)

  private let driver: Driver
  private let process: Int
  /// The share of messages that take up to most of a second.
  private let lateShare: Double
  private let state = Mutex(State())

  init(_ driver: Driver, in process: Int, lateShare: Double) {
    (self.driver, self.process, self.lateShare) = (driver, process, lateShare)
  }

  func add(_ host: SimulatedHost) { state.withLock { $0.hosts[host.index] = host } }

  /// Cuts a host off from the others, or connects it again. Clients reach it all the same.
  func isolate(_ host: Int, _ isIsolated: Bool) {
    state.withLock { state in
      if isIsolated { state.isolated.insert(host) } else { state.isolated.remove(host) }
    }
  }

  /// Gives one host a slow link, or none.
  func slowDown(_ host: Int?) { slowDown(hosts: host.map { [$0] } ?? []) }

  func slowDown(hosts: Set<Int>) { state.withLock { $0.slowHosts = hosts } }

  /// Gives one host a link on which only large messages are slow, or none.
  func narrow(_ host: Int?) { state.withLock { $0.narrowHost = host } }

  /// Since `clearTraffic`.
  func traffic(of host: Int) -> Traffic { state.withLock { $0.traffic[host] ?? Traffic() } }

  func clearTraffic() { state.withLock { $0.traffic = [:] } }

  /// Has no message come late any more.
  func steady(_ isSteady: Bool = true) { state.withLock { $0.isSteady = isSteady } }

  /// Holds back the messages between hosts whose body is chosen, from now until `disarm`.
  func hold(_ isChosen: @escaping @Sendable ([UInt8]) -> Bool) -> MessageTrap { holdMessages { isChosen($0.body) } }

  func holdMessages(_ isChosen: @escaping @Sendable (MessageTrap.Message) -> Bool) -> MessageTrap {
    let trap = MessageTrap(isChosen)
    state.withLock { $0.trap = trap }
    return trap
  }

  /// Holds back no further message.
  func disarm() { state.withLock { $0.trap = nil } }

  /// Ends all connections of a host whose process has died. What it has sent may still arrive, if that is allowed.
  func cutConnections(of host: Int, deliveringSent: Bool) {
    let wires = state.withLock { $0.wires.filter { $0.value.ends.contains(.host(host)) } }
    if !deliveringSent { state.withLock { $0.severed.formUnion(wires.keys) } }
    for wire in wires.values { wire.task.cancel() }
    driver.refresh(process)
  }

  /// Connects to the host with that number, as connect(2) does.
  func connect(_ source: End, to target: Int, within timeout: Duration, idleTimeout: Duration)
    async throws(StreamError) -> Stream
  {
    let deadline = Instant.after(timeout)
    await travel(between: [source, .host(target)])
    while isCut(source, .host(target)) {
      guard Instant.now < deadline else { throw .timedOut }
      guard await pause(0.05) else { throw .stopped }
    }
    guard let host = state.withLock({ $0.hosts[target] }), host.isUp else {
      throw .failed(SystemError(call: "connect", code: Self.refused))
    }
    let (near, far) = try translatingError(StreamError.failed) { () throws(SystemError) in
      let (near, far) = (try Self.pair(), try Self.pair())
      carry(near.wire, far.wire, between: [(source, near.descriptor), (.host(target), far.descriptor)])
      return (near.socket, far.socket)
    }
    host.accept(far)
    return Stream(near.take(), idleTimeout: idleTimeout)
  }

  private static func pair() throws(SystemError) -> (descriptor: CInt, socket: Handoff<Socket>, wire: Handoff<Socket>) {
    try Socket.pair { socket, wire in
      let descriptor = simulated_system_last_socket()
      // An earlier socket may have had that number.
      PlaintextTap.take(from: descriptor)
      return (descriptor, Handoff(socket), Handoff(wire))
    }
  }

  private func isCut(_ first: End, _ second: End) -> Bool {
    guard case .host(let first) = first, case .host(let second) = second, first != second else { return false }
    return state.withLock { $0.isolated.contains(first) || $0.isolated.contains(second) }
  }

  private func travel(between ends: [End]) async {
    let isSlow = state.withLock { $0.slowHosts }.contains { ends.contains(.host($0)) }
    let lateShare = state.withLock { $0.isSteady } ? 0 : lateShare
    let seconds = driver.draw { random in
      random.chance(lateShare) ? random.ticks(0.05...0.8) : random.ticks(0.0001...0.002)
    }
    await pause(seconds + (isSlow ? Self.slowLinkSeconds : 0))
  }

  private func carry(_ first: Handoff<Socket>, _ second: Handoff<Socket>, between sides: [Side]) {
    let (source, target) = (sides[0].end, sides[1].end)
    let number = state.withLock { state in
      state.lastNumber += 1
      return state.lastNumber
    }
    let task = driver.start(in: process) {
      do throws(StreamError) {
        try await self.carry(
          Stream(first.take(), idleTimeout: Self.patience), Stream(second.take(), idleTimeout: Self.patience),
          between: sides
        ) { self.isCut(source, target) || self.state.withLock { $0.severed.contains(number) } }
      } catch {
        // What is left unread resets the connection.
      }
      _ = self.state.withLock { $0.wires.removeValue(forKey: number) }
    }
    state.withLock { $0.wires[number] = ([source, target], task) }
  }

  /// Carries bytes both ways until both sides have ended.
  private func carry(
    _ first: consuming Stream, _ second: consuming Stream, between sides: [Side], unless isCut: () -> Bool
  ) async throws(StreamError) {
    var (isFirstOpen, isSecondOpen) = (true, true)
    while isFirstOpen || isSecondOpen {
      if isFirstOpen, isSecondOpen {
        try await first.waitReadable(or: second)
      } else if isFirstOpen {
        try await first.wait(.readable)
      } else {
        try await second.wait(.readable)
      }
      await travel(between: sides.map(\.end))
      while isCut() { guard await pause(0.1) else { throw .stopped } }
      if isFirstOpen { isFirstOpen = try await move(&first, to: second, from: sides[0], to: sides[1].end) }
      if isSecondOpen { isSecondOpen = try await move(&second, to: first, from: sides[1], to: sides[0].end) }
    }
  }

  /// Moves what has arrived; false at the end of the stream.
  private func move(_ source: inout Stream, to target: borrowing Stream, from sender: Side, to receiver: End)
    async throws(StreamError) -> Bool
  {
    switch try source.fetch(bytesMax: 1 << 20) {
    case .wouldBlock: return true
    case .moved:
      let plaintext = PlaintextTap.take(from: sender.descriptor)
      if let trap = state.withLock({ $0.trap }), case .host(let host) = sender.end, receiver != .client {
        guard await trap.pass(plaintext?[...] ?? source.unread, from: host) else { throw .stopped }
      }
      if case .host(let from) = sender.end, case .host(let to) = receiver {
        state.withLock { [count = source.unread.count] in
          $0.traffic[from, default: Traffic()].sentBytes += count
          $0.traffic[to, default: Traffic()].receivedBytes += count
        }
        if [from, to].contains(state.withLock { $0.narrowHost }) {
          await pause(Double(source.unread.count) / Self.narrowBytesPerSecond)
        }
      }
      try await target.send(source.takeUnread(source.unread.count))
      return true
    case .end:
      try target.shutdownSending()
      return false
    }
  }
}
