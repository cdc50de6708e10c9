import KVCore

/// How much a store or its copy holds.
struct StoreTally: Equatable, Sendable, CustomStringConvertible {
  /// The files below `values/`. Old versions, parts and recent deletions are among them.
  var valueCount = 0
  var fileCount = 0
  var byteCount = 0

  /// Fails unless a copy holds exactly as much.
  func verify(_ found: StoreTally, in place: String) throws(CommandError) {
    guard found == self else { throw CommandError(.failure, "\(place) has \(found), but the snapshot had \(self)") }
  }

  var description: String {
    "\(Counted(fileCount, "file")) (\(valueCount) in values/) of \(Quantity.exactBytes(byteCount))"
  }
}
