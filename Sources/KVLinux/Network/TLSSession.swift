import CCrypto
import Glibc
import KVCore

/// The TLS state of one connection (SSL_new(3)). Its calls never block; they report what to wait for instead.
///
/// A session belongs to one stream, and therefore to one task at a time, which makes it safe to move between threads.
package final class TLSSession: @unchecked Sendable {
  /// The progress of a handshake.
  package enum Handshake: Equatable, Sendable {
    case done
    case awaitsReadable
    case awaitsWritable
  }

  /// The maximum number of bytes that one call reads from the socket.
  private static let socketReadBytesMax: CInt = 256 << 10

  private let session: OpaquePointer
  /// The context, retained because the session invokes its callbacks.
  package let context: TLSContext
  /// The roles of the other side, fixed for the life of the connection. Access it only after the handshake.
  private lazy var trust = context.trust(in: session)
  /// A host that the other side's node certificate names. It is remembered because every request of a peer is checked.
  private var certifiedHost: PeerAddress.Host?
  /// Whether OpenSSL may have buffered input, so that the next read can succeed although the socket is not readable.
  package private(set) var mayHaveBufferedInput = true
  /// Whether the last read needs the socket to become writable, or the last write needs it to become readable. This
  /// happens during a key update (RFC 8446 section 4.6.3).
  package private(set) var needsOppositeDirection = false
  /// An error that is deferred until the caller has consumed the bytes received before it.
  private var failure: TLSError?
  /// Whether a fatal error has occurred, after which nothing more may be sent (SSL_shutdown(3)).
  private var hasFailed = false
  /// Whether the kernel encrypts outgoing data (kernel TLS).
  private var isSentByKernel = false
  private lazy var batch = TLSRecordBatch(of: session)
  /// The plaintext bytes of the batch that have not yet been reported as sent. One byte is withheld until the batch is
  /// fully sent, so that the caller calls `send` again.
  private var unreportedBytes = 0

  /// Whether plaintext is written directly to the socket, for the kernel to encrypt. If so, all data must be sent that
  /// way: a write through OpenSSL could update its keys at the other side's request, and leave the kernel's keys stale.
  package var usesKernelTLS: Bool { isSentByKernel && !hasFailed }

  /// Creates the server side of an incoming connection. The socket must outlive the session.
  package init(accepting socket: borrowing Socket, _ context: TLSContext) throws(TLSError) {
    (session, self.context) = (try Self.make(socket, context), context)
    SSL_set_accept_state(session)
  }

  /// Creates the client side of an outgoing connection. The server's certificate must be valid for `host`; a resumed
  /// session relies on the original check. The socket must outlive the session.
  package init(
    connecting socket: borrowing Socket, _ context: TLSContext, to host: PeerAddress.Host,
    resuming earlier: TLSResumption? = nil
  ) throws(TLSError) {
    (session, self.context) = (try Self.make(socket, context), context)
    SSL_set_connect_state(session)
    SSL_set_hostflags(session, UInt32(X509_CHECK_FLAG_NEVER_CHECK_SUBJECT))
    let isSet =
      switch host {
      case .name(let name): ccrypto_set_server_name(session, name) == 1 && SSL_set1_host(session, name) == 1
      case .address(let address): X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(session), "\(address)") == 1
      }
    guard isSet else { throw .last("\(host)") }
    if let earlier, earlier.context === context { earlier.resume(up: session) }
  }

  private static func make(_ socket: borrowing Socket, _ context: TLSContext) throws(TLSError) -> OpaquePointer {
    ERR_clear_error()
    guard let session = SSL_new(context.context) else { throw .last("SSL_new") }
    guard ccrypto_set_socket(session, context.socketMethod, socket.descriptor.number) == 1 else {
      SSL_free(session)
      throw .last("BIO_new")
    }
    return session
  }

  deinit { SSL_free(session) }

  /// Advances the handshake as far as possible without blocking.
  package func handshake() throws(TLSError) -> Handshake {
    ERR_clear_error()
    prepareForIO()
    let result = SSL_do_handshake(session)
    if result == 1 {
      isSentByKernel = context.usesKernel && ccrypto_has_kernel_sending(session) == 1
      return .done
    }
    switch SSL_get_error(session, result) {
    case SSL_ERROR_WANT_READ where ccrypto_has_ended(session) == 1: throw Self.unexpectedEndError("the TLS handshake")
    case SSL_ERROR_WANT_READ: return .awaitsReadable
    case SSL_ERROR_WANT_WRITE: return .awaitsWritable
    default:
      let verdict = SSL_get_verify_result(session)
      let error = recordFailure("the TLS handshake")
      guard verdict != X509_V_OK, let reason = X509_verify_cert_error_string(verdict) else { throw error }
      var refusal = TLSError(subject: "the certificate", reason: String(cString: reason))
      refusal.hasUntrustedIssuer = [
        X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT, X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY,
        X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT, X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN,
        X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE,
      ].contains { Int($0) == verdict }
      refusal.isOutsideValidityPeriod = [X509_V_ERR_CERT_HAS_EXPIRED, X509_V_ERR_CERT_NOT_YET_VALID].contains {
        Int($0) == verdict
      }
      throw refusal
    }
  }

  /// The state with which the next connection to this host can resume, or nil if the server has offered none.
  package var resumption: TLSResumption? { TLSResumption(of: session, context) }

  /// Whether an earlier session was resumed.
  package var isResumed: Bool { SSL_session_reused(session) == 1 }

  /// The common name in the client's certificate, if an authority for clients issued it.
  package var clientName: String? {
    certificate(trustedAs: .client).flatMap { Self.commonName(in: X509_get_subject_name($0)) }
  }

  /// Returns whether the other side presented a certificate that an authority for nodes issued for one of `hosts`.
  package func hasPeerCertificateFor(_ hosts: [PeerAddress.Host]) -> Bool {
    if let certifiedHost, hosts.contains(certifiedHost) { return true }
    guard let certificate = certificate(trustedAs: .peer),
      let host = hosts.first(where: { $0.isNamed(in: certificate) })
    else { return false }
    certifiedHost = host
    return true
  }

  private func certificate(trustedAs trust: TLSTrust) -> OpaquePointer? {
    self.trust.contains(trust) ? SSL_get0_peer_certificate(session) : nil
  }

  /// Returns the subject's common name, or nil unless there is exactly one; several would be ambiguous.
  private static func commonName(in subject: OpaquePointer?) -> String? {
    let first = X509_NAME_get_index_by_NID(subject, NID_commonName, -1)
    guard first >= 0, X509_NAME_get_index_by_NID(subject, NID_commonName, first) < 0 else { return nil }
    var text: UnsafeMutablePointer<UInt8>?
    let value = X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, first))
    let count = ASN1_STRING_to_UTF8(&text, value)
    guard count >= 0, let text else { return nil }
    defer { ccrypto_free(text) }
    return String(decoding: UnsafeBufferPointer(start: text, count: Int(count)), as: UTF8.self)
  }

  /// Decrypts up to `bytesMax` received bytes into the buffer. Returns `.end` only after a close_notify alert; a
  /// connection that ends without one is an error.
  package func receive(into bytes: inout MutableRawSpan, bytesMax: Int) throws(TLSError) -> TransferResult {
    if let failure { throw failure }
    prepareForIO()
    return try bytes.withUnsafeMutableBytes { buffer throws(TLSError) in
      let wanted = min(buffer.count, bytesMax)
      var received = 0
      ERR_clear_error()
      while received < wanted {
        var count = 0
        let result = SSL_read_ex(session, buffer.baseAddress?.advanced(by: received), wanted - received, &count)
        received += count
        guard result == 1 else {
          // An end or error that follows some bytes is reported by the next call.
          guard received > 0 else { return try interpret(result, isRead: true) }
          do throws(TLSError) { _ = try interpret(result, isRead: true) } catch { failure = error }
          return .moved(received)
        }
        // After a short message, another recv(2) would find nothing. Within a large value, more data is likely to be
        // waiting.
        if received < TLSRecordBatch.recordBytes, SSL_has_pending(session) == 0 {
          mayHaveBufferedInput = false
          return .moved(received)
        }
      }
      mayHaveBufferedInput = true
      return .moved(received)
    }
  }

  /// Encrypts and sends as many bytes as the socket accepts. The next call must start with the bytes that were not
  /// accepted. Set `more` if further bytes follow immediately.
  package func send(_ bytes: RawSpan, more: Bool = false) throws(TLSError) -> TransferResult {
    // A write first finishes reading a partly received key update, which may also buffer the data behind it.
    prepareForIO()
    defer { if ccrypto_has_read(session, Self.socketReadBytesMax) == 1 { mayHaveBufferedInput = true } }
    guard batch.isEmpty else { return try flushBatch(more: more) }
    guard more || bytes.byteCount > TLSRecordBatch.recordBytes, !isSentByKernel else { return try encrypt(bytes) }
    let piece = bytes.extracting(first: batch.plainBytesMax)
    var outcome = Result<TransferResult, TLSError>.success(.wouldBlock)
    batch = TLSRecordBatch(of: session, plainBytes: piece.byteCount) {
      do throws(TLSError) { outcome = .success(try encrypt(piece)) } catch { outcome = .failure(error) }
    }
    let result = try outcome.get()
    if case .moved(let count) = result { unreportedBytes = count }
    let flushed = try flushBatch(more: more)
    return result == .end ? .end : flushed
  }

  /// The maximum number of bytes that the next `send` accepts.
  package var sendableBytes: Int { batch.isEmpty ? batch.plainBytesMax : 1 }

  private func flushBatch(more: Bool) throws(TLSError) -> TransferResult {
    do throws(SystemError) { try batch.flush(more: more) } catch {
      (hasFailed, mayHaveBufferedInput) = (true, true)
      throw TLSError(error)
    }
    let count = batch.isEmpty ? unreportedBytes : max(unreportedBytes - 1, 0)
    unreportedBytes -= count
    return count > 0 ? .moved(count) : .wouldBlock
  }

  private func encrypt(_ bytes: RawSpan) throws(TLSError) -> TransferResult {
    try bytes.withUnsafeBytes { buffer throws(TLSError) in
      var sent = 0
      ERR_clear_error()
      while sent < buffer.count {
        var count = 0
        let result = SSL_write_ex(session, buffer.baseAddress?.advanced(by: sent), buffer.count - sent, &count)
        sent += count
        guard result == 1 else {
          let end = try interpret(result, isRead: false)
          return sent > 0 ? .moved(sent) : end
        }
      }
      return .moved(sent)
    }
  }

  /// Returns whether data, the end of the stream or an error can be read, without consuming it.
  package func hasPendingInput() -> Bool {
    if failure != nil { return true }
    ERR_clear_error()
    prepareForIO()
    var byte: UInt8 = 0
    var count = 0
    let result = SSL_peek_ex(session, &byte, 1, &count)
    if result == 1 {
      mayHaveBufferedInput = true
      return true
    }
    return (try? interpret(result, isRead: true)) != .wouldBlock
  }

  /// Sends the close_notify alert. Returns false if the call must be repeated once the socket is writable.
  package func sendCloseNotify() -> Bool {
    // A partly sent message must not be followed by a clean end.
    guard !hasFailed, batch.isEmpty else { return true }
    ERR_clear_error()
    let result = SSL_shutdown(session)
    defer { ERR_clear_error() }
    return result >= 0 || SSL_get_error(session, result) != SSL_ERROR_WANT_WRITE
  }

  /// Prepares a read or write, either of which may read up to `socketReadBytesMax` bytes from the socket.
  private func prepareForIO() {
    needsOppositeDirection = false
    ccrypto_allow_reading(session, Self.socketReadBytesMax)
  }

  /// Interprets the result of an OpenSSL read or write that transferred nothing.
  private func interpret(_ result: CInt, isRead: Bool) throws(TLSError) -> TransferResult {
    let error = SSL_get_error(session, result)
    switch error {
    case SSL_ERROR_WANT_READ where ccrypto_has_ended(session) == 1:
      mayHaveBufferedInput = true
      throw Self.unexpectedEndError("TLS")
    case SSL_ERROR_WANT_READ, SSL_ERROR_WANT_WRITE:
      needsOppositeDirection = isRead == (error == SSL_ERROR_WANT_WRITE)
      if isRead { mayHaveBufferedInput = false }
      return .wouldBlock
    case SSL_ERROR_ZERO_RETURN:
      mayHaveBufferedInput = true
      return .end
    default:
      mayHaveBufferedInput = true
      throw recordFailure("TLS")
    }
  }

  /// Returns the error for an end without close_notify. It does not set `hasFailed`, because sending may continue.
  private static func unexpectedEndError(_ subject: String) -> TLSError {
    TLSError(subject: subject, reason: "the connection ended without a word", isMissingCloseNotify: true)
  }

  private func recordFailure(_ subject: String) -> TLSError {
    let code = errno
    hasFailed = true
    if ERR_peek_error() == 0, code != 0 { return TLSError(SystemError(call: subject, code: code)) }
    return .last(subject)
  }
}
