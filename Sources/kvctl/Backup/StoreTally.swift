import KVCore

/// How much a store or its copy holds.
struct StoreTally: Equatable, Sendable, CustomStringConvertible {
  /// The files below `values/`. Old versions, parts and recent deletions are among them.
  var valueCount = 0
  var fileCount = 0
  var byteCount = 0

  var description: String {
    "\(Quantity.values(valueCount)) in \(Counted(fileCount, "file")) of \(Quantity.exactBytes(byteCount))"
  }
}
