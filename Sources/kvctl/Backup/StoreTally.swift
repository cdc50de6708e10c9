import KVCore

/// The number and total size of the files in a store or its copy.
struct StoreTally: Equatable, Sendable, CustomStringConvertible {
  /// The number of files below `values/`, including old versions, parts and tombstones.
  var valueCount = 0
  var fileCount = 0
  var byteCount = 0

  /// Fails unless `found`, the tally of a copy, equals this one.
  func verify(_ found: StoreTally, in place: String) throws(CommandError) {
    guard found == self else { throw CommandError(.failure, "\(place) has \(found), but the snapshot had \(self)") }
  }

  var description: String {
    "\(Counted(fileCount, "file")) (\(valueCount) in values/) of \(Quantity.exactBytes(byteCount))"
  }
}
