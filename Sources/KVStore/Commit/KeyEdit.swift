import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// An operation on a key's file, which `KeyChanges.change` applies.
enum KeyEdit {
  /// Replaces the file with one from `staging/`: a value, or a deletion if `listed` is nil. A deletion is a delete
  /// marker if it has a `version`, and a tombstone otherwise.
  case replace(staged: String, listed: ListedValue?, version: VersionRecord? = nil)
  case remove
  /// Moves the file to `aside/`, or removes it if it is a tombstone.
  case moveAside
  /// Moves the file to `refused/`, or removes it if it is a tombstone or a delete marker.
  case refuse(from: Walk.Place)
  /// Records a new ballot, and possibly a new version record, for the same bytes. Applies only if the open file is
  /// still the key's file and has the ballot `over`.
  case setBallot(SharedFile, ValueAttribute, over: Ballot?)
  /// Sets the attribute and fields that `change` derives from the present ones. Applies only if the open file is still
  /// the key's file.
  case setFields(SharedFile, change: (ValueAttribute, ValueFields) -> ChangedFields?)
  /// Records that the file has already been exchanged for a quarantine mark. Changes no file.
  case noteMark(ListedValue)

  var removesKey: Bool {
    switch self {
    case .remove, .moveAside, .refuse: true
    case .replace, .setBallot, .setFields, .noteMark: false
    }
  }

  var removesValue: Bool { if case .replace(_, listed: nil, _) = self { true } else { removesKey } }

  /// Whether the edit can change the response to a read.
  var isVisibleToReaders: Bool {
    if case .setBallot(_, let attribute, _) = self { attribute.versionRecord != nil } else { true }
  }

  /// Returns the effect on listings of this edit, which has resulted in `change`.
  func listingEffect(_ change: KeyChange) -> IndexChanges.Listing {
    if case .replace(_, listed: nil, let version?) = self { return .deleteMarker(version) }
    return isVisibleToReaders ? .set(change.listingEntry) : .unchanged
  }
}

/// The system calls of each edit.
extension KeyChanges {
  /// Performs an edit. Returns nil if the file that the edit refers to is no longer the key's file. Only `change`,
  /// which holds the locks, may call this.
  func apply(
    _ edit: KeyEdit, of key: Key, in place: borrowing ValueFiles.Place, for reason: ChangeReason
  ) throws(SystemError) -> KeyChange? {
    let name = place.path.fileName
    var change = KeyChange()
    switch edit {
    case .replace(let staged, let listed, _):
      try noteOldValue(in: place, &change)
      try files.dataDirectory.staging.rename(staged, to: name, in: place.directory)
      change.listingEntry = listed
    case .remove:
      try noteOldValue(in: place, &change)
      _ = try place.directory.removeFile(name)
    case .moveAside:
      // An unreadable file is moved too, so an error here is ignored.
      change.oldSize = try? indexer.size(of: name, in: place.directory, shard: place.path.shardNumber)
      try moveAside(key, from: place, for: reason)
    case .refuse(let source):
      change.oldSize = try? indexer.size(of: name, in: place.directory, shard: place.path.shardNumber)
      try holdingDirectories.moveToRefused(key, name, from: source)
    case .setBallot(let shared, let attribute, let before):
      // Compare the inodes too, because a check may have replaced the file with a mark that has the same ballot.
      guard try place.directory.status(of: name)?.inode == shared.file.status().inode,
        try ValueAttribute.read(shared.file, of: key)?.ballot == before
      else { return nil }
      try attribute.write(to: shared.file, of: key)
      change.editedFile = shared
      if edit.isVisibleToReaders {
        change.listingEntry = ListedValue(key, attribute, (try? ValueFields.read(shared.file)) ?? ValueFields())
      }
    case .setFields(let shared, let newFields):
      guard let changed = try setFields(of: shared.file, in: place, newFields) else { return nil }
      (change.editedFile, change.fields) = (shared, changed)
      change.listingEntry = ListedValue(key, changed.attribute, changed.fields)
    case .noteMark(let listed): change.listingEntry = listed
    }
    return change
  }

  /// Records the size of the value that is about to be replaced or removed, and keeps its file open if it is large.
  ///
  /// The kernel frees a file's space when its last name and its last descriptor are gone. For a large file this takes
  /// milliseconds, during which rename(2) blocks all other renames on the file system and the caller holds its locks.
  /// With `journal_async_commit`, every file is kept open, because freed blocks could be reused before a power cut
  /// restores the file's name.
  private func noteOldValue(in place: borrowing ValueFiles.Place, _ change: inout KeyChange) throws(SystemError) {
    change.oldSize = try indexer.size(of: place.path.fileName, in: place.directory, shard: place.path.shardNumber)
    guard let size = change.oldSize, size.valueBytes >= keptOpenBytesMin,
      let file = try? place.directory.openFile(place.path.fileName)
    else { return }
    change.oldFile = Handoff(file)
  }

  private func moveAside(_ key: Key, from place: borrowing ValueFiles.Place, for reason: ChangeReason)
    throws(SystemError)
  {
    if case .outdated = reason {
      let aside = try files.dataDirectory.root.requireSubdirectory(StoreName.aside)
      return try place.directory.move(place.path.fileName, of: key, toAside: aside)
    }
    let aside = try files.dataDirectory.root.makeDurably(StoreName.aside)
    try place.directory.move(place.path.fileName, of: key, toAside: aside)
    try aside.sync()
  }

  /// Sets a new attribute and new fields, provided that the file is the key's intact value and has no other hard link.
  /// If the fields cannot be set, restores the old attribute. If that fails too, the store accepts no more changes.
  private func setFields(
    of file: borrowing File, in place: borrowing ValueFiles.Place,
    _ change: (ValueAttribute, ValueFields) -> ChangedFields?
  ) throws(SystemError) -> ChangedFields? {
    let status = try file.status()
    guard status.isRegular, status.linkCount == 1,
      try place.directory.status(of: place.path.fileName)?.inode == status.inode,
      try Quarantine.quarantinedFileName(file, status) == nil, let present = try ValueAttribute.read(file),
      !present.isDeletion, try present.matchesFileLength(file, status),
      let changed = change(present, try ValueFields.read(file) ?? ValueFields())
    else { return nil }
    try file.setAttribute(ValueAttribute.name, changed.attribute.encoded)
    do throws(SystemError) { try file.set(changed.fields) } catch {
      do throws(SystemError) {
        try file.setAttribute(ValueAttribute.name, present.encoded)
        // Without this sync, a power cut could leave the new version with the old fields, and nothing would complete
        // the change.
        try file.sync()
      } catch {
        throw files.syncs.recordFailure(error)
      }
      throw error
    }
    return changed
  }
}
