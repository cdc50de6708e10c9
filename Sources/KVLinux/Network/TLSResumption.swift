import CCrypto

/// The state that a client keeps to resume a TLS session, so that the next handshake needs no certificates (RFC 8446
/// section 2.2).
///
/// The session is an immutable copy that no connection uses, so any thread may copy it again.
package final class TLSResumption: @unchecked Sendable {
  let context: TLSContext
  private let session: OpaquePointer

  init?(of connection: OpaquePointer, _ context: TLSContext) {
    guard let current = SSL_get_session(connection), SSL_SESSION_is_resumable(current) == 1,
      let copy = SSL_SESSION_dup(current)
    else { return nil }
    (session, self.context) = (copy, context)
  }

  deinit { SSL_SESSION_free(session) }

  /// Makes a connection try to resume this session. Call it before the handshake starts.
  func resume(up connection: OpaquePointer) {
    guard context.mayResume(session), let copy = SSL_SESSION_dup(session) else { return }
    // If this fails, the connection performs a full handshake.
    SSL_set_session(connection, copy)
    SSL_SESSION_free(copy)
  }
}
