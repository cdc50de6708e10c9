import KVCluster
import KVCore
import KVLinux

/// Operations on the files of whole groups of keys, which moves between hosts and the comparison of copies use.
package final class GroupFiles: Sendable {
  let indexer: Indexer
  let acceptor: AcceptorFiles
  let holdingDirectories: HoldingDirectories
  let keyLog: KeyLog?
  private let changes: KeyChanges
  /// A cache of the group summaries that had to be computed from the files.
  let summaries = GroupSummaries()

  init(
    _ indexer: Indexer, _ acceptor: AcceptorFiles, _ changes: KeyChanges, _ shelves: HoldingDirectories,
    _ keyLog: KeyLog?
  ) {
    (self.indexer, self.acceptor, self.changes) = (indexer, acceptor, changes)
    (self.holdingDirectories, self.keyLog) = (shelves, keyLog)
  }

  var files: ValueFiles { indexer.files }
  var dataDirectory: DataDirectory { files.dataDirectory }

  /// Returns whether any key has a file. Throws if none is found and a directory cannot be read.
  package func hasValues() throws(SystemError) -> Bool {
    var failure: SystemError?
    for shard in ValuePath.shards {
      do throws(SystemError) {
        var walk = try Walk(values: dataDirectory.values, shard: shard)
        while let entry = walk.next() {
          // An unreadable entry is a directory of long keys, so it counts as a value.
          if case .stray = entry { continue }
          return true
        }
      } catch {
        failure = error
      }
    }
    if let failure { throw failure }
    return false
  }

  /// Returns the sorted keys that have a file in the selected slots of a group. The result may lack a file that was
  /// added by hand.
  package func keys(of group: Int, where isWanted: (Slot) -> Bool) async throws(SystemError) -> [Key] {
    try await files.perform { () async throws(SystemError) in
      await indexer.refreshIndex(of: group)
      if let states = indexer.indexedStates(of: group, where: isWanted) { return states.map(\.key) }
      return try files.walkKeys(of: group, where: isWanted)
    }
  }

  /// Runs `call`, and adds the path of the key's file to any system error.
  func addingPathToErrors<Result>(
    _ key: Key, _ call: () async throws(StoreError) -> Result
  ) async throws(StoreError) -> Result {
    do throws(StoreError) { return try await call() } catch {
      guard case .failed(let error) = error else { throw error }
      let path = ValuePath(key: key, slot: key.slot)
      throw .failed(error.addingPath(["values"] + path.directories + [path.fileName]))
    }
  }

  /// Returns the sorted keys after `last` in the selected slots of a group, by reading the group's directory.
  func keys(
    of group: Int, behind last: Key?, where isWanted: (Slot) -> Bool
  ) throws(StoreError) -> ArraySlice<Key> {
    let keys: [Key]
    do throws(SystemError) { keys = try files.walkKeys(of: group, where: isWanted) } catch { throw .failed(error) }
    return keys.drop { key in last.map { !$0.bytes.lexicographicallyPrecedes(key.bytes) } ?? false }
  }

  /// Removes the tombstones of a group.
  package func forgetDeletions(of group: Int, if isCurrent: @escaping () -> Bool) async throws(StoreError) {
    try await files.perform { () async throws(StoreError) in
      let keys =
        if let keys = indexer.indexedDeletions(of: group) { keys[...] } else {
          try keys(of: group, behind: nil) { _ in true }
        }
      for key in keys {
        guard let held = try await deletion(of: key), held.registerValue.isTombstone else { continue }
        try await acceptor.remove(key, holding: held.ballot, if: isCurrent)
      }
    }
  }

  /// Returns a key's accepted version if its file records a deletion, and nil otherwise.
  private func deletion(of key: Key) async throws(StoreError) -> AcceptedValue? {
    guard let place = try files.openPlace(of: key) else { return nil }
    do throws(SystemError) {
      guard let status = try place.directory.status(of: place.path.fileName),
        try place.directory.isDeletion(place.path.fileName, status)
      else { return nil }
    } catch {
      throw .failed(error)
    }
    return try await indexer.records.acceptedValue(key)
  }

  /// Creates `aside/` in advance, if there is space. A disk that is full when it needs the directory could not adopt a
  /// layout.
  package func createAsideDirectory() { _ = try? dataDirectory.root.makeAndOpen(StoreName.aside) }

  /// Durably moves the values of a group's missed slots to `aside/`, where they are kept but not served, and returns
  /// the number of affected files. Other hosts owned these keys in the meantime and may have deleted some.
  package func setAside(group: Int, where isMissed: (Slot) -> Bool) throws(SystemError) -> Int {
    var count = 0
    var walk = try Walk(values: dataDirectory.values, shard: ValuePath.shards[group])
    while let entry = walk.next() {
      switch entry {
      case .value(let key, let place, let name):
        let slot = key.slot
        guard slot.group == group, isMissed(slot), try place.directory.status(of: name) != nil else { continue }
        // Create the directory only when a file needs it: a full disk has no space for it, and must still adopt the
        // layout that frees space.
        if count == 0 { _ = try dataDirectory.root.makeDurably(StoreName.aside) }
        try change(outdated: key, by: .moveAside)
        if ValuePath(key: key, slot: slot).directories.count > 1 { try place.directory.sync() }
        count += 1
      case .stray: continue
      case .unreadable(let path, let error): throw error.addingPath(path)
      }
    }
    if dataDirectory.isReadOnly { return count }
    // Sync even if nothing moved now, because an earlier call may have moved files and then failed.
    if let aside = try dataDirectory.root.directory(StoreName.aside) { try aside.sync() }
    if let shard = try dataDirectory.values.directory(ValuePath.shards[group]) { try shard.sync() }
    return count
  }

  func change(outdated key: Key, by edit: KeyEdit) throws(SystemError) {
    do throws(StoreError) {
      guard let place = try files.openPlace(of: key) else { throw .failed(.absent(call: "openat")) }
      _ = try changes.change(key, in: place, for: .outdated) { edit }
    } catch {
      guard case .failed(let error) = error else { preconditionFailure("this change has no fence and takes no lock") }
      throw error
    }
  }
}

