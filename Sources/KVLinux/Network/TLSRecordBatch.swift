import CCrypto
import CLinux
import Glibc

/// The TLS records of one connection that share a send(2). By itself OpenSSL makes a call for each 16 KiB.
struct TLSRecordBatch {
  /// The plain bytes of a full record (RFC 8446 section 5.1).
  static let recordBytes = 16 << 10
  private static let recordsMax = 16
  /// More than any of the ciphers adds to a record.
  private static let recordOverheadBytes = 64

  private let session: OpaquePointer
  private var unsent: ArraySlice<UInt8> = []

  init(of session: OpaquePointer) { self.session = session }

  var isEmpty: Bool { unsent.isEmpty }

  /// How many plain bytes the next batch should have. What the socket does not take stays in memory, and slow clients may be many.
  var plainBytesMax: Int {
    min(max(clinux_send_room(SSL_get_fd(session)) / Self.recordBytes, 1), Self.recordsMax) * Self.recordBytes
  }

  /// The records that the session makes while `encrypt` gives it so many plain bytes.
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

  /// Sends as much as the socket takes. Until that is all, the session cannot write.
  mutating func flush() throws(SystemError) {
    let result = try transferCall("send") {
      unsent.withUnsafeBytes { send(SSL_get_fd(session), $0.baseAddress, $0.count, CInt(MSG_NOSIGNAL)) }
    }
    // A copy, so that a small rest does not keep the whole batch.
    if case .moved(let count) = result { unsent = Array(unsent.dropFirst(count))[...] }
    if unsent.isEmpty { ccrypto_collect_records(session, nil) }
  }
}
