import KVCore
import KVHTTP
import KVLinux

/// Plans the synchronization of the files below a directory with the values below a prefix. `TreeWorker` performs the
/// jobs.
struct TreeSync: Sendable {
  /// The side that is changed: `up` changes the cluster, and `down` changes the directory.
  enum Direction: Sendable { case up, down }

  /// One transfer or deletion that may be needed.
  enum Job: Sendable {
    /// A file that may differ from the value.
    case upload(TreePath, Key, ListedValue?)
    /// A value that may differ from the file.
    case download(TreePath, Key, ListedValue)
    case deleteValue(Key, ListedValue)
    case removeFile(TreePath)
  }

  let root: TreeRoot
  /// The key prefix, which is empty or ends in a slash.
  let prefix: [UInt8]
  let direction: Direction
  let nodes: Nodes
  let retries: Retries
  let report: BulkReport
  let permission: PermissionCheck
  let lastUploadRate = LastUploadRate()
  /// Whether files or values that exist only at the destination are deleted.
  var deletes = false
  /// Whether the user has confirmed with `--all` that an empty prefix is intended.
  var allowsEmptyPrefix = false
  var isDryRun = false
  /// Whether existing values are never overwritten, including those that other clients store during the sync.
  var skipsExistingValues = false
  /// The content type for the stored values, or nil to guess it from each key's name.
  var contentType: String?

  /// Walks both sides in key order, and queues a job for each possible difference.
  func plan(_ queue: JobQueue<Job>) async throws(CommandError) {
    try await refuseAccidentalEmptyPrefix()
    var files = try FilesInOrder(self)
    var values = ValuesInOrder(self)
    var (file, value) = (files.next(), try await values.next())
    try refuseEmptySource(hasFiles: file != nil || !files.leftOut.isEmpty, hasValues: value != nil)
    var planned = 0
    while file != nil || value != nil, !report.hasEnded {
      let isFileFirst =
        value.map { value in file.map { !value.key.lexicographicallyPrecedes($0.key) } ?? false } ?? true
      let isBoth = isFileFirst && file?.key == value?.key
      let job = isFileFirst ? try job(file, isBoth ? value : nil, files) : try job(nil, value, files)
      if let job {
        await queue.add(job)
        planned += 1
      }
      if isFileFirst { file = files.next() }
      if !isFileFirst || isBoth { value = try await values.next() }
    }
    report.setTotal(planned)
  }

  /// Refuses to delete if the source is empty, because it is then most likely the wrong one, or not mounted.
  private func refuseEmptySource(hasFiles: Bool, hasValues: Bool) throws(CommandError) {
    guard deletes, direction == .up ? !hasFiles && hasValues : hasFiles && !hasValues else { return }
    throw CommandError(.failure, "SYNC: the source is empty, so nothing is deleted")
  }

  /// Refuses to delete with an empty prefix if the directory and the cluster have no file in common, because the prefix
  /// is then most likely an unset shell variable.
  private func refuseAccidentalEmptyPrefix() async throws(CommandError) {
    guard deletes, prefix.isEmpty, !allowsEmptyPrefix, !isDryRun else { return }
    var hasValues = false
    let listing = KeyListing(ListRequest(prefix: []), nodes, retries: retries)
    while let part = try await listing.next() {
      if part.values.contains(where: { root.hasFile(at: $0.key) }) { return }
      hasValues = hasValues || !part.values.isEmpty
    }
    var walk = try TreeWalk(root)
    guard hasValues, walk.next() != nil else { return }
    throw CommandError(
      .failure,
      "SYNC: the prefix is empty, and the cluster has none of the files below \(root.path): "
        + "if --delete is to go on all the same, add --all")
  }

  private func job(
    _ file: (path: TreePath, key: [UInt8])?, _ value: ListedValue?, _ files: FilesInOrder
  ) throws(CommandError) -> Job? {
    switch (direction, file, value) {
    case (.up, .some, .some) where skipsExistingValues:
      report.add(.kept)
      return nil
    case (.up, .some(let file), let value):
      do throws(KeyError) {
        return .upload(file.path, try Key(file.key), value)
      } catch {
        report.fail(CommandError(.failure, "\(root.name(of: file.path)): \(error)"))
        return nil
      }
    case (.down, let file, .some(let value)):
      let key = try Key(listed: value.key)
      guard let path = file?.path ?? files.filePath(of: value.key) else { return nil }
      return .download(path, key, value)
    case (.up, nil, .some(let value)):
      guard deletes, !files.isAtOrBelowSkippedEntry(value.key) else { return nil }
      return .deleteValue(try Key(listed: value.key), value)
    case (.down, .some(let file), nil): return deletes ? .removeFile(file.path) : nil
    case (_, nil, nil): return nil
    }
  }
}

/// Iterates over the local files of a sync in key order, and reports the entries that it skips.
struct FilesInOrder {
  /// The keys of the skipped entries. Values at or below these keys are never deleted.
  private(set) var leftOut: Set<[UInt8]> = []
  private let sync: TreeSync
  private var walk: TreeWalk

  init(_ sync: TreeSync) throws(CommandError) {
    self.sync = sync
    walk = try TreeWalk(sync.root)
  }

  mutating func next() -> (path: TreePath, key: [UInt8])? {
    while let item = walk.next() {
      switch item {
      case .file(let path): return (path, sync.prefix + path.key)
      case .leftOut(let path, let reason, let isFailure):
        leftOut.insert(sync.prefix + path.key)
        let name = sync.root.name(of: path)
        if isFailure {
          sync.report.fail(CommandError(.failure, "\(name): \(reason)"))
        } else if sync.direction == .up {
          sync.report.recordSkipped(name, reason)
        }
      }
    }
    return nil
  }

  /// Returns whether `key` is a skipped entry or is below one.
  func isAtOrBelowSkippedEntry(_ key: [UInt8]) -> Bool {
    if leftOut.contains(key) { return true }
    return key.indices.contains { key[$0] == UInt8(ascii: "/") && leftOut.contains(Array(key[..<$0])) }
  }

  /// Returns the file path for a key that `ValuesInOrder` has already validated.
  func filePath(of key: [UInt8]) -> TreePath? {
    if case .success(let path) = TreePath.parse(key[sync.prefix.count...]) { path } else { nil }
  }
}

/// Iterates over the values of a sync in key order. When downloading, it reports and skips the values whose keys cannot
/// be file paths.
struct ValuesInOrder {
  private let sync: TreeSync
  private let listing: KeyListing
  private var page: [ListedValue] = []
  private var index = 0
  private var nesting = KeyNesting()

  init(_ sync: TreeSync) {
    self.sync = sync
    listing = KeyListing(ListRequest(prefix: sync.prefix), sync.nodes, retries: sync.retries)
  }

  mutating func next() async throws(CommandError) -> ListedValue? {
    while true {
      while index == page.count {
        guard let next = try await listing.next() else { return nil }
        (page, index) = (next.values, 0)
      }
      index += 1
      let value = page[index - 1]
      guard sync.direction == .down, let reason = refusal(of: value.key) else { return value }
      let key = PrintableText.escape(value.key)
      sync.report.fail(CommandError(.failure, "GET \(key): it cannot be a file: \(reason)"))
    }
  }

  private mutating func refusal(of key: [UInt8]) -> String? {
    if case .failure(let refusal) = TreePath.parse(key[sync.prefix.count...]) { return refusal.reason }
    guard let obstacle = nesting.conflictingAncestor(to: key) else { return nil }
    return "the key \(PrintableText.escape(obstacle)) is a file where a directory is needed"
  }
}
