/// The decoded parameters of a query string, in the form encoding that most libraries use (URL Standard, section 5.1):
/// pairs are separated by `&`, and `+` means a space.
package struct HTTPQuery: Equatable, Sendable {
  /// A name and its value, which is empty if the parameter has none.
  package struct Parameter: Equatable, Sendable {
    package let name: String
    package let value: [UInt8]
  }

  /// The default limit for the number of parameters. A query with more is an error.
  package static let parametersMax = 32

  /// The parameters in order; empty ones are left out.
  package let parameters: [Parameter]

  /// Parses a query. A nil query has no parameters.
  package init(_ query: [UInt8]?, countMax: Int = parametersMax) throws(HTTPSyntaxError) {
    var parameters: [Parameter] = []
    for part in (query ?? []).split(separator: UInt8(ascii: "&")) {
      let pair = part.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
      let name = PrintableText.escape(try Self.decoded(pair[0]))
      parameters.append(Parameter(name: name, value: pair.count > 1 ? try Self.decoded(pair[1]) : []))
      guard parameters.count <= countMax else {
        throw .bad("the query has more than \(countMax) parameters")
      }
    }
    self.parameters = parameters
  }

  private static func decoded(_ text: ArraySlice<UInt8>) throws(HTTPSyntaxError) -> [UInt8] {
    let spaced = text.map { $0 == UInt8(ascii: "+") ? HTTPByte.space : $0 }
    return try PercentCoding.decode(spaced.span)
  }
}
