import KVCore
import KVLinux

/// The file `index/unreadable`: the keys whose bytes the last check could not read, and had to leave in service. From it the node
/// learns of them before a client does, also after a restart.
package struct UnreadableKeysFile: Sendable {
  static let countMax = 1000
  private static let name = "unreadable"

  private var lastRead: [UInt8] = []

  package init() {}

  /// It is not synced: the next check finds the same.
  static func write(_ keys: [Key], in root: borrowing Directory) throws(SystemError) {
    guard let directory = try root.directory(StoreName.index) else { return }
    _ = try directory.removeFile(name)
    guard !keys.isEmpty else { return }
    // Root may run the check.
    let file = try directory.createFile(name, isReadableByAll: true)
    let lines = PercentLines.encode(keys.map(\.bytes))
    try lines.withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
  }

  /// Has the store retry these keys, if the file has changed since the last call.
  package mutating func pass(to files: ValueFiles, from index: ValueIndex) {
    let bytes =
      (try? index.place?.directory.contents(of: Self.name, bytesMax: Self.countMax * 4 * Key.bytesMax)) ?? []
    guard exchange(&lastRead, with: bytes) != bytes else { return }
    for line in PercentLines.decode(bytes) {
      files.readFailures.note(.failed(.damaged(call: "read")), of: try? Key(line))
    }
  }
}
