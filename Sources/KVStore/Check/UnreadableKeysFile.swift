import KVCore
import KVLinux

/// The file `index/unreadable`, which lists the keys whose values the last check could not read and had to leave in
/// service. It lets the node learn of these keys before a client reads them, even after a restart.
package struct UnreadableKeysFile: Sendable {
  static let countMax = 1000
  private static let name = "unreadable"

  private var lastRead: [UInt8] = []

  package init() {}

  /// Replaces the file, or removes it if `keys` is empty. No sync is needed, because the next check finds the same
  /// keys.
  static func write(_ keys: [Key], in root: borrowing Directory) throws(SystemError) {
    guard let directory = try root.directory(StoreName.index) else { return }
    _ = try directory.removeFile(name)
    guard !keys.isEmpty else { return }
    // The check may run as root, and the node must be able to read the file.
    let file = try directory.createFile(name, isReadableByAll: true)
    let lines = PercentLines.encode(keys.map(\.bytes))
    try lines.withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
  }

  /// Schedules a read retry for each listed key, if the file has changed since the last call.
  package mutating func submitReadRetries(to files: ValueFiles, from index: ValueIndex) {
    let bytes =
      (try? index.place?.directory.contents(of: Self.name, bytesMax: Self.countMax * 4 * Key.bytesMax)) ?? []
    guard exchange(&lastRead, with: bytes) != bytes else { return }
    for line in PercentLines.decode(bytes) {
      files.readFailures.note(.failed(.damaged(call: "read")), of: try? Key(line))
    }
  }
}
