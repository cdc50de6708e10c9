import KVCore
import KVLinux

/// Where an upload's record and its parts are stored.
struct UploadAddress: Sendable {
  let handle: UploadHandle
  /// What the value will be stored under.
  let key: Key
  let recordKey: Key
  /// What the keys of all its parts begin with.
  let partPrefix: [UInt8]
  /// Whether its parts are found by listing, as those of S3 are: one record does not suit 10,000 parts that come at once. Its record
  /// is empty until the first attempt to complete it.
  let isMultipart: Bool
}

extension UploadAddress {
  /// That of an upload whose record names its parts.
  init(_ handle: UploadHandle, of key: Key) {
    self.init(
      handle: handle, key: key, recordKey: UploadRecord.key(of: handle, at: key.slot),
      partPrefix: PartName.prefix + "\(handle)/".utf8, isMultipart: false)
  }
}
