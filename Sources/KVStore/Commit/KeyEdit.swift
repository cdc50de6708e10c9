import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// What happens to a key's file.
enum KeyEdit {
  /// A file in `staging/` takes its place: a value, or without `listed` a tombstone.
  case replace(staged: String, listed: ListedValue?)
  case remove
  /// It is kept in `aside/`, unless it is a tombstone.
  case moveAside
  /// It is kept in `refused/`, unless it is a tombstone or a delete marker.
  case refuse(from: Walk.Place)
  /// The open file gets the same bytes at another ballot, perhaps with another record of their version, if it is still the key's and has the ballot `over`.
  case setBallot(SharedFile, ValueAttribute, over: Ballot?)
  /// The open file gets the version and the fields that `change` makes of the present ones, if it is still the key's.
  case setFields(SharedFile, change: (ValueAttribute, ValueFields) -> ChangedFields?)
  /// A check has exchanged it for a mark already.
  case noteMark(ListedValue)

  var removesKey: Bool {
    switch self {
    case .remove, .moveAside, .refuse: true
    case .replace, .setBallot, .setFields, .noteMark: false
    }
  }

  var removesValue: Bool { if case .replace(_, listed: nil) = self { true } else { removesKey } }

  /// Whether readers may get another answer afterwards.
  var isVisible: Bool {
    if case .setBallot(_, let attribute, _) = self { attribute.versionRecord != nil } else { true }
  }
}

/// The system calls of each edit.
extension KeyChanges {
  /// Nil if the file that the edit is for is no longer the key's. Only for `change`, which holds the locks.
  func apply(
    _ edit: KeyEdit, of key: Key, in place: borrowing ValueFiles.Place, for reason: ChangeReason
  ) throws(SystemError) -> KeyChange? {
    let name = place.path.fileName
    var change = KeyChange()
    switch edit {
    case .replace(let staged, let listed):
      try noteOldValue(in: place, &change)
      try files.dataDirectory.staging.rename(staged, to: name, in: place.directory)
      change.listed = listed
    case .remove:
      try noteOldValue(in: place, &change)
      _ = try place.directory.removeFile(name)
    case .moveAside:
      // A file that cannot be read is kept too.
      change.oldSize = try? indexer.size(of: name, in: place.directory, shard: place.path.shardNumber)
      try moveAside(key, from: place, for: reason)
    case .refuse(let source):
      change.oldSize = try? indexer.size(of: name, in: place.directory, shard: place.path.shardNumber)
      try shelves.moveToRefused(key, name, from: source)
    case .setBallot(let shared, let attribute, let before):
      // A check may have put a mark in its place, which has the same ballot.
      guard try place.directory.status(of: name)?.inode == shared.file.status().inode,
        try ValueAttribute.read(shared.file, of: key)?.ballot == before
      else { return nil }
      try attribute.write(to: shared.file, of: key)
      change.editedFile = shared
      if edit.isVisible {
        change.listed = ListedValue(key, attribute, (try? ValueFields.read(shared.file)) ?? ValueFields())
      }
    case .setFields(let shared, let newFields):
      guard let changed = try setFields(of: shared.file, in: place, newFields) else { return nil }
      (change.editedFile, change.fields) = (shared, changed)
      change.listed = ListedValue(key, changed.attribute, changed.fields)
    case .noteMark(let listed): change.listed = listed
    }
    return change
  }

  /// Measures the value that is about to lose its name.
  ///
  /// The kernel frees a file's space when its last name and its last descriptor are gone. For a large one that takes
  /// milliseconds, during which rename(2) holds up all other renames of the file system, and this the locks: so a large
  /// file is left open. Where commits are asynchronous every file is: blocks that are free may be written by others before a
  /// power cut gives the file its name back.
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
      let aside = try files.dataDirectory.root.existing(StoreName.aside)
      return try place.directory.move(place.path.fileName, of: key, toAside: aside)
    }
    let aside = try files.dataDirectory.root.makeDurably(StoreName.aside)
    try place.directory.move(place.path.fileName, of: key, toAside: aside)
    try aside.sync()
  }

  /// Records a version and its fields, if the file is the key's alone, or leaves all as it was. If neither can be done, the store
  /// takes no more changes.
  private func setFields(
    of file: borrowing File, in place: borrowing ValueFiles.Place,
    _ change: (ValueAttribute, ValueFields) -> ChangedFields?
  ) throws(SystemError) -> ChangedFields? {
    let status = try file.status()
    guard status.isRegular, status.linkCount == 1,
      try place.directory.status(of: place.path.fileName)?.inode == status.inode,
      try Quarantine.markedName(file, status) == nil, let present = try ValueAttribute.read(file),
      !present.isDeletion, try present.fits(file, status),
      let changed = change(present, try ValueFields.read(file) ?? ValueFields())
    else { return nil }
    try file.setAttribute(ValueAttribute.name, changed.attribute.encoded)
    do throws(SystemError) { try file.set(changed.fields) } catch {
      do throws(SystemError) {
        try file.setAttribute(ValueAttribute.name, present.encoded)
        // Otherwise a power cut could keep the new version alone, which nothing would complete.
        try file.sync()
      } catch {
        throw files.syncs.failed(error)
      }
      throw error
    }
    return changed
  }
}
