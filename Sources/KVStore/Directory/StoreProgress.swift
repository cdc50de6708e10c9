/// How far a store had come when its host last served it, and which copy of the store that was. The state directory keeps it
/// in the file `progress`, which docs/internals/formats.md specifies.
struct StoreProgress: Equatable, Sendable {
  static let bytesMax = 256
  private static let heading = "kvnode progress 1"
  private static let closedLine = "closed"

  /// As in the file `node`.
  let bootCount: UInt64
  /// The highest counter of a ballot that was used.
  let used: UInt64
  /// When the file `id` was created; 0 if the file system does not record that. A copy has another time. Unlike a device
  /// number, which is all that XFS reports as its file system's id, it stays the same across reboots.
  let createdAtNanoseconds: UInt64
  /// Whether the node stopped in good order, which lowers the horizon to `used`.
  let isClosed: Bool

  /// Whether a store with this file `node`, or without one, is from before this progress was made.
  func isAhead(of record: NodeRecord?) -> Bool {
    guard let record else { return true }
    guard record.bootCount == bootCount else { return record.bootCount < bootCount }
    return isClosed ? record.horizon != used : record.horizon < used
  }

  /// Whether a store whose file `id` was created at that time is known to be another copy.
  func isOfOtherCopy(than createdAtNanoseconds: UInt64) -> Bool {
    createdAtNanoseconds != self.createdAtNanoseconds && min(createdAtNanoseconds, self.createdAtNanoseconds) > 0
  }

  /// The file's text.
  var text: String {
    "\(Self.heading)\nboots \(bootCount)\nused \(used)\ncreated \(createdAtNanoseconds)\n"
      + (isClosed ? "\(Self.closedLine)\n" : "")
  }
}

extension StoreProgress {
  /// Reads the file's text; nil for anything that `text` does not write.
  init?(_ text: [UInt8]) {
    let lines = String(decoding: text, as: UTF8.self).split(separator: "\n")
    let numbers = lines.dropFirst().compactMap { $0.split(separator: " ").last.flatMap { UInt64($0) } }
    guard numbers.count == 3 else { return nil }
    self.init(
      bootCount: numbers[0], used: numbers[1], createdAtNanoseconds: numbers[2],
      isClosed: lines.last == Self.closedLine[...])
    guard Array(self.text.utf8) == text else { return nil }
  }
}
