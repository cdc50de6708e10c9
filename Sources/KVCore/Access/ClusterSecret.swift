import KVHTTP

/// The secret by which the nodes of a cluster recognise each other. docs/by-hand.md specifies the
/// file that has it.
package struct ClusterSecret: Sendable, Equatable {
  /// The minimum length of a key. 32 random bytes in hexadecimal or base64 are longer than this.
  static let keyBytesMin = 32
  static let keyBytesMax = 1024
  /// Allows for the signing key and for keys that are being introduced or retired.
  static let keysMax = 4

  private static let unsigned = "unsigned"

  /// The first key signs outgoing requests. Incoming requests may be signed with any key.
  package let keys: [[UInt8]]
  /// Whether unsigned requests from peers are accepted too, which is needed until all nodes have the secret.
  package let acceptsUnsigned: Bool

  /// Parses the secret file: one key per line, and optionally the line `unsigned` until all nodes have the secret.
  /// `name` is the file name for error messages, which never quote the file's contents.
  package init(parsing contents: [UInt8], named name: String) throws(ConfigurationError) {
    var keys: [[UInt8]] = []
    var acceptsUnsigned = false
    for (index, line) in TextFile.lines(of: contents).map(TextFile.trimmed).enumerated() {
      if line.isEmpty || line.first == UInt8(ascii: "#") { continue }
      if line.elementsEqual(Self.unsigned.utf8) {
        acceptsUnsigned = true
        continue
      }
      guard line.allSatisfy(HTTPByte.isVisible), (Self.keyBytesMin...Self.keyBytesMax).contains(line.count)
      else {
        if let problem = TextFile.encodingProblem(of: contents) { throw Self.problem(name, nil, problem) }
        throw Self.problem(
          name, index + 1,
          "expected a key of \(Self.keyBytesMin) to \(Self.keyBytesMax) letters, digits and signs, or \(Self.unsigned)")
      }
      keys.append(Array(line))
    }
    guard (1...Self.keysMax).contains(keys.count) else {
      throw Self.problem(name, nil, "\(Counted(keys.count, "key")): expected 1 to \(Self.keysMax), a line each")
    }
    (self.keys, self.acceptsUnsigned) = (keys, acceptsUnsigned)
  }

  private static func problem(_ name: String, _ line: Int?, _ message: String) -> ConfigurationError {
    ConfigurationError(problems: [ConfigurationProblem(file: name, line: line, message: message)])
  }
}

/// Compares all bytes even after a mismatch, so that the running time does not reveal where the arrays differ.
package func areEqualInConstantTime(_ one: [UInt8], _ other: [UInt8]) -> Bool {
  one.count == other.count && zip(one, other).reduce(UInt8(0)) { $0 | ($1.0 ^ $1.1) } == 0
}
