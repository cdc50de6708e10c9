import KVCluster
import KVCore
import KVLinux

/// The file `settings`: this host's copy of the access keys and rules, and when keys were last used here. docs/internals/formats.md
/// specifies it.
package struct SettingsCopyFile: Equatable, Sendable {
  private static let heading = Array("kvnode settings copy 1\n".utf8)
  /// A key can be revoked on a full disk.
  private static let spareBytes = 64 << 10

  package var version = SettingsVersion.none
  package var uses = TokenUses()

  /// Whether the cluster may have settings of which this host knows nothing. Without any, the file is then empty.
  package var isUnknown = false

  package init() {}

  /// Empty if there is no file. Fails with the reason if it cannot be used.
  package init(in root: borrowing Directory) throws(ByteReader.Malformed) {
    let bytes = try translatingError({ ByteReader.Malformed("\($0)") }) { () throws(SystemError) in
      try root.contents(of: StoreName.settings, bytesMax: 2 * SettingsVersion.writtenBytesMax)
    }
    guard let bytes else { return }
    isUnknown = bytes.isEmpty
    if isUnknown { return }
    guard var reader = LayoutFile.body(of: bytes, after: Self.heading) else {
      throw ByteReader.Malformed("it is damaged")
    }
    version = try SettingsVersion(try reader.bytes(max: SettingsVersion.writtenBytesMax))
    uses = try TokenUses(reading: &reader)
    try reader.end()
  }

  /// Removes it from the data directory of a stopped node, with the state before it. Both have the secrets of S3 keys.
  package static func remove(fromDataDirectory path: String) throws(SystemError) {
    guard try File.status(ofPath: path) != nil else { return }
    let root = try Directory(path: path)
    for name in [StoreName.newSettings, StoreName.settings] { _ = try root.removeFile(name) }
  }

  /// Writes it, durably.
  package func write(in root: borrowing Directory) throws(SystemError) {
    var writer = ByteWriter()
    writer.write(version.bytes)
    uses.write(to: &writer)
    let bytes = isUnknown && version == .none ? [] : LayoutFile.framed(writer.bytes, after: Self.heading)
    try root.replaceFile(
      StoreName.settings, by: StoreName.newSettings, bytes, spareBytes: bytes.count + Self.spareBytes)
  }
}
