import KVCore
import KVHTTP
import KVLinux

/// Since when the source has lacked the versions that a second site still keeps: a file for each key that has some. If one is lost or
/// torn, their time only begins again. So nothing is synced.
struct MissingVersions: Sendable {
  private static let fileBytesMax = 8 << 20

  /// The directory of the files.
  let path: String

  /// As `Sites.missingSince`. A version that the source has again is forgotten.
  func since(_ versions: [VersionName], of key: [UInt8], atMilliseconds now: Int64) -> [Int64] {
    let name = Hexadecimal.digits(Array(SHA256.digest(key).prefix(16)))
    let saved = (try? File(path: "\(path)/\(name)").contents(bytesMax: Self.fileBytesMax)) ?? []
    var known: [String: Int64] = [:]
    // A line without its end may have lost digits.
    for line in saved.split(separator: HTTPByte.lineFeed, omittingEmptySubsequences: false).dropLast() {
      let words = String(decoding: line, as: UTF8.self).split(separator: " ")
      if words.count == 2 { known[String(words[0])] = Int64(words[1]) }
    }
    let times = versions.map { min(known[$0.description] ?? now, now) }
    let text = zip(versions, times).flatMap { "\($0) \($1)\n".utf8 }
    if text != saved { try? replace(name, by: text) }
    return times
  }

  /// For a follower that ends: it will not notice if the source has them again.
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
