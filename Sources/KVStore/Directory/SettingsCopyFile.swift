import KVCluster
import KVCore
import KVLinux

/// The file `settings`, which holds this host's copy of the access keys and rules, and the time at which each access
/// key was last used on this host. docs/internals/formats.md specifies it.
package struct SettingsCopyFile: Equatable, Sendable {
  private static let heading = Array("kvnode settings copy 1\n".utf8)
  /// Extra space that is held for the next write, so that an access key can be revoked on a full disk.
  private static let spareBytes = 64 << 10

  package var version = SettingsVersion.none
  package var accessKeyUses = TokenUses()

  /// Whether the cluster may have settings that this host does not know. If the host has no settings at all, this state
  /// is stored as an empty file.
  package var mayLackSettings = false

  package init() {}

  /// Reads the file, or creates empty settings if it does not exist. Throws if the file is unreadable or damaged.
  package init(in root: borrowing Directory) throws(ByteReader.Malformed) {
    let bytes = try translatingError({ ByteReader.Malformed("\($0)") }) { () throws(SystemError) in
      try root.contents(of: StoreName.settings, bytesMax: 2 * SettingsVersion.writtenBytesMax)
    }
    guard let bytes else { return }
    mayLackSettings = bytes.isEmpty
    if mayLackSettings { return }
    guard var reader = LayoutFile.body(of: bytes, after: Self.heading) else {
      throw ByteReader.Malformed("it is damaged")
    }
    version = try SettingsVersion(try reader.bytes(max: SettingsVersion.writtenBytesMax))
    accessKeyUses = try TokenUses(reading: &reader)
    try reader.end()
  }

  /// Removes the file and its previous state, `settings.new`, from the data directory of a stopped node. Both contain
  /// the secrets of S3 access keys.
  package static func remove(fromDataDirectory path: String) throws(SystemError) {
    guard try File.status(ofPath: path) != nil else { return }
    let root = try Directory(path: path)
    for name in [StoreName.newSettings, StoreName.settings] { _ = try root.removeFile(name) }
  }

  /// Writes the file durably.
  package func write(in root: borrowing Directory) throws(SystemError) {
    var writer = ByteWriter()
    writer.write(version.bytes)
    accessKeyUses.write(to: &writer)
    let bytes = mayLackSettings && version == .none ? [] : LayoutFile.framed(writer.bytes, after: Self.heading)
    try root.replaceFile(
      StoreName.settings, by: StoreName.newSettings, bytes, spareBytes: bytes.count + Self.spareBytes)
  }
}
