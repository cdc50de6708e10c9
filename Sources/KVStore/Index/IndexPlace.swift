import KVCore
import KVHTTP
import KVLinux

/// Where an index lies: its directory, and the values that it is about.
final class IndexPlace: Sendable {
  private static let cleanText = "kvnode index 3"
  private static let cleanBytesMax = 16 << 10

  let directory: Directory
  let values: Directory
  let path: String
  let mountIdentity: String?
  /// When the file `node` last got a new inode; 0 if that is not known. The node only writes over it and its spare.
  private let restoredAtNanoseconds: UInt64

  init(in root: borrowing Directory, path: String) throws(SystemError) {
    directory = try root.makeAndOpen(StoreName.index)
    values = try root.existing(StoreName.values)
    self.path = "\(path)/\(StoreName.index)"
    mountIdentity = root.mountIdentity
    restoredAtNanoseconds = max(
      root.createdAtNanoseconds(of: StoreName.node), root.createdAtNanoseconds(of: StoreName.newNode))
  }

  /// Whether a backup was restored since a file was written. The directories of the groups do not show all that it has changed.
  func isRestored(since status: File.Status) -> Bool { restoredAtNanoseconds > status.modifiedAtNanoseconds }

  /// Removes the map's file. A reader that has it open keeps it.
  func removeMap() throws(SystemError) { _ = try directory.removeFile(OrderedMap.fileName) }

  /// The groups whose directories have changed since a stop in good order; nil if there was none, or the map has changed too.
  /// From now on the index counts as not closed.
  func takeCleanMark() throws(SystemError) -> [Int]? {
    guard let file = try directory.openFile(StoreName.cleanIndex) else { return nil }
    let (text, isRestored) = (try file.contents(bytesMax: Self.cleanBytesMax), isRestored(since: try file.status()))
    _ = try directory.removeFile(StoreName.cleanIndex)
    try directory.sync()
    let (found, expected) = (String(decoding: text, as: UTF8.self).split(separator: "\n"), try cleanLines())
    guard !isRestored, found.count == expected.count, found[0] == expected[0] else { return nil }
    return ValuePath.shards.indices.filter { found[$0 + 1] != expected[$0 + 1] }
  }

  /// Says that the index is closed.
  func writeCleanMark() throws(SystemError) {
    let text = Array(try cleanLines().map { "\($0)\n" }.joined().utf8)
    let file = try directory.createFile(StoreName.cleanIndex)
    try text.withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
    try file.sync()
    try directory.sync()
  }

  /// The inode and the time of change of the index's file, and of each directory below `values/`. An operator who restores a
  /// backup over them, or puts a file in, cannot but change one.
  private func cleanLines() throws(SystemError) -> [String] {
    var lines = ["\(Self.cleanText) \(try Self.fact(of: OrderedMap.fileName, in: directory))"]
    for shard in ValuePath.shards { lines.append(try Self.fact(of: shard, in: values)) }
    return lines
  }

  private static func fact(of name: String, in directory: borrowing Directory) throws(SystemError) -> String {
    guard let status = try directory.status(of: name) else { return "none" }
    return "\(status.inode) \(status.changedAtNanoseconds)"
  }
}
