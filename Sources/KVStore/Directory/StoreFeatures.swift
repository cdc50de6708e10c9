import KVLinux
import Synchronization

/// Which of copies, versions and packed files a store has to reckon with.
package final class StoreFeatures: Sendable {
  private let dataDirectory: DataDirectory
  private let allowsVersions: Atomic<Bool>
  private let copiesFlag = Atomic(false)
  private let packedFlag = Atomic(false)

  init(_ dataDirectory: DataDirectory) throws(SystemError) {
    self.dataDirectory = dataDirectory
    allowsVersions = Atomic(try DataDirectory.allowsVersions(dataDirectory.root))
  }

  /// Whether the layout gives each value several copies.
  package var hasCopies: Bool {
    get { copiesFlag.load(ordering: .relaxed) }
    set { copiesFlag.store(newValue, ordering: .relaxed) }
  }

  /// Whether the format allowed packed files when values were last counted. Only counts rely on it.
  var mayHavePacked: Bool {
    get { packedFlag.load(ordering: .relaxed) }
    set { packedFlag.store(newValue, ordering: .relaxed) }
  }

  /// Makes earlier releases refuse the store, durably. They would serve markers as values, and lose what they replace.
  package func allowVersions() throws(SystemError) {
    if mayHaveVersions { return }
    try DataDirectory.changingFormat(in: dataDirectory.root) { () throws(SystemError) in
      if mayHaveVersions { return }
      let text = Array(DataDirectory.versionsFormat.utf8)
      try dataDirectory.root.replaceFile(StoreName.format, by: StoreName.newFormat, text)
      allowsVersions.store(true, ordering: .releasing)
    }
  }

  /// Whether keys may have versions, or ever had.
  package var mayHaveVersions: Bool { allowsVersions.load(ordering: .acquiring) }
}
