/// How far a store had progressed when its host last served it, and which copy of the store that was. It reveals a
/// store that was restored or copied. It is kept in the state directory's file `progress`, which
/// docs/internals/formats.md specifies.
struct StoreProgress: Equatable, Sendable {
  static let bytesMax = 256
  private static let heading = "kvnode progress 1"
  private static let closedLine = "closed"

  /// The store's `NodeRecord.bootCount`.
  let bootCount: UInt64
  /// The highest ballot counter that was used.
  let highestBallotCounter: UInt64
  /// When the file `id` was created, or 0 if the file system does not record that. A copy of the store has a different
  /// time. Unlike the device number, which is all that XFS reports as its file system id, this time stays the same
  /// across reboots.
  let createdAtNanoseconds: UInt64
  /// Whether the node stopped cleanly, which lowers the horizon to `highestBallotCounter`.
  let isClosed: Bool

  /// Returns whether a store with the given `node` file is older than this progress. A store without that file always
  /// is.
  func isAhead(of record: NodeRecord?) -> Bool {
    guard let record else { return true }
    guard record.bootCount == bootCount else { return record.bootCount < bootCount }
    return isClosed ? record.horizon != highestBallotCounter : record.horizon < highestBallotCounter
  }

  /// Returns whether a store whose `id` file was created at the given time is known to be a different copy.
  func describesDifferentStoreCopy(than createdAtNanoseconds: UInt64) -> Bool {
    createdAtNanoseconds != self.createdAtNanoseconds && min(createdAtNanoseconds, self.createdAtNanoseconds) > 0
  }

  /// The content of the `progress` file.
  var text: String {
    "\(Self.heading)\nboots \(bootCount)\nused \(highestBallotCounter)\ncreated \(createdAtNanoseconds)\n"
      + (isClosed ? "\(Self.closedLine)\n" : "")
  }
}

extension StoreProgress {
  /// Parses the content of the `progress` file. Returns nil for anything that `text` would not produce.
  init?(_ text: [UInt8]) {
    let lines = String(decoding: text, as: UTF8.self).split(separator: "\n")
    let numbers = lines.dropFirst().compactMap { $0.split(separator: " ").last.flatMap { UInt64($0) } }
    guard numbers.count == 3 else { return nil }
    self.init(
      bootCount: numbers[0], highestBallotCounter: numbers[1], createdAtNanoseconds: numbers[2],
      isClosed: lines.last == Self.closedLine[...])
    guard Array(self.text.utf8) == text else { return nil }
  }
}
