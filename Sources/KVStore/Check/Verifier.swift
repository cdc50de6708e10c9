import KVCore
import KVLinux

/// Verifies a single value after a reader has received wrong bytes or an error, so that the damage is handled without
/// waiting for the next full scrub.
package final class Verifier: Sendable {
  let changes: KeyChanges
  private let features: StoreFeatures

  init(_ changes: KeyChanges, _ features: StoreFeatures) {
    (self.changes, self.features) = (changes, features)
  }

  var files: ValueFiles { changes.files }
  private var readFailures: ReadFailures { files.readFailures }

  /// Reads a version of a key's value from the disk, and moves it to `quarantine/` if it is damaged.
  package func verify(_ version: BlobID, of key: Key) async throws(StoreError) {
    try await files.perform { () async throws(StoreError) in
      guard let place = try files.openPlace(of: key), let value = try files.value(in: place),
        let attribute = value.attribute, attribute.blob == version, try await !value.isIntact(attribute)
      else { return }
      // A version's file may have a second key. This key now has a mark, which ends the recursion.
      if try quarantine(value.file, in: place), let twin = attribute.versionRecord.flatMap(key.alternateStorageKey) {
        try? await verify(version, of: twin)
      }
    }
  }

  /// Rereads the files in `readFailures` whose retry is due. Must be called on the disk threads.
  package func retryFailedReads() async {
    for key in readFailures.keys(dueAt: .now) where !Task.isCancelled {
      do throws(StoreError) {
        try await retryRead(of: key)
        readFailures.forget(key)
      } catch {
        if error.isDiskFault { readFailures.noteFailedRetry(of: key, at: .now) } else { readFailures.forget(key) }
      }
      await IOExecutor.pause()
    }
  }

  /// Rereads a key's file, and quarantines it if it is damaged or has failed its last retry. An unreadable file stays
  /// in service if it is the only copy, because most of its bytes can still be read. A file with unreadable attributes
  /// stays too, because its mark could not preserve the disk's vote.
  private func retryRead(of key: Key) async throws(StoreError) {
    guard let place = try files.openPlace(of: key) else { return }
    let opened = try StoreError.reading { () throws(SystemError) in try place.directory.openFile(place.path.fileName) }
    guard let file = opened else { return }
    let attribute = try StoreError.reading { () throws(SystemError) in try ValueAttribute.read(file, of: key) }
    do throws(StoreError) {
      guard let value = try files.value(in: place), let attribute, value.attribute?.blob == attribute.blob,
        try await !value.isIntact(attribute)
      else { return }
    } catch {
      guard attribute != nil, error.isDiskFault, readFailures.isLastRetry(of: key),
        features.isReplicated
      else { throw error }
    }
    _ = try quarantine(file, in: place)
  }

  /// Moves a file to quarantine. Returns false if its name now refers to another file. On a read-only disk, records the
  /// damage in `readFailures` and throws.
  private func quarantine(_ file: borrowing File, in place: borrowing ValueFiles.Place) throws(StoreError) -> Bool {
    if files.dataDirectory.isReadOnly {
      try files.notingFailure(of: place.key) { () throws(StoreError) in throw .failed(.damaged(call: "read")) }
    }
    return try StoreError.writing { () throws(SystemError) in
      // Do not call `claim`, because a running check may hold that lock. The lock of the value's directory prevents
      // both processes from moving the same file.
      let quarantine = Quarantine(directory: try files.dataDirectory.root.requireSubdirectory(StoreName.quarantine))
      guard try quarantine.moveIn(place.path.fileName, of: place.key, in: place.directory, file) != nil else {
        return false
      }
      recordQuarantine(of: place.key)
      try quarantine.directory.sync()
      try place.directory.sync()
      return true
    }
  }
}

extension StoredValue {
  fileprivate func isIntact(_ attribute: ValueAttribute) async throws(StoreError) -> Bool {
    // The corruption may be only in the page cache, so read from the disk.
    file.dropCached()
    do throws(StoreError) {
      return try await DecompressingReader(compressionLabel).checksum(of: file) == attribute.checksum
    } catch {
      guard case .damaged = error else { throw error }
      return false
    }
  }
}
