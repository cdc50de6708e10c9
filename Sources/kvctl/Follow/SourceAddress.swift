import KVCore

/// The address of the source S3 store, such as `https://minio:9000`.
struct SourceAddress: Sendable, CustomStringConvertible {
  let address: PeerAddress
  let isEncrypted: Bool

  init(parsing text: String) throws(SettingError) {
    let expected = SettingError(
      expected: "http:// or https:// and the store's host, such as https://minio:9000, without a bucket or a password")
    guard let node = try? NodeAddress(parsing: text), let isEncrypted = node.isEncrypted else { throw expected }
    let hasPort = text.split(separator: "/").last?.reversed().prefix { $0 != "]" }.contains(":") == true
    address = hasPort ? node.address : PeerAddress(host: node.address.host, port: isEncrypted ? 443 : 80)
    self.isEncrypted = isEncrypted
  }

  /// The value of the Host field. A default port is omitted, because proxies drop it, which would break the signature.
  var authority: String {
    let text = address.description
    return address.port == (isEncrypted ? 443 : 80) ? String(text.dropLast(":\(address.port)".count)) : text
  }

  var description: String { "\(isEncrypted ? "https" : "http")://\(authority)" }
}
