import KVCore
import KVHTTP
import KVLinux

/// Records since when the source has lacked versions that the follower still keeps, in one file for each such key. A
/// lost or torn file only restarts the retention period of those versions, so nothing is synced.
struct MissingVersions: Sendable {
  private static let fileBytesMax = 8 << 20

  /// The directory of the files.
  let path: String

  /// Implements `Sites.missingSince`. The record of a version that has reappeared at the source is dropped.
  func missingSince(_ versions: [VersionName], of key: [UInt8], atMilliseconds now: Int64) -> [Int64] {
    let name = Hexadecimal.digits(Array(SHA256.digest(key).prefix(16)))
    let saved = (try? File(path: "\(path)/\(name)").contents(bytesMax: Self.fileBytesMax)) ?? []
    var known: [String: Int64] = [:]
    // A line without a line feed may have lost digits, so it is ignored.
    for line in saved.split(separator: HTTPByte.lineFeed, omittingEmptySubsequences: false).dropLast() {
      let words = String(decoding: line, as: UTF8.self).split(separator: " ")
      if words.count == 2 { known[String(words[0])] = Int64(words[1]) }
    }
    let times = versions.map { min(known[$0.description] ?? now, now) }
    let text = zip(versions, times).flatMap { "\($0) \($1)\n".utf8 }
    if text != saved { try? replace(name, by: text) }
    return times
  }

  /// Removes all records. A follower calls this when it ends, because it would no longer notice versions reappearing at
  /// the source.
  func forgetAll() throws(SystemError) {
    let directory = try Directory(path: path, making: true)
    for name in try directory.names() { _ = try directory.removeFile(name) }
  }

  private func replace(_ name: String, by text: [UInt8]) throws(SystemError) {
    let directory = try Directory(path: path, making: true)
    _ = try directory.removeFile(name)
    guard !text.isEmpty else { return }
    let file = try directory.createFile(name)
    try text.withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
  }
}
