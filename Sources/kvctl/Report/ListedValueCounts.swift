import KVCore

extension NodeStatus {
  /// The number of values without old versions and internal records, which no listing shows.
  var listedValues: Int { max(values &- oldVersions &- internalRecords, 0) }
}

extension DiskStatus {
  /// The number of values without old versions and internal records, which no listing shows.
  var listedValues: Int { max(values &- unlistedValues, 0) }
}
