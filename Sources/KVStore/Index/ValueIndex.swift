import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// An ordered index of what the files say, for listings. It is never a truth: it is written after a value has its name,
/// without a sync, and made anew from the files where it may not be whole.
///
/// There are two tables. One is looked at; the other is empty, or is being made anew, and then every change goes into both.
package final class ValueIndex: Sendable {
  /// Why it cannot be looked at.
  package enum Unusable: Error, Equatable, Sendable {
    /// It is being made; so many of the 256 directories are in it.
    case building(shardCount: Int)
    case failed(reason: String)
  }

  enum Condition: Sendable {
    case missing
    case usable
    /// The map took a change or gave an entry no more. LMDB may never do so again, so that another has to be opened.
    case broken(reason: String)
    /// It could not be made.
    case failed(reason: String)
  }

  struct State {
    var condition: Condition
    var map: IndexMap?
    var isBuilding = false
    /// Whether something has changed that no request told of.
    var isStale = false
    var shardCount = 0
    var failureCount = 0
    /// What could not be read when it was made.
    var unreadable = UnreadableFiles()
  }

  /// Nil if there is no place for one.
  let place: IndexPlace?
  let state: Mutex<State>

  /// Opens the index in a data directory. One that was not closed in order is thrown away: without syncs there is no
  /// telling what is in it.
  init(in root: borrowing Directory, path: String) {
    var found: IndexPlace?
    do throws(SystemError) {
      let place = try IndexPlace(in: root, path: path)
      found = place
      let isClean = try place.takeCleanMark()
      let map = try IndexMap(in: place, isNew: !isClean)
      state = Mutex(State(condition: isClean ? .usable : .missing, map: map))
    } catch {
      state = Mutex(State(condition: .failed(reason: "\(error)")))
    }
    place = found
  }

  /// Says that the index is whole, where it is: to be called last.
  package func close() {
    let whole = state.withLock { state -> IndexMap? in
      // What could not be read is tried again at the next start.
      guard case .usable = state.condition, !state.isStale, state.unreadable.count == 0 else { return nil }
      state.condition = .missing
      return state.map
    }
    guard let whole, let place else { return }
    // Where that fails, the index is made anew at the next start.
    do throws(SystemError) {
      try whole.map.sync()
      try place.writeCleanMark()
    } catch {
      return
    }
  }

  /// Whether it should be made anew.
  package var needsBuilding: Bool {
    state.withLock { state in
      if case .usable = state.condition { state.isStale } else { place != nil }
    }
  }

  /// Why it cannot be used as it is, where that is so; nil while it is only to be made.
  package var failure: String? {
    state.withLock { state in
      switch state.condition {
      case .missing, .usable: nil
      case .broken(let reason), .failed(let reason): reason
      }
    }
  }

  /// What could not be read when it was made.
  package var unreadable: UnreadableFiles { state.withLock { $0.unreadable } }

  /// Says that files have come or gone of which no request told.
  package func markStale() { state.withLock { $0.isStale = true } }

  /// Takes note of a key's new value, or of none.
  func note(_ key: [UInt8], _ value: ListedValue?) {
    guard let opened = state.withLock({ $0.map }) else { return }
    do throws(SystemError) {
      try opened.map.change { change throws(SystemError) in
        let isBuilding = state.withLock { $0.isBuilding }
        for table in isBuilding ? opened.tables : [try opened.current(change)] {
          try Self.set(key, value, in: table, change)
        }
        if isBuilding { try change.put(IndexEntry.name(key), [], in: opened.touched) }
      }
    } catch {
      fail(.broken(reason: "\(error)"), opened)
    }
  }

  static func set(
    _ key: [UInt8], _ value: ListedValue?, in table: OrderedMap.Table, _ change: borrowing OrderedMap.Change
  ) throws(SystemError) {
    if let value {
      try change.put(IndexEntry.name(key), IndexEntry.encode(value), in: table)
    } else {
      _ = try change.remove(IndexEntry.name(key), from: table)
    }
  }

  /// Takes note of a failure, unless another map has come into the place of the one that failed.
  func fail(_ condition: Condition, _ map: IndexMap?) {
    state.withLock { state in
      guard state.map === map else { return }
      state.failureCount += 1
      state.condition = condition
      (state.isBuilding, state.shardCount) = (false, 0)
    }
  }
}

extension ListedValue {
  /// What a listing tells of a value with that head.
  package init(key: [UInt8], _ head: ValueHead) {
    self.init(
      key: key, byteCount: head.byteCount, checksum: head.checksum, modifiedAt: head.modifiedAt,
      contentType: head.fields.contentType, tag: head.fields.s3Tag)
  }
}
