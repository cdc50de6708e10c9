import KVCore
import KVHTTP

/// A bucket's CORS configuration, translated into origin rules for the whole bucket.
package struct S3CORS: Equatable, Sendable {
  /// The maximum number of rules, as in S3.
  package static let rulesMax = 100
  /// The maximum number of origins or headers in one list, and the maximum length of each.
  private static let (wordsMax, wordBytesMax) = (100, 255)

  package private(set) var rules: [PrefixRule] = []

  package init(_ document: XMLElement, for bucket: S3BucketRules) throws(S3Error) {
    guard document.name == "CORSConfiguration" else {
      throw S3Error(.malformedXML, "the document is not a CORSConfiguration")
    }
    try document.check(holdsOnly: [], repeated: ["CORSRule"])
    guard document.children.count <= Self.rulesMax else {
      throw S3Error(.invalidRequest, "a bucket has at most \(Self.rulesMax) CORS rules")
    }
    for element in document.children {
      let name = try S3BucketRules.validatedRuleID(element.leaf("ID")?.text)
      rules.append(PrefixRule(prefix: bucket.prefix, name: name, .origins(try Self.origins(element))))
    }
  }

  private static func origins(_ rule: XMLElement) throws(S3Error) -> AllowedOrigins {
    try rule.check(
      holdsOnly: ["ID", "MaxAgeSeconds"], repeated: ["AllowedOrigin", "AllowedMethod", "AllowedHeader", "ExposeHeader"])
    let origins = try words("AllowedOrigin", rule) { HTTPByte.isVisible($0) }
    let methods = try words("AllowedMethod", rule, of: HTTPByte.isToken)
    guard !origins.isEmpty, !methods.isEmpty else {
      throw S3Error(.malformedXML, "a CORSRule needs an AllowedOrigin and an AllowedMethod")
    }
    if let other = methods.first(where: { !AllowedOrigins.allMethods.contains($0) }) {
      let known = AllowedOrigins.allMethods.joined(separator: ", ")
      throw S3Error(.invalidRequest, "the AllowedMethod \(other.quoted) is not one of \(known)")
    }
    return AllowedOrigins(
      origins, methods: methods, headers: try words("AllowedHeader", rule, of: HTTPByte.isToken),
      exposedHeaders: try words("ExposeHeader", rule, of: HTTPByte.isToken),
      maxAgeSeconds: try rule.number("MaxAgeSeconds", in: 0...Int(Int32.max)))
  }

  /// Returns the validated texts of the named elements. Validation is strict, because some are copied verbatim into
  /// response headers.
  private static func words(_ name: String, _ rule: XMLElement, of isAllowed: (UInt8) -> Bool) throws(S3Error)
    -> [String]
  {
    let words = try rule.leaves(name).map(\.trimmedText)
    guard words.count <= wordsMax else {
      throw S3Error(.invalidRequest, "a CORSRule has more than \(wordsMax) of \(name)")
    }
    for word in words {
      guard (1...wordBytesMax).contains(word.utf8.count), word.utf8.allSatisfy(isAllowed),
        word.count(where: { $0 == "*" }) <= 1
      else {
        throw S3Error(
          .invalidRequest,
          "the \(name) \(word.quoted) is not one word of at most \(wordBytesMax) ASCII characters with at most one *")
      }
    }
    return words
  }
}

/// S3's rules have no prefix. A rule of kvctl for a part of the bucket is shown with its prefix in its ID, and keeps
/// that prefix if it comes back with that ID.
extension S3BucketRules {
  /// Replaces the bucket's origin rules; nil removes them.
  package func setCORS(_ cors: S3CORS?, in settings: inout SharedSettings) throws(S3Error) {
    let present = all(in: settings).filter { $0.origins != nil }
    let byID = Dictionary(present.map { (corsID(of: $0), $0) }) { first, _ in first }
    var rules = cors?.rules ?? []
    for (index, rule) in rules.enumerated() {
      guard let id = rule.name, id.hasPrefix(Self.kvctlIDPrefix) else { continue }
      guard let old = byID[id] else { throw Self.staleID(id) }
      rules[index] = PrefixRule(prefix: old.prefix, rule.effect)
    }
    settings.replaceRules(where: { contains($0) && $0.origins != nil }, by: rules)
  }

  /// Returns the rule of kvctl that an entry of another cluster's CORS configuration stands for, with its prefix.
  /// Returns nil if the entry's ID does not contain the whole prefix.
  package func exactOriginsRule(behind shown: PrefixRule) -> PrefixRule? {
    guard let id = shown.name, id.utf8.count < PrefixRule.nameBytesMax, let prefix = prefix(inKvctlID: id) else {
      return nil
    }
    let rule = PrefixRule(prefix: prefix, shown.effect)
    return corsID(of: rule) == id ? rule : nil
  }

  private func corsID(of rule: PrefixRule) -> String? { rule.prefix == prefix ? rule.name : kvctlID(of: rule) }

  /// Returns the response to GetBucketCors.
  package func corsDocument(_ settings: SharedSettings) throws(S3Error) -> [UInt8] {
    let rules = all(in: settings).compactMap { rule in rule.origins.map { (corsID(of: rule), $0) } }
    guard !rules.isEmpty else { throw S3Error(.noSuchCORSConfiguration) }
    return XMLWriter.document("CORSConfiguration") { writer in
      for (id, rule) in rules {
        writer.element("CORSRule") { writer in
          writer.element("ID", ifPresent: id)
          for origin in rule.origins { writer.element("AllowedOrigin", origin) }
          for method in rule.methods { writer.element("AllowedMethod", method) }
          for header in rule.headers { writer.element("AllowedHeader", header) }
          for header in rule.exposedHeaders { writer.element("ExposeHeader", header) }
          if let seconds = rule.maxAgeSeconds { writer.element("MaxAgeSeconds", seconds) }
        }
      }
    }
  }
}
