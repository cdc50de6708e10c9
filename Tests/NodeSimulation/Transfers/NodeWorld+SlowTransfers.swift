import KVCore
import SimulatedSystem
import SimulationSupport

/// The promise about long transfers: a transfer succeeds with identical bytes as long as the host that was asked stays
/// up and a quorum of the key's owners is healthy at each moment, given time to catch up between faults.
extension NodeWorld {
  private static let transferBucket = "transfers"
  static let transferKey = "\(transferBucket)/value"
  /// With the usual socket buffers, megabytes of a download would be in flight, and a fault would not affect them.
  private static let socketBufferBytes: CInt = 8192
  /// The bytes that move before each fault. They show which host is sending a download.
  private static let probeBytes = 96_000
  /// The bytes that move during each fault. They exceed all buffers between a disk and the client.
  private static let portionBytes = 400_000
  /// The bytes that may trickle during a fault and the recovery from it.
  private static let trickleBytesMax = 200_000
  /// A transfer must continue during a fault of this length, because the fault might never end.
  private static let longFaultSeconds = 25.0
  private static let catchUpSeconds = 10.0

  /// Judges an upload and a download with random dialects, hosts and faults. The promise excludes fewer copies,
  /// and with fewer hosts one fault would take a quorum.
  func judgeSlowTransfers() async throws {
    guard administrator.copies == 3, administrator.members.count >= 3 else { return }
    let uploads = driver.draw { $0.pick(SlowTransfer.Dialect.ofUploads) }
    let downloads = driver.draw { $0.pick(SlowTransfer.Dialect.ofDownloads) }
    try await judge([drawTransfer(.upload, uploads), drawTransfer(.download, downloads)])
  }

  /// Draws three faults. The faults of an upload strike different hosts, so that no two owners see the whole upload.
  func drawTransfer(_ direction: SlowTransfer.Direction, _ dialect: SlowTransfer.Dialect, through host: Int? = nil)
    -> SlowTransfer
  {
    let members = administrator.members.map(\.index)
    let storing = members.filter { $0 < setting.story?.memberCount ?? .max }
    return driver.draw { random in
      let strikes = random.shuffled(storing).prefix(3).map { victim -> SlowTransfer.Strike in
        (random.pick(SlowTransfer.Fault.drawn), direction == .upload ? victim : nil)
      }
      return SlowTransfer(
        direction: direction, dialect: dialect, askedHost: host ?? random.pick(members), strikes: strikes)
    }
  }

  /// Runs the transfers one after another. Afterwards the cluster must come to rest with nothing left of them.
  func judge(_ transfers: [SlowTransfer]) async throws {
    try await beginSlowTransfers()
    for transfer in transfers {
      try await judge(transfer)
      try await ask("DELETE", Self.transferKey, at: transfer.askedHost)
    }
    simulated_system_limit_socket_buffers(0)
    network.steady(false)
    try await changeBucket("DELETE")
    for host in administrator.members {
      let usual = setting.configuration(ofHost: host.index)
      host.take {
        ($0.s3.uploadExpiry, $0.cacheSize) = (usual.s3.uploadExpiry, usual.cacheSize)
        $0.cluster.splitAboveBytes = usual.cluster.splitAboveBytes
      }
    }
    _ = try await awaitRest()
  }

  func beginSlowTransfers() async throws {
    network.steady()
    simulated_system_limit_socket_buffers(Self.socketBufferBytes)
    try await changeBucket("PUT")
  }

  /// Prepares the hosts for a transfer, stores the value if it is to be downloaded, and returns its bytes.
  func prepare(_ transfer: SlowTransfer) async throws -> [UInt8] {
    let splitAboveBytes = [.split, .splitStream].contains(transfer.dialect) ? 500_000 : 1 << 30
    let isCached = transfer.dialect == .cached
    for host in administrator.members {
      // A restart closes the pooled connections, and frees the threads of the disks that earlier faults have struck.
      host.kill()
      host.take {
        ($0.s3.uploadExpiry, $0.cluster.splitAboveBytes) = (.seconds(3600), splitAboveBytes)
        // A failed disk is put back after its fault, so it must not be given up meanwhile.
        $0.diskGrace = nil
        if isCached { $0.cacheSize = .bytes(1 << 24) }
      }
    }
    for host in administrator.members { try await host.start() }
    try await catchUp(awaitsCopies: false)
    let byteCount = transfer.strikes.count * (Self.probeBytes + Self.portionBytes + Self.trickleBytesMax)
    let bytes = Self.distinctBytes(count: byteCount, from: driver.draw { $0.below(1000) })
    guard transfer.direction == .download else { return bytes }
    try await ask("PUT", Self.transferKey, bytes, at: transfer.askedHost)
    for _ in 0..<(isCached ? 3 : 0) { try await ask("GET", Self.transferKey, at: transfer.askedHost) }
    try await catchUp(awaitsCopies: true)
    return bytes
  }

