import CCrypto

/// The roles that a certificate grants. The certificate's name identifies the holder, and the issuing authority
/// determines the roles.
package struct TLSTrust: OptionSet, Sendable {
  package let rawValue: UInt8

  package init(rawValue: UInt8) { self.rawValue = rawValue }

  /// The holder is accepted as a node of the cluster, provided that the certificate names a node.
  package static let peer = TLSTrust(rawValue: 1)
  /// The holder is accepted as a client, identified by the name in the certificate.
  package static let client = TLSTrust(rawValue: 2)
}

/// Stores the roles in a TLS session ticket, which only this host can read or write.
extension TLSTrust {
  init?(in session: OpaquePointer) {
    var bytes: UnsafeMutableRawPointer?
    var count = 0
    guard SSL_SESSION_get0_ticket_appdata(session, &bytes, &count) == 1, count == 1, let bytes else { return nil }
    rawValue = bytes.load(as: UInt8.self)
  }

  func write(in session: OpaquePointer) -> Bool {
    var byte = rawValue
    return SSL_SESSION_set1_ticket_appdata(session, &byte, 1) == 1
  }
}

/// The certificate authorities of one file, and the roles that their certificates grant.
final class TLSAuthorities {
  let trust: TLSTrust
  private let file: String
  private let store: OpaquePointer

  init(_ file: String, _ trust: TLSTrust) throws(TLSError) {
    ERR_clear_error()
    guard let store = X509_STORE_new() else { throw .last("X509_STORE_new") }
    (self.file, self.trust, self.store) = (file, trust, store)
    guard X509_STORE_load_file(store, file) == 1 else { throw .last(reading: file) }
  }

  deinit { X509_STORE_free(store) }

  /// Adds these authorities to those whose client certificates `context` accepts.
  func addAsClientAuthorities(to context: OpaquePointer) throws(TLSError) {
    guard SSL_CTX_load_verify_file(context, file) == 1 else { throw .last(reading: file) }
    // A client that has several certificates selects one by these authority names (RFC 8446 section 4.2.4).
    let names = SSL_CTX_get_client_CA_list(context).flatMap(SSL_dup_CA_list) ?? ccrypto_no_names()
    guard let names, SSL_add_file_cert_subjects_to_stack(names, file) == 1 else { throw .last(reading: file) }
    SSL_CTX_set_client_CA_list(context, names)
  }

  /// Returns whether one of these authorities issued the client certificate, directly or through the intermediates in
  /// `chain`.
  func verifiesChain(for certificate: OpaquePointer, _ chain: OpaquePointer?) -> Bool {
    defer { ERR_clear_error() }
    guard let verification = X509_STORE_CTX_new() else { return false }
    defer { X509_STORE_CTX_free(verification) }
    return X509_STORE_CTX_init(verification, store, certificate, chain) == 1
      && X509_STORE_CTX_set_default(verification, "ssl_client") == 1
      && X509_verify_cert(verification) == 1
  }
}
