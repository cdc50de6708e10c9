/// The changes of a disk since it was switched on, and what a power cut leaves of them.
///
/// A change is kept by chance, or because a later record that is kept *needs* one of its scopes. A sync is a record that is always kept.
package struct DiskJournal: Sendable {
  /// What a sync makes durable.
  package enum Order: Sendable, CaseIterable {
    /// A file's bytes and attributes, or a directory's names, and nothing else: all that POSIX promises.
    case eachFile
    /// Also all earlier names and attributes, which reach the disk in their order, and bytes that were written out: ext4's journal.
    case journal
  }

  private enum Scope: Hashable {
    case all, journal
    case bytes(Int)
    /// A file's size and attributes, or a directory's names.
    case inode(Int)
    case entry(DiskImage.Entry)
  }

  private struct Record {
    var change: DiskImage.Change?
    var scopes: [Scope] = []
    var needs: [Scope] = []
    var isSync = false
  }

  /// A larger write may be kept in part.
  private static let pieceBytes = 16 << 10

  package let order: Order
  /// What programs see.
  package private(set) var visible: DiskImage
  private var initial: DiskImage
  private var records: [Record] = []

  /// A disk that has all of that durably.
  package init(_ image: DiskImage = DiskImage(), _ order: Order) {
    (visible, initial, self.order) = (image, image, order)
  }

  /// Makes an inode without a name.
  package mutating func create(isDirectory: Bool) -> Int {
    _ = initial.create(isDirectory: isDirectory)
    return visible.create(isDirectory: isDirectory)
  }

  package mutating func apply(_ change: DiskImage.Change) {
    visible.apply(change)
    switch change {
    case .write(let file, let offset, let bytes):
      for start in stride(from: 0, to: bytes.count, by: Self.pieceBytes) {
        let piece = bytes.dropFirst(start).prefix(Self.pieceBytes)
        records.append(Record(change: .write(file, offset: offset + start, piece), scopes: [.all, .bytes(file)]))
      }
    case .resize(let file, _), .attribute(let file, _, _):
      records.append(Record(change: change, scopes: [.all, .journal, .inode(file)], needs: ordering + [.inode(file)]))
    case .names(let names):
      let (entries, directories) = (names.map { Scope.entry($0.0) }, names.map { Scope.inode($0.0.directory) })
      records.append(
        Record(change: change, scopes: [.all, .journal] + entries + directories, needs: ordering + entries))
    }
  }

  /// sync_file_range(2): the bytes are in the disk's cache, which the journal's next commit flushes.
  package mutating func writeOut(_ file: Int) { records.append(Record(scopes: [.journal], needs: [.bytes(file)])) }

  /// fsync(2).
  package mutating func sync(_ inode: Int) {
    records.append(Record(needs: ordering + [.bytes(inode), .inode(inode)], isSync: true))
  }

  /// syncfs(2).
  package mutating func syncAll() { records.append(Record(needs: [.all], isSync: true)) }

  /// After a failed sync the kernel takes the file's pages for clean, so that no later sync writes them.
  package mutating func failSync(_ file: Int) {
    for index in records.indices.reversed() {
      if records[index].needs.contains(where: { $0 == .bytes(file) || $0 == .all }) { return }
      if records[index].scopes.contains(.bytes(file)) { records[index].scopes = [] }
    }
  }

  /// What the disk has after a power cut. `keeps` decides about each change that it may have or not.
  package func afterPowerCut(keeps: () -> Bool) -> DiskImage {
    var (needed, kept) = (Set<Scope>(), [DiskImage.Change]())
    for record in records.reversed() where record.isSync || record.scopes.contains(where: needed.contains) || keeps() {
      needed.formUnion(record.needs)
      if let change = record.change { kept.append(change) }
    }
    return kept.reversed().reduce(into: initial) { $0.apply($1) }
  }

  /// The journal as it was at first, and after each record.
  package var moments: [DiskJournal] {
    var moment = DiskJournal(initial, order)
    return [moment]
      + records.map { record in
        moment.records.append(record)
        if let change = record.change { moment.visible.apply(change) }
        return moment
      }
  }

  /// Each file and directory as it was at its own last sync. Unlike a power cut, this may have half of a rename.
  package var synced: DiskImage {
    var (present, synced) = (initial, initial)
    for record in records {
      if let change = record.change { present.apply(change) }
      guard record.isSync else { continue }
      if record.needs.contains(.all) { synced = present }
      for case .inode(let number) in record.needs { synced.inodes[number] = present.inodes[number] }
    }
    return synced
  }

  private var ordering: [Scope] { order == .journal ? [.journal] : [] }
}
