import KVCore
import KVLinux

/// The values of a data directory that a run of `kvctl compress` processes.
package struct PackingSelection {
  /// Whether a run compresses or decompresses values.
  package enum Goal: Equatable, Sendable {
    /// Compress the values that were stored before this time, in nanoseconds since 1970.
    case pack(storedBeforeNanoseconds: Int64)
    case unpack
  }

  /// A selected value.
  struct Candidate {
    let key: Key
    let valueBytes: Int
  }

  /// A file or directory that a run had to skip because of an error.
  package struct Problem: Error, Equatable, Sendable {
    /// The path, relative to the data directory.
    package let path: String
    package let error: StoreError
  }

  let path: String
  let goal: Goal
  let prefix: [UInt8]
  private let root: Walk.Place

  /// Selects the values whose keys start with `prefix` and to which the goal applies.
  package init(dataDirectory path: String, _ goal: Goal, prefix: [UInt8] = []) throws(StoreOpenError) {
    let root = try StoreOpenError.wrappingErrors(path) { () throws(SystemError) in try Directory(path: path) }
    try DataDirectory.checkFormat(of: root, path)
    (self.path, self.goal, self.prefix) = (path, goal, prefix)
    self.root = Walk.Place(root, [])
  }

  /// Returns the total uncompressed size of the selected values. Walks the whole store.
  package func countBytes() -> Int {
    ValuePath.shards.indices.reduce(0) { sum, shard in candidates(in: shard) { _ in }.reduce(sum) { $0 + $1.valueBytes }
    }
  }

  /// Returns the selected values in one of the directories below `values/`.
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

  /// Returns the directory and name of a key's file, or nil if the file is gone.
  func place(of key: Key) throws(StoreError) -> (place: Walk.Place, name: String)? {
    try StoreError.reading { () throws(SystemError) in try root.directory.place(of: key, in: StoreName.values) }
  }

  /// Opens a value. Returns nil if it is gone or not selected.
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
    guard case .pack(let storedBeforeNanoseconds) = goal else { return value.compressionLabel != nil }
    // A value without a checksum could not be verified. Another hard link, such as a backup's, would keep the
    // uncompressed file's space in use.
    guard value.compressionLabel == nil, value.attribute != nil, value.status.linkCount == 1 else { return false }
    guard (PackingSampler.blockBytes + 1...CompressedFileHeader.valueBytesMax).contains(value.head.byteCount) else {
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