extension Directory {
  /// Moves a key's stale file to `aside/`, or removes it if it records a deletion or a version whose bytes never
  /// fitted. An unreadable file is moved, because it may be a value.
  func move(_ name: String, of key: Key, toAside aside: borrowing Directory) throws(SystemError) {
    guard let status = try status(of: name) else { return }
    guard (try? isDeletion(name, status)) != true, !isNoSpaceMark(name, status) else { return _ = try removeFile(name) }
    let newName = try StoreName.asideFileName(name, status, in: self, aside)
    try MovedFileKeyRecord.write(key, of: name, in: self, as: newName, in: aside)
    try rename(name, to: newName, in: aside)
  }

  private func isNoSpaceMark(_ name: String, _ status: File.Status) -> Bool {
    guard status.byteCount == 0, let file = try? openFile(name) else { return false }
    return (try? Quarantine.quarantinedFileName(file, status)) == Quarantine.noSpaceName
  }
}

extension StoreName {
  private static let asideCharactersMax = 200

  /// Returns the name in `aside/` for a value's file, which includes its upload.
  static func asideFileName(_ name: String, _ blob: BlobID) -> String {
    "\(name.prefix(asideCharactersMax)).\(blob.member.number)-\(blob.counter)"
  }

  /// Chooses the name for a file that is about to be moved to `aside/`. Uses the inode instead of the upload if the
  /// upload is unknown or that name is taken.
  fileprivate static func asideFileName(
    _ name: String, _ status: File.Status, in source: borrowing Directory, _ aside: borrowing Directory
  ) throws(SystemError) -> String {
    let byInode = "\(name.prefix(asideCharactersMax)).\(status.inode)"
    // An unreadable file is kept too.
    guard let opened = try? source.openFile(name), let attribute = (try? ValueAttribute.read(opened)) ?? nil else {
      return byInode
    }
    let byUpload = asideFileName(name, attribute.blob)
    return try aside.status(of: byUpload) == nil ? byUpload : byInode
  }
}
