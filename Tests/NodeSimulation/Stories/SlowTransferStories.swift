import KVCore
import SimulationSupport

extension Story {
  /// Slow transfers survive one fault after another. The first three hosts own every key, and a fourth only relays.
  static let ofSlowTransfers = ofSlowUploads + ofUploadDialects + ofSlowDownloads + ofDownloadDialects

  private static let relayHost = 3

  private static let ofSlowUploads = [
    Story("upload-rejoin", .upload(through: 0, [(.restart, 1), (.kill, 2)])),
    Story(
      "upload-rejoins", with: [.readme],
      .upload(through: 0, [(.stall, 1), (.partition, 2), (.failingDisk, 1), (.hangingDisk, 2), (.kill, 1)])),
    Story("upload-own-disk-fails", with: [.readme], .upload(through: 0, [(.failingDisk, 0)])),
    Story("upload-own-disk-hangs", with: [.readme], .upload(through: 0, [(.hangingDisk, 0)])),
    Story("upload-own-disk-returns", with: [.readme], .upload(through: 0, [(.failingDisk, 0), (.kill, 1)])),
    Story(
      "upload-outlasts-disks", with: [.readme],
      .upload(through: 0, [(.timedOutDisk, 0), (.timedOutDisk, 1), (.kill, 2)])),
    Story(
      "upload-ends-beside-hanging-disk", with: [.disks], relayCount: 1,
      { world in
        // The restart raises the ballots, so that an owner must write to its disk before it can run the vote.
        try await world.judge(
          (0..<3).map { .upload(through: relayHost, [(.restart, ($0 + 1) % 3), (.timedOutDisk, $0)]) })
      }),
    Story("upload-needs-slow-owner") { try await $0.uploadBesideSlowHost() },
    Story("upload-own-directory-fails", .upload(through: 0, [(.failingDisk, 0), (.kill, 1)])),
    Story("upload-own-directory-hangs", .upload(through: 0, [(.hangingDisk, 0)])),
    Story("upload-parts-own-directory-hangs") { world in
      let dialects: [SlowTransfer.Dialect] = [.multipart, .resumable, .split, .splitStream]
      try await world.judge(dialects.map { .upload($0, through: 0, [(.restart, 1), (.hangingDisk, 0)]) })
    },
    Story("upload-through-relay", .upload(through: relayHost, [(.kill, 0), (.kill, 1), (.kill, 2)])),
    Story(
      "upload-beside-moves", with: [.readme],
      .upload(through: relayHost, [(.removedDisk, 0), (.removedDisk, 1), (.removedDisk, 2), (.kill, 0)])),
  ]

  private static let ofUploadDialects = SlowTransfer.Dialect.ofUploads.map { Story(.upload, $0) }

  private static let ofSlowDownloads = [
    Story(
      "download-returns",
      .download(through: relayHost, [(.restart, nil), (.stall, nil), (.partition, nil), (.kill, nil)])),
    Story(
      "download-own-disk-fails", with: [.readme],
      .download(through: 0, [(.failingDisk, 0), (.kill, nil), (.hangingDisk, nil), (.kill, nil)])),
    Story("download-outlasts-own-disk", with: [.readme], outlastingDisk(of: 0, through: 0, isInPageCache: false)),
    Story("download-cached-outlasts-own-disk", with: [.readme], outlastingDisk(of: 0, through: 0, isInPageCache: true)),
    Story(
      "download-outlasts-source", with: [.readme], outlastingDisk(of: nil, through: relayHost, isInPageCache: true)),
    Story("download-own-directory-fails", .download(through: 0, [(.failingDisk, 0), (.kill, nil), (.kill, nil)])),
    Story("download-own-directory-hangs", .download(through: 0, [(.hangingDisk, 0)])),
    Story("download-parts-own-directory-hangs", .download(.split, through: 0, [(.hangingDisk, 0)])),
    Story("download-cache-fails", .download(.cached, through: relayHost, [(.failingDisk, relayHost)])),
    Story(
      "download-beside-moves", with: [.readme],
      .download(through: relayHost, [(.removedDisk, 0), (.removedDisk, 1), (.removedDisk, 2), (.kill, nil)])),
    Story("download-without-readable-copy", relayCount: 1) { try await $0.downloadUnreadableValue(through: relayHost) },
  ]

  private static let ofDownloadDialects = SlowTransfer.Dialect.ofDownloads.map { Story(.download, $0) }

  /// A download that must not keep a disk from being reopened after it has hung.
  private static func outlastingDisk(of victim: Int?, through host: Int, isInPageCache: Bool) -> SlowTransfer {
    .download(through: host, [(.timedOutDisk, victim), (.kill, nil)], isInPageCache: isInPageCache)
  }

  private init(_ name: String, with features: Set<Feature> = [], _ transfer: SlowTransfer) {
    self.init(name, with: features, relayCount: transfer.askedHost == Self.relayHost ? 1 : 0) {
      try await $0.judge([transfer])
    }
  }

  /// A story with random faults, once through an owner and once through a host that owns nothing.
  private init(_ direction: SlowTransfer.Direction, _ dialect: SlowTransfer.Dialect) {
    self.init("\(direction.rawValue)-\(dialect.rawValue)", with: [.readme], relayCount: 1) { world in
      try await world.judge([0, Self.relayHost].map { world.drawTransfer(direction, dialect, through: $0) })
    }
  }
}

extension NodeWorld {
  /// node3 has dropped out, and is too slow to be offered the value again. Then node2 stalls.
  fileprivate func uploadBesideSlowHost() async throws {
    await calmNetwork()
    try await slowDownLastHost()
    let (slow, bytes) = (SlowClient(client: client, host: 0, key: "value"), [UInt8](repeating: 7, count: 200_000))
    async let ended = (hasSucceeded: (try? await slow.upload(bytes, in: .http)) != nil, seconds: driver.seconds)
    await pause(2)
    try await cause(.failingDisk, on: hosts[2], hosts[2].dataDisk, for: 3)
    await pause(1)
    slow.pace.allowRest()
    await hosts[1].stall(for: 15)
    let stallEndSeconds = driver.seconds
    let (hasSucceeded, seconds) = await ended
    guard hasSucceeded, seconds < stallEndSeconds else { throw Violation("an upload waits for a stalled owner") }
    network.slowDown(nil)
  }

  /// Every owner accepts the request for the rest, and then fails to send a byte. The relay must not ask them forever.
  fileprivate func downloadUnreadableValue(through host: Int) async throws {
    try await beginSlowTransfers()
    let bytes = try await prepare(.download(through: host, [(.failingDisk, nil)]))
    let slow = SlowClient(client: client, host: host, key: Self.transferKey)
    async let hasSucceeded = (try? await slow.download(bytes, in: .http)) != nil
    try await reach("the download has begun") { slow.pace.movedBytes > 0 }
    for host in hosts { host.dataDisk.setUnreadable(true) }
    slow.pace.allowRest()
    let began = driver.seconds
    try reach("the download fails", if: await !hasSucceeded)
    guard driver.seconds - began < 3 else { throw Violation("a relay keeps asking owners that send nothing") }
  }
}
