import KVCluster
import KVStore

extension BackupManifest.Store {
  var directory: String { number == 0 ? path : DiskFiles.storePath(on: path) }
}

extension BackupManifest {
  /// Returns the disk and cluster identifiers of the store at `path`, or an empty set if there is no store.
  static func origins(ofStore path: String) throws(CommandError) -> Set<String> {
    do throws(LayoutFile.Unusable) {
      guard let (contents, disk) = try LayoutFile.readWithDiskID(inDataDirectory: path) else { return [] }
      return Set(["\(disk)", contents.record.known.map { "\($0.cluster)" }].compactMap(\.self))
    } catch {
      throw CommandError(inStore: error)
    }
  }
}
