import CLMDB
import CLinux
import Glibc
import KVCore
import Synchronization

/// An ordered map of byte strings, stored in a file (LMDB). Commits are not synced, so it is only for data that can be
/// rebuilt.
///
/// One write transaction runs at a time, concurrently with any number of read transactions, each of which sees a
/// snapshot. All calls may block on the disk.
package final class OrderedMap: Sendable {
  /// One of the tables that the map is divided into.
  package struct Table: Sendable, Equatable {
    fileprivate let handle: MDB_dbi
  }

  /// The longest key, in bytes (lmdb.h, mdb_env_get_maxkeysize).
  package static let keyBytesMax = 511
  /// The name of the file, in the directory.
  package static let fileName = "data.mdb"
  private static let readersMax: UInt32 = 1024

  /// Sharing the pointer is safe: it never changes, the environment stays open until `deinit`, and any thread may use
  /// the environment and, with MDB_NOTLS, a transaction (lmdb.h, mdb_env_open).
  private nonisolated(unsafe) let environment: OpaquePointer
  /// Guards resizing: the memory mapping may move only while no transaction is open. If resizing fails, LMDB is left
  /// without a mapping, and all later transactions fail with `failure`.
  private let mapping = Mutex<(transactionCount: Int, failure: SystemError?)>((0, nil))

  /// Opens the map in an existing directory, creating the map if it is missing. It reserves `initialBytes` of address
  /// space, and more as it grows.
  package init(directory path: String, initialBytes: Int, tablesMax: Int) throws(SystemError) {
    var opened: OpaquePointer?
    try Self.check("mdb_env_create", mdb_env_create(&opened))
    guard let opened else { preconditionFailure("mdb_env_create made nothing") }
    let flags = UInt32(MDB_NOSYNC | MDB_NOTLS | MDB_NORDAHEAD)
    do throws(SystemError) {
      try Self.check("mdb_env_set_mapsize", mdb_env_set_mapsize(opened, initialBytes))
      try Self.check("mdb_env_set_maxdbs", mdb_env_set_maxdbs(opened, MDB_dbi(tablesMax)))
      try Self.check("mdb_env_set_maxreaders", mdb_env_set_maxreaders(opened, Self.readersMax))
      try Self.withReadersInMemory(directory: path) { () throws(SystemError) in
        try Self.check("mdb_env_open", mdb_env_open(opened, path, flags, 0o600))
      }
    } catch {
      mdb_env_close(opened)
      throw error
    }
    // Assigned last, because otherwise `deinit` would close the environment a second time after a failure.
    environment = opened
  }

  deinit { mdb_env_close(environment) }

  /// Runs `open` while LMDB's reader table, `lock.mdb`, is a symbolic link to an in-memory file, and then removes the
  /// link.
  ///
  /// LMDB writes to that table through a memory mapping, which kills the process with SIGBUS on a full disk. The table
  /// needs to be on disk only if several processes share a map, and no other process uses this map.
  private static func withReadersInMemory(
    directory path: String, _ open: () throws(SystemError) -> Void
  ) throws(SystemError) {
    let name = "\(path)/lock.mdb"
    let table = FileDescriptor(owning: try systemCall("memfd_create") { clinux_memory_file("lock.mdb") })
    // A `lock.mdb` may remain from a crash in this function, or from a release that kept the table on disk.
    unlink(name)
    _ = try systemCall("symlink") { symlink("/proc/self/fd/\(table.number)", name) }
    defer { unlink(name) }
    try open()
  }

  /// Opens a table, creating it if it is missing. Open all tables before using the map in any other way.
  package func table(_ name: String) throws(SystemError) -> Table {
    try withWriteTransaction { change throws(SystemError) in
      var handle = MDB_dbi()
      try Self.check("mdb_dbi_open", mdb_dbi_open(change.transaction, name, UInt32(MDB_CREATE), &handle))
      return Table(handle: handle)
    }
  }

  /// Runs `body` in a write transaction, which is committed if `body` returns and aborted if it throws.
  package func withWriteTransaction<Result>(
    _ body: (borrowing WriteTransaction) throws(SystemError) -> Result
  ) throws(SystemError) -> Result {
    growIfHalfFull()
    let change = WriteTransaction(try begin(flags: 0))
    defer { endTransaction() }
    let result: Result
    do throws(SystemError) { result = try body(change) } catch {
      mdb_txn_abort(change.transaction)
      throw error
    }
    // LMDB frees the transaction even if the commit fails, so no abort is needed.
    try Self.check("mdb_txn_commit", mdb_txn_commit(change.transaction))
    return result
  }

  /// Flushes all committed changes to the disk.
  package func sync() throws(SystemError) { try Self.check("mdb_env_sync", mdb_env_sync(environment, 1)) }

  /// How an iteration continues after an entry.
  package enum Step: Sendable {
    /// Continues with the next entry.
    case next
    /// Continues with the first entry at or after the given key.
    case seek([UInt8])
    case stop
  }

  /// Runs `body` in a read transaction, on a snapshot of the map.
  package func withReadTransaction<Result>(
    _ body: (borrowing ReadTransaction) throws(SystemError) -> Result
  ) throws(SystemError) -> Result {
    let look = ReadTransaction(transaction: try begin(flags: UInt32(MDB_RDONLY)))
    defer { endTransaction() }
    defer { mdb_txn_abort(look.transaction) }
    return try body(look)
  }

  /// An open read transaction.
  package struct ReadTransaction: ~Copyable {
    fileprivate let transaction: OpaquePointer

    /// The value under a key, or nil.
    package func value(of key: [UInt8], in table: Table) throws(SystemError) -> [UInt8]? {
      try OrderedMap.value(of: key, in: table, transaction)
    }

    /// Calls `body` with each key and value from `start` on, in key order, until `body` returns `.stop`.
    package func forEach(
      in table: Table, from start: [UInt8], _ body: ([UInt8], [UInt8]) -> Step
    ) throws(SystemError) {
      var opened: OpaquePointer?
      try OrderedMap.check("mdb_cursor_open", mdb_cursor_open(transaction, table.handle, &opened))
      guard let cursor = opened else { preconditionFailure("mdb_cursor_open made nothing") }
      defer { mdb_cursor_close(cursor) }
      var target: [UInt8]? = start
      while let (key, value) = try OrderedMap.entry(cursor, from: target) {
        switch body(key, value) {
        case .next: target = nil
        case .seek(let next): target = next
        case .stop: return
        }
      }
    }
  }

  /// Moves the cursor to the first entry at or after `start`, or to the next entry if `start` is nil, and returns that
  /// entry.
  fileprivate static func entry(
    _ cursor: OpaquePointer, from start: [UInt8]?
  ) throws(SystemError) -> (key: [UInt8], value: [UInt8])? {
    var (key, value) = (MDB_val(), MDB_val())
    var result: CInt
    if var start {
      // LMDB rejects an empty key, so MDB_FIRST is used for it.
      result = start.withUnsafeMutableBytes { bytes in
        key = MDB_val(mv_size: bytes.count, mv_data: bytes.baseAddress)
        return mdb_cursor_get(cursor, &key, &value, bytes.isEmpty ? MDB_FIRST : MDB_SET_RANGE)
      }
    } else {
      result = mdb_cursor_get(cursor, &key, &value, MDB_NEXT)
    }
    if result == MDB_NOTFOUND { return nil }
    try check("mdb_cursor_get", result)
    return (bytes(key), bytes(value))
  }

  private static func bytes(_ value: MDB_val) -> [UInt8] {
    [UInt8](UnsafeRawBufferPointer(start: value.mv_data, count: value.mv_size))
  }

  private func begin(flags: UInt32) throws(SystemError) -> OpaquePointer {
    var transaction: OpaquePointer?
    do throws(SystemError) {
      let failure = mapping.withLock { mapping in
        mapping.transactionCount += 1
        return mapping.failure
      }
      if let failure { throw failure }
      try Self.check("mdb_txn_begin", mdb_txn_begin(environment, nil, flags, &transaction))
    } catch {
      endTransaction()
      throw error
    }
    guard let transaction else { preconditionFailure("mdb_txn_begin made nothing") }
    return transaction
  }

  private func endTransaction() { mapping.withLock { $0.transactionCount -= 1 } }

  /// Enlarges the mapping if it is more than half full. Does nothing while a transaction is open: the remaining space
  /// holds many more changes, and each change tries again.
  private func growIfHalfFull() {
    mapping.withLock { mapping in
      var (info, status) = (MDB_envinfo(), MDB_stat())
      guard mapping.transactionCount == 0, mapping.failure == nil, mdb_env_info(environment, &info) == 0,
        mdb_env_stat(environment, &status) == 0,
        case let usedBytes = (info.me_last_pgno + 1) * Int(status.ms_psize), 2 * usedBytes > info.me_mapsize
      else { return }
      let result = mdb_env_set_mapsize(environment, 4 * usedBytes)
      if result != 0 { mapping.failure = SystemError(call: "mdb_env_set_mapsize", code: result) }
    }
  }

  fileprivate static func check(_ call: String, _ result: CInt) throws(SystemError) {
    if result != 0 { throw SystemError(call: call, code: result) }
  }

  /// An open write transaction.
  package struct WriteTransaction: ~Copyable {
    fileprivate let transaction: OpaquePointer

    fileprivate init(_ transaction: OpaquePointer) { self.transaction = transaction }

    /// Stores a value under a key, replacing any previous value.
    package func put(_ key: [UInt8], _ value: [UInt8], in table: Table) throws(SystemError) {
      let result = OrderedMap.withValues(key, value) { mdb_put(transaction, table.handle, &$0, &$1, 0) }
      try OrderedMap.check("mdb_put", result)
    }

    /// Removes a key. Returns false if it was not present.
    package func remove(_ key: [UInt8], from table: Table) throws(SystemError) -> Bool {
      let result = OrderedMap.withValues(key, []) { key, _ in mdb_del(transaction, table.handle, &key, nil) }
      if result == MDB_NOTFOUND { return false }
      try OrderedMap.check("mdb_del", result)
      return true
    }

    /// The value under a key, or nil.
    package func value(of key: [UInt8], in table: Table) throws(SystemError) -> [UInt8]? {
      try OrderedMap.value(of: key, in: table, transaction)
    }

    /// Empties a table.
    package func empty(_ table: Table) throws(SystemError) {
      try OrderedMap.check("mdb_drop", mdb_drop(transaction, table.handle, 0))
    }
  }

  private static func value(
    of key: [UInt8], in table: Table, _ transaction: OpaquePointer
  ) throws(SystemError) -> [UInt8]? {
    var found: [UInt8]?
    let result = withValues(key, []) { key, value in
      let result = mdb_get(transaction, table.handle, &key, &value)
      if result == 0 { found = bytes(value) }
      return result
    }
    if result == MDB_NOTFOUND { return nil }
    try check("mdb_get", result)
    return found
  }

  private static func withValues(
    _ key: [UInt8], _ value: [UInt8], _ call: (inout MDB_val, inout MDB_val) -> CInt
  ) -> CInt {
    var (key, value) = (key, value)
    return key.withUnsafeMutableBytes { keyBytes in
      value.withUnsafeMutableBytes { valueBytes in
        var keyValue = MDB_val(mv_size: keyBytes.count, mv_data: keyBytes.baseAddress)
        var valueValue = MDB_val(mv_size: valueBytes.count, mv_data: valueBytes.baseAddress)
        return call(&keyValue, &valueValue)
      }
    }
  }
}