  private func judge(_ transfer: SlowTransfer) async throws {
    let bytes = try await prepare(transfer)
    let hasShortHang = transfer.strikes.contains { $0.fault == .hangingDisk }
    simulated_system_bypass_page_cache(!(transfer.isInPageCache ?? !(hasShortHang || driver.draw { $0.chance(0.5) })))
    let slow = SlowClient(client: client.asRoot, host: transfer.askedHost, key: Self.transferKey)
    driver.tell("\(transfer) of \(bytes.count) bytes begins")
    async let failure = Self.failure(of: transfer, bytes, by: slow)
    let faults = try await strike(transfer, slow.pace)
    if let reason = await failure {
      throw Violation("\(transfer) fails after \(faults) at byte \(slow.pace.movedBytes): \(reason)")
    }
    try reach("a transfer has spanned all its faults", if: faults.count == transfer.strikes.count)
    simulated_system_bypass_page_cache(false)
    for host in administrator.members where transfer.direction == .upload {
      let stored = try await ask("GET", Self.transferKey, at: host.index).body
      guard Values.checksum(of: stored) == Values.checksum(of: bytes) else {
        throw Violation("\(transfer) has stored wrong bytes after \(faults)")
      }
    }
    if [.split, .splitStream].contains(transfer.dialect) {
      let list = try await ask("GET", "\(Self.transferKey)?parts", at: transfer.askedHost).body
      try reach("the value is in parts", if: !list.isEmpty)
    }
    driver.note("slow \(transfer.direction.rawValue)s", "\(transfer) has survived \(faults)")
  }

  private static func failure(of transfer: SlowTransfer, _ bytes: [UInt8], by slow: SlowClient) async -> String? {
    defer { slow.pace.end() }
    do {
      switch transfer.direction {
      case .upload: try await slow.upload(bytes, in: transfer.dialect)
      case .download: try await slow.download(bytes, in: transfer.dialect)
      }
      return nil
    } catch {
      return "\(error)"
    }
  }

  /// Causes the faults while the transfer runs, and returns their descriptions. The transfer must end during the last.
  private func strike(_ transfer: SlowTransfer, _ pace: TransferPace) async throws -> [String] {
    var faults: [String] = []
    for (place, strike) in transfer.strikes.enumerated() {
      let source = await probe(pace, through: transfer.askedHost)
      guard pace.hasCaughtUp else { throw Violation("\(transfer) stands still after \(faults)") }
      if pace.hasEnded { break }
      let (host, isLast) = (hosts[strike.host ?? source], place == transfer.strikes.count - 1)
      let isAllowed = host.index != transfer.askedHost || SlowTransfer.Fault.ofDisks.contains(strike.fault)
      let fault = isAllowed ? strike.fault : driver.draw { $0.pick(SlowTransfer.Fault.ofDisks) }
      let isLong = isLast || driver.draw { $0.chance(0.3) }
      let seconds = isLong ? Self.longFaultSeconds : driver.draw { $0.ticks(2.5...8) }
      faults.append("\(fault) of \(host.name)")
      driver.tell("\(fault) of \(host.name) for \(seconds) s, at byte \(pace.movedBytes) of \(transfer)")
      let disk = try await self.disk(of: Self.transferKey, on: host)
      if isLast { pace.allowRest() } else { pace.allow(Self.portionBytes) }
      // The fault strikes either while the connections are idle, or while the portion is in flight.
      let began = pace.movedBytes
      if driver.draw({ $0.chance(0.5) }) {
        _ = await comesTrue(withinSeconds: 0.2, pauseSeconds: 0.001) { pace.movedBytes > began }
      }
      try await cause(fault, on: host, disk, for: seconds)
      guard !isLong || pace.hasCaughtUp else {
        throw Violation("\(transfer) stands still during the last of \(faults)")
      }
      if pace.hasEnded, !isLast { break }
      try await catchUp(awaitsCopies: transfer.direction == .download)
    }
    return faults
  }

  /// Moves some bytes, and returns the number of the host that has sent them if they are part of a download.
  private func probe(_ pace: TransferPace, through asked: Int) async -> Int {
    network.clearTraffic()
    pace.allow(Self.probeBytes)
    _ = await comesTrue(withinSeconds: Self.longFaultSeconds, pauseSeconds: 0.1) { pace.hasCaughtUp }
    let senders = hosts.indices.filter { $0 != asked && network.traffic(of: $0).sentBytes > Self.probeBytes / 3 }
    return senders.max { network.traffic(of: $0).sentBytes < network.traffic(of: $1).sentBytes } ?? asked
  }

  /// Gives the cluster time to recover. The status shows when all disks serve, but not when uploads have caught up.
  private func catchUp(awaitsCopies: Bool) async throws {
    try await eventually(pauseSeconds: 1) {
      try await settledStatuses()
      if awaitsCopies { _ = try agreedContents(memberFiles()) }
    }
    await pause(Self.catchUpSeconds)
  }

  private func changeBucket(_ method: String) async throws {
    try await eventually {
      let host = administrator.members[0].index
      guard await client.asRoot.send(method, Self.transferBucket, [SimulatedClient.s3], to: host).outcome == .done
      else { throw Unsettled("\(method) of the bucket for slow transfers keeps failing") }
    }
  }

  /// Returns about `count` bytes in which every block is numbered, so that a gap or a repetition changes the checksum.
  private static func distinctBytes(count: Int, from firstNumber: Int) -> [UInt8] {
    var bytes: [UInt8] = []
    for number in firstNumber..<firstNumber + count / 1000 {
      bytes += "\(number)".utf8
      bytes += [UInt8](repeating: UInt8(truncatingIfNeeded: number), count: 997)
    }
    return bytes
  }
}
