import KVHTTP

/// The rule that allows scripts of other sites to make requests: a CORS rule of S3.
package struct AllowedOrigins: Equatable, Sendable {
  /// The methods that `kvctl rule set --origins` allows.
  package static let allMethods = ["GET", "HEAD", "PUT", "POST", "DELETE"]

  /// The allowed origins. Each may contain one `*`, which matches any text.
  package var origins: [String]
  package var methods: [String]
  /// The request headers that scripts may send. Each may have one `*`.
  package var headers: [String]
  /// The response headers that scripts may read.
  package var exposedHeaders: [String]
  /// How long a browser may cache the response to a preflight request.
  package var maxAgeSeconds: Int?

  /// By default, the sites may make every request that an access key or a public prefix allows.
  package init(
    _ origins: [String], methods: [String] = allMethods, headers: [String] = ["*"],
    exposedHeaders: [String] = ["ETag", "*"], maxAgeSeconds: Int? = 600
  ) {
    (self.origins, self.methods, self.headers) = (origins, methods, headers)
    (self.exposedHeaders, self.maxAgeSeconds) = (exposedHeaders, maxAgeSeconds)
  }
}

extension PrefixRule {
  package var origins: AllowedOrigins? { if case .origins(let origins) = effect { origins } else { nil } }
}

extension AllowedOrigins: SingleFormRule {
  static let code: UInt8 = 3

  var effect: PrefixRule.Effect { .origins(self) }

  func write(to writer: inout ByteWriter) {
    for texts in [origins, methods, headers, exposedHeaders] { writer.write(texts) { $0.write($1) } }
    writer.write(number: maxAgeSeconds)
  }

  init(reading reader: inout ByteReader, code: UInt8) throws(ByteReader.Malformed) {
    self.init(
      try reader.words(), methods: try reader.words(), headers: try reader.words(),
      exposedHeaders: try reader.words(), maxAgeSeconds: try reader.number(in: 0...Int.max))
  }

  var text: String {
    let restriction = methods == Self.allMethods ? "" : " (\(methods.joined(separator: ", ")))"
    return "origins: \(origins.joined(separator: " "))\(restriction)"
  }

  func addFields(to object: inout JSONObject) { object.add("origins", origins.joined(separator: " ")) }
}

extension AllowedOrigins: SettableRule {
  static let usage = "origins=LIST"
  private static let countMax = 64

  init?(parameter name: String, value: String) throws(SettingError) {
    guard name == "origins" else { return nil }
    try self.init(parsing: value)
  }

  var parameter: (name: String, value: String?) { ("origins", origins.joined(separator: " ")) }

  /// Parses a list of origins that are separated by spaces or commas.
  package init(parsing text: String) throws(SettingError) {
    let origins = try HTTPSettings.parseOrigins(text)
    let isPlain = { (origin: String) in
      origin.utf8.allSatisfy(HTTPByte.isVisible) && origin.count { $0 == "*" } <= 1
    }
    guard (1...Self.countMax).contains(origins.count), origins.allSatisfy(isPlain) else {
      throw SettingError(
        expected: "1 to \(Self.countMax) origins such as https://app.example.com, each with one * at most")
    }
    self.init(origins)
  }
}
