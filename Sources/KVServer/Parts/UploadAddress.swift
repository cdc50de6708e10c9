import KVCore
import KVLinux

/// Where an upload's record and its parts are stored.
struct UploadAddress: Sendable {
  let handle: UploadHandle
  /// The key under which the value will be stored.
  let key: Key
  let recordKey: Key
  /// The common prefix of the keys of all its parts.
  let partPrefix: [UInt8]
  /// Whether this is an S3 multipart upload, whose parts are found by listing, because one record does not suit 10,000
  /// concurrent parts. Its record is empty until the first attempt to complete it.
  let isMultipart: Bool
}

extension UploadAddress {
  /// Creates the address of an upload whose record names its parts.
  init(_ handle: UploadHandle, of key: Key) {
    self.init(
      handle: handle, key: key, recordKey: UploadRecord.key(of: handle, at: key.slot),
      partPrefix: PartName.prefix + "\(handle)/".utf8, isMultipart: false)
  }
}
