import CCrypto
import CLinux
import Glibc

/// Collects several TLS records of one connection, so that they are sent with one send(2). OpenSSL alone makes one call
/// per 16 KiB.
struct TLSRecordBatch {
  /// The plaintext size of a full record (RFC 8446 section 5.1).
  static let recordBytes = 16 << 10
  private static let recordsMax = 16
  /// An upper bound on the bytes that any cipher adds to a record.
  private static let recordOverheadBytes = 64

  private let session: OpaquePointer
  private var unsent: ArraySlice<UInt8> = []

  init(of session: OpaquePointer) { self.session = session }

  var isEmpty: Bool { unsent.isEmpty }

  /// The maximum plaintext size of the next batch. It follows the free space in the socket's send buffer, because
  /// unsent bytes stay in memory and there may be many slow clients.
  var plainBytesMax: Int {
    min(max(clinux_send_room(SSL_get_fd(session)) / Self.recordBytes, 1), Self.recordsMax) * Self.recordBytes
  }

  /// Collects the records that the session produces while `encrypt` writes `plainBytes` bytes to it.
  init(of session: OpaquePointer, plainBytes: Int, by encrypt: () -> Void) {
    self.session = session
    let capacity = plainBytes + (Self.recordsMax + 1) * Self.recordOverheadBytes
    unsent =
      [UInt8](unsafeUninitializedCapacity: capacity) { buffer, count in
        var records = CCryptoRecords(bytes: buffer.baseAddress, count: 0, capacity: capacity)
        withUnsafeMutablePointer(to: &records) {
          ccrypto_collect_records(session, $0)
          encrypt()
          ccrypto_hold_records(session)
        }
        count = records.count
      }[...]
  }

  /// Sends as much as the socket accepts. The session cannot write again until the whole batch has been sent.
  mutating func flush(more: Bool) throws(SystemError) {
    let flags = CInt(MSG_NOSIGNAL) | (more ? CInt(MSG_MORE) : 0)
    let result = try transferCall("send") {
      unsent.withUnsafeBytes { send(SSL_get_fd(session), $0.baseAddress, $0.count, flags) }
    }
    // Copy the remainder, so that a small slice does not retain the whole batch.
    if case .moved(let count) = result { unsent = Array(unsent.dropFirst(count))[...] }
    if unsent.isEmpty { ccrypto_collect_records(session, nil) }
  }
}
