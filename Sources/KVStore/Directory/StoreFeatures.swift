import KVLinux
import Synchronization

/// Flags that say whether a store may have replicated values, versions and compressed files.
package final class StoreFeatures: Sendable {
  private let dataDirectory: DataDirectory
  private let allowsVersions: Atomic<Bool>
  private let replicatedFlag = Atomic(false)
  private let packedFlag = Atomic(false)

  init(_ dataDirectory: DataDirectory) throws(SystemError) {
    self.dataDirectory = dataDirectory
    allowsVersions = Atomic(try DataDirectory.allowsVersions(dataDirectory.root))
  }

  /// Whether the layout gives each value several copies.
  package var isReplicated: Bool {
    get { replicatedFlag.load(ordering: .relaxed) }
    set { replicatedFlag.store(newValue, ordering: .relaxed) }
  }

  /// Whether the format allowed compressed files when the values were last counted. Only the usage counts rely on this
  /// flag.
  var mayHaveCompressedFiles: Bool {
    get { packedFlag.load(ordering: .relaxed) }
    set { packedFlag.store(newValue, ordering: .relaxed) }
  }

  /// Durably raises the store's format to allow versions. Earlier releases then refuse the store; they would serve
  /// delete markers as values and lose the versions that they overwrite.
  package func allowVersions() throws(SystemError) {
    if mayHaveVersions { return }
    try DataDirectory.changingFormat(in: dataDirectory.root) { () throws(SystemError) in
      if mayHaveVersions { return }
      let text = Array(DataDirectory.versionsFormat.utf8)
      try dataDirectory.root.replaceFile(StoreName.format, by: StoreName.newFormat, text)
      allowsVersions.store(true, ordering: .releasing)
    }
  }

  /// Whether the store's format allows versions. Once true, it stays true.
  package var mayHaveVersions: Bool { allowsVersions.load(ordering: .acquiring) }
}
