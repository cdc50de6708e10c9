import KVCore
import KVS3
import TestSupport
import Testing

/// Compares session policies with a naive model of AWS's evaluation, which also knows what kvnode does not: variables,
/// and conditions on the client.
struct SessionPolicyModelTests {
  private struct Request {
    let action: String
    let bucket: String
    let key: String?
    let prefix: String?

    var arn: String { "arn:aws:s3:::\(bucket)" + (key.map { "/\($0)" } ?? "") }

    var real: PolicyRequest {
      PolicyRequest(
        action, bucket: bucket, key: key.map { Array($0.utf8) },
        context: prefix.map { [.prefix: Array($0.utf8)] } ?? [:])
    }
  }

  private struct Statement {
    let isDenial: Bool
    let actions: (patterns: [String], isNegated: Bool)
    let resources: (patterns: [String], isNegated: Bool)
    let condition: (operator: String, values: [String])?
    /// If set, the statement has a condition on the client, with this outcome.
    let isClientAccepted: Bool?

    var isUnderstood: Bool { isClientAccepted == nil && !resources.patterns.contains { $0.contains("${") } }

    var json: String {
      let list = { (texts: [String]) in "[" + texts.map { "\"\($0)\"" }.joined(separator: ",") + "]" }
      let tests = [
        condition.map { #""\#($0.operator)":{"s3:prefix":\#(list($0.values))}"# },
        isClientAccepted.map { #""Bool":{"aws:SecureTransport":\#($0)}"# },
      ]
      return """
        {"Effect":"\(isDenial ? "Deny" : "Allow")","\(actions.isNegated ? "Not" : "")Action":\(list(actions.patterns)),
        "\(resources.isNegated ? "Not" : "")Resource":\(list(resources.patterns)),
        "Condition":{\(tests.compactMap(\.self).joined(separator: ","))}}
        """
    }

    func applies(to request: Request) -> Bool {
      let hasAction = actions.patterns.contains { fits($0.lowercased()[...], "s3:\(request.action.lowercased())"[...]) }
      let hasResource = resources.patterns.contains {
        fits($0.replacing("${aws:username}", with: "a")[...], request.arn[...])
      }
      return hasAction != actions.isNegated && hasResource != resources.isNegated && isClientAccepted != false
        && meetsCondition(request)
    }

    private func meetsCondition(_ request: Request) -> Bool {
      guard let (name, values) = condition else { return true }
      guard let prefix = request.prefix else { return name.contains("Not") || name.hasSuffix("IfExists") }
      return values.contains { name.contains("Like") ? fits($0[...], prefix[...]) : $0 == prefix }
        != name.contains("Not")
    }

    private func fits(_ pattern: Substring, _ text: Substring) -> Bool {
      guard let first = pattern.first else { return text.isEmpty }
      if first == "*" { return fits(pattern.dropFirst(), text) || !text.isEmpty && fits(pattern, text.dropFirst()) }
      return !text.isEmpty && (first == "?" || first == text.first) && fits(pattern.dropFirst(), text.dropFirst())
    }
  }

  private struct Source {
    var generator: SeededGenerator

    mutating func pick<Element>(_ choices: Element...) -> Element {
      choices[Int.random(in: choices.indices, using: &generator)]
    }

    mutating func some<Element>(_ counts: ClosedRange<Int>, _ make: (inout Source) -> Element) -> [Element] {
      (0..<Int.random(in: counts, using: &generator)).map { _ in make(&self) }
    }

    mutating func text() -> String { some(0...3) { $0.pick("a", "a", "/", "é", "😀", "*") }.joined() }

    mutating func pattern() -> String { some(0...3) { $0.pick("a", "/", "é", "*", "*", "?") }.joined() }

    mutating func request() -> Request {
      let bucket = pick("bbb", "bbb", "bbb2")
      guard generator.once(in: 3) else {
        let action = pick("GetObject", "GetObjectVersion", "PutObject", "DeleteObject")
        return Request(action: action, bucket: bucket, key: "a" + text(), prefix: nil)
      }
      return Request(action: "ListBucket", bucket: bucket, key: nil, prefix: generator.once(in: 4) ? nil : text())
    }

    mutating func statement() -> Statement {
      let actions = some(1...2) {
        $0.pick("*", "s3:*", "S3:get*", "s3:GetObject", "s3:*Object", "s3:ListBucket", "s3:???Object", "kms:*")
      }
      let resources = some(1...2) { source -> String in
        if source.generator.once(in: 20) { return "arn:aws:s3:::bbb/${aws:username}*" }
        let start = source.pick("bbb", "bbb/", "bbb/a", "*", "b?b") + source.pattern()
        return source.pick("arn:aws:s3:::\(start)", "arn:aws:s3:::\(start)", "*", "arn:aws:kms:r:1:key/*")
      }
      let name = pick("StringLike", "StringEquals", "StringNotLike", "StringNotEquals", "StringLikeIfExists")
      return Statement(
        isDenial: generator.once(in: 3), actions: (actions, generator.once(in: 6)),
        resources: (resources, generator.once(in: 6)),
        condition: generator.once(in: 3) ? (name, some(1...2) { $0.pattern() }) : nil,
        isClientAccepted: generator.once(in: 15) ? pick(true, false) : nil)
    }
  }

  @Test(arguments: 1...4 as ClosedRange<UInt64>)
  func aSessionNeverGetsMoreThanAWSAllowsAndOnlyLessForWhatIsNotUnderstood(seed: UInt64) throws {
    var source = Source(generator: SeededGenerator(seed: seed))
    var outcomes: [Bool: Int] = [:]
    for _ in 0..<150 {
      let statements = source.some(1...4) { $0.statement() }
      let text = #"{"Version":"2012-10-17","Statement":[\#(statements.map(\.json).joined(separator: ","))]}"#
      let parsed = try? SessionPolicy(Array(text.utf8))
      #expect((parsed == nil) == statements.contains { $0.isDenial && !$0.isUnderstood }, "\(text)")
      // Hosts evaluate the policy as the token carries it.
      guard let policy = try parsed.map({ try SessionPolicy($0.text) }) else { continue }
      for request in source.some(12...12, { $0.request() }) {
        let applying = statements.filter { $0.applies(to: request) }
        let isAllowedByAWS = !applying.isEmpty && !applying.contains(where: \.isDenial)
        let isAllowed = policy.allows(request.real)
        #expect(isAllowed == (isAllowedByAWS && applying.contains(where: \.isUnderstood)), "\(request) \(text)")
        outcomes[isAllowed, default: 0] += 1
      }
    }
    #expect(outcomes.count == 2 && outcomes.values.allSatisfy { $0 > 200 })
  }
}
