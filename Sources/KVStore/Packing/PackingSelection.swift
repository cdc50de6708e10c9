import KVCore
import KVLinux

/// The values of a data directory that a run of `kvctl compress` is about.
package struct PackingSelection {
  /// What is to be done to values.
  package enum Goal: Equatable, Sendable {
    /// Pack those that were stored before then, in nanoseconds since 1970.
    case pack(storedBeforeNanoseconds: Int64)
    case unpack
  }

  /// A value that is selected.
  struct Candidate {
    let key: Key
    let valueBytes: Int
  }

  /// A file or directory that a run had to leave as it is.
  package struct Problem: Error, Equatable, Sendable {
    /// Its path below the data directory.
    package let path: String
    package let error: StoreError
  }

  let path: String
  let goal: Goal
  let prefix: [UInt8]
  private let root: Walk.Place

  /// The values whose keys begin with the prefix.
  package init(dataDirectory path: String, _ goal: Goal, prefix: [UInt8] = []) throws(StoreOpenError) {
    let root = try StoreOpenError.naming(path) { () throws(SystemError) in try Directory(path: path) }
    try DataDirectory.checkFormat(of: root, path)
    (self.path, self.goal, self.prefix) = (path, goal, prefix)
    self.root = Walk.Place(root, [])
  }

  /// How many bytes the values have together.
  package func countBytes() -> Int {
    ValuePath.shards.indices.reduce(0) { sum, shard in candidates(in: shard) { _ in }.reduce(sum) { $0 + $1.valueBytes }
    }
  }

  /// The values in one of the directories below `values/`.
  func candidates(in shard: Int, _ report: (Problem) -> Void) -> [Candidate] {
    var walk: Walk?
    do throws(SystemError) { walk = try root.directory.walk(shard, in: StoreName.values) } catch {
      report(Problem(path: "\(StoreName.values)/\(ValuePath.shards[shard])", error: .failed(error)))
    }
    var found: [Candidate] = []
    while let entry = walk?.next() {
      switch entry {
      case .unreadable(let path, let error): report(Problem(path: path.joined(separator: "/"), error: .failed(error)))
      case .value(let key, let place, let name) where key.slot.group == shard && key.bytes.starts(with: prefix):
        do throws(StoreError) {
          if let value = try open(name, in: place) {
            found.append(Candidate(key: key, valueBytes: value.head.byteCount))
          }
        } catch {
          report(Problem(key, error))
        }
      case .value, .stray: continue
      }
    }
    return found
  }

  /// Where a key's file lies; nil if it is gone.
  func place(of key: Key) throws(StoreError) -> (place: Walk.Place, name: String)? {
    try StoreError.reading { () throws(SystemError) in try root.directory.place(of: key, in: StoreName.values) }
  }

  /// Opens a value, if it is selected.
  func open(_ name: String, in place: Walk.Place) throws(StoreError) -> StoredValue? {
    let opened = try StoreError.reading { () throws(SystemError) in try place.directory.openFile(name) }
    guard let file = opened else { return nil }
    let status = try StoreError.reading { () throws(SystemError) in try file.status() }
    guard status.isRegular, status.byteCount > 0, let value = try StoredValue.read(file, status), selects(value) else {
      return nil
    }
    return value
  }

  private func selects(_ value: borrowing StoredValue) -> Bool {
    guard case .pack(let storedBeforeNanoseconds) = goal else { return value.label != nil }
    // Without a checksum nothing could be verified. A further link, such as a backup's, would keep the plain file's space.
    guard value.label == nil, value.attribute != nil, value.status.linkCount == 1 else { return false }
    guard (PackingSampler.blockBytes + 1...PackedLabel.valueBytesMax).contains(value.head.byteCount) else {
      return false
    }
    return value.storedAtNanoseconds < storedBeforeNanoseconds
  }
}

extension PackingSelection.Problem {
  init(_ key: Key, _ error: StoreError) {
    let path = ValuePath(key: key, slot: key.slot)
    self.init(path: ([StoreName.values] + path.directories + [path.fileName]).joined(separator: "/"), error: error)
  }
}
