import KVCore
import KVLinux
import SimulationSupport

extension Story {
  /// A request needs only the nearest healthy owners of its key. The times are those of the simulated clock.
  static let ofOwnerOrder = [
    Story("local-readers", with: [.readme]) { try await $0.readLocalCopyInCrowd() },
    Story("hanging-local-disk", with: [.readme]) { try await $0.askBesideHangingDisks() },
    Story("stuttering-host", with: [.readme], diskCount: 4) { try await $0.writeBesideStutter() },
    Story("outbid-beside-slow-disk") { try await $0.writeAfterRestartBesideSlowDisk() },
    Story("parts-without-strangers", with: [.oneCopy], memberCount: 4) { try await $0.completeWithoutStrangers() },
  ]
}

extension NodeWorld {
  fileprivate func readLocalCopyInCrowd() async throws {
    let value = Values.bytes(of: 2)
    try await ask("PUT", "near", value)
    await calmNetwork()
    let replies = await Array(0..<12).concurrentMap(on: .current) { [client] _ in
      await client.send("GET", "near", to: 0)
    }
    try reach("all have read it", if: replies.allSatisfy { $0.body == value })
    guard network.traffic(of: 0).receivedBytes < value.count else {
      throw Violation("a host fetches a value that it has")
    }
  }

  fileprivate func askBesideHangingDisks() async throws {
    try await ask("PUT", "near", Values.bytes(of: 2))
    await calmNetwork()
    // After these reads the local disk votes from memory, so it counts as a holder, but must still open the file.
    for host in 1...2 { try await ask("GET", "near", at: host) }
    let end = driver.seconds + 10
    for lane in 0..<DiskBay.laneCount { hosts[0].bay[hangingUntilSecondsOf: lane] = end }
    async let read = client.send("GET", "near", to: 0)
    let written = await client.send("PUT", "new", [], Values.bytes(of: 4), to: 0)
    guard await read.body == Values.bytes(of: 2), written.outcome == .done, driver.seconds < end else {
      throw Violation("a request waits for a disk that hangs")
    }
    // The call that was given up goes on when the disk does.
    try await ask("PUT", "new", Values.bytes(of: 5), at: 1)
    await pause(20)
    guard try await ask("GET", "new").body == Values.bytes(of: 5) else {
      throw Violation("a call that was given up has written")
    }
  }

  fileprivate func writeBesideStutter() async throws {
    await calmNetwork()
    let began = driver.seconds
    async let stutter: Void = {
      for _ in 0..<12 {
        await self.hosts[2].stall(for: 0.9)
        await pause(0.1)
      }
    }()
    var count = 0
    while case let start = driver.seconds, start < began + 12 {
      count += 1
      try await ask("PUT", "small\(count % 20)", Values.bytes(of: 1))
      if start > began + 7, driver.seconds > start + 0.5 {
        throw Violation("writes still wait for a host that stutters")
      }
      await pause(0.02)
    }
    await stutter
  }

  /// A host that was killed refuses the ballots that it may have promised.
  fileprivate func writeAfterRestartBesideSlowDisk() async throws {
    await calmNetwork()
    let key = try await keyOfFirstTwoHosts()
    try await ask("PUT", key, Values.bytes(of: 1))
    hosts[1].kill()
    try await hosts[1].start()
    await pause(2)
    hosts[2].syncSecondsMin = 4
    let began = driver.seconds
    try await ask("PUT", key, Values.bytes(of: 3))
    guard driver.seconds < began + 1 else { throw Violation("a write waits for a slow disk after it was outbid") }
    hosts[2].syncSecondsMin = 0
  }

  fileprivate func completeWithoutStrangers() async throws {
    let (s3, object) = ([SimulatedClient.s3], "\(Keys.bucket)/object")
    let upload = try required(await client.send("POST", "\(object)?uploads", s3, to: 0).element("UploadId"))
    let target = "\(object)?uploadId=\(upload)"
    let part = await client.send("PUT", "\(target)&partNumber=1", s3, Values.bytes(of: 1), to: 0)
    try reach("a part is stored", if: part.outcome == .done)
    let owners = try await ask("GET", "\(object)?owners").text
    let owner = try required(administrator.members.first { owners.contains("[\"\($0.name)\"") })
    for host in administrator.members where host !== owner { host.kill() }
    let tag = await client.send("GET", target, s3, to: owner.index).element("ETag")
    let parts = "<Part><PartNumber>1</PartNumber><ETag>\(tag ?? "")</ETag></Part>"
    let document = Array("<CompleteMultipartUpload>\(parts)</CompleteMultipartUpload>".utf8)
    guard await client.send("POST", target, s3, document, to: owner.index).element("ETag") != nil else {
      throw Violation("an upload needs a host that owns none of it")
    }
    try await startAll()
  }
}
