/// The rule that excludes keys from public access, whatever other rules grant: a `Deny` in a bucket's policy.
///
/// Access keys keep their permissions.
struct PublicDenial {
  /// The access that is denied.
  let access: PublicAccess
}

extension PrefixRule {
  package var denial: PublicAccess? { if case .denial(let access) = effect { access } else { nil } }
}

extension PublicDenial: SingleFormRule {
  static let code: UInt8 = 8

  var effect: PrefixRule.Effect { .denial(access) }

  func write(to writer: inout ByteWriter) { access.write(to: &writer, isPlain: false) }

  init(reading reader: inout ByteReader, code: UInt8) throws(ByteReader.Malformed) {
    self.init(access: try PublicAccess(reading: &reader, isPlain: false))
  }

  var text: String { "not public: \(access.scopeText)" }

  func addFields(to object: inout JSONObject) {
    if let pattern = access.pattern { object.add("pattern", pattern.text) }
  }
}
