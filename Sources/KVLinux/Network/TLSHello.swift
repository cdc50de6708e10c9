import CCrypto

/// A client's ClientHello message, which the server inspects to select its certificate
/// (SSL_CTX_set_client_hello_cb(3)).
struct TLSHello {
  let session: OpaquePointer

  /// The requested server name (SNI, RFC 6066 section 3). Five bytes precede it: the list's length, the name's type and
  /// the name's length.
  var serverName: String? {
    let name = bytes(ofExtension: TLSEXT_TYPE_server_name).dropFirst(5)
    return name.isEmpty || name.first == UInt8(ascii: ".") ? nil : String(validating: name, as: UTF8.self)?.lowercased()
  }

  /// Returns whether `name`, which includes its length prefix, is the client's first ALPN protocol (RFC 7301 section
  /// 3.1).
  func prefers(_ name: StaticString) -> Bool {
    name.withUTF8Buffer {
      bytes(ofExtension: TLSEXT_TYPE_application_layer_protocol_negotiation).dropFirst(2).starts(with: $0)
    }
  }

  private func bytes(ofExtension kind: CInt) -> [UInt8] {
    var (start, count) = (UnsafePointer<UInt8>?.none, 0)
    guard SSL_client_hello_get0_ext(session, CUnsignedInt(kind), &start, &count) == 1 else { return [] }
    return Array(UnsafeBufferPointer(start: start, count: count))
  }
}
