import CCrypto

/// What a client says before the server has chosen its certificate (SSL_CTX_set_client_hello_cb(3)).
struct TLSHello {
  let session: OpaquePointer

  /// The name that it asks for (RFC 6066 section 3): a list's length, a kind and a name's length come first.
  var serverName: String? {
    let name = bytes(ofExtension: TLSEXT_TYPE_server_name).dropFirst(5)
    return name.isEmpty || name.first == UInt8(ascii: ".") ? nil : String(validating: name, as: UTF8.self)?.lowercased()
  }

  /// Whether it prefers that protocol (RFC 7301 section 3.1), which is written with its length.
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
