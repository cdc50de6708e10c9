import KVCore
import TestSupport
import Testing

@testable import KVS3

/// Checks the structures that keep the cost of a bucket policy proportional to its size.
struct PolicyCostTests {
  private let bucket = S3BucketRules(of: "bbb")

  private func statement(actions: [String], keys: [String]) throws -> PolicyStatement {
    let resources = keys.map { "arn:aws:s3:::bbb/\($0)" }
    let text = #"{"Effect":"Deny","Principal":"*","Action":\#(actions),"Resource":\#(resources)}"#
    return try PolicyStatement(PolicyValue(parsing: Array(text.utf8)), for: bucket, hasVariables: true)
  }

  @Test func repeatedActionsAndResourcesAddNoClauses() throws {
    let actions = Array(repeating: ["s3:*", "S3:*", "s3:Get*", "s3:GetObject"], count: 50).flatMap(\.self)
    let repeated = try statement(actions: actions, keys: ["a*", "b", "a**", "b"])
    #expect(repeated.clauses.count == (try statement(actions: ["s3:*"], keys: ["a*", "b"])).clauses.count)
  }

  @Test func theIndexAgreesWithComparingEachPair() throws {
    var generator = SeededGenerator(seed: 1)
    func keys() throws -> PolicyKeys {
      let text = (0..<generator.size(through: 5)).map { _ in Array("aaab*".utf8)[Int(generator.next() % 5)] }
      return try PolicyKeys(text[...], in: bucket, hasVariables: false)
    }
    for _ in 0..<2000 {
      let (members, other) = (try (0..<generator.next() % 5).map { _ in try keys() }, try keys())
      let index = PolicyKeysIndex(members)
      let isContained = members.contains { $0 == other || $0.pattern == nil && other.prefix.starts(with: $0.prefix) }
      #expect(index.contains(other) == isContained)
      #expect(index.overlaps(other) == members.contains { $0.prefix.overlaps(prefix: other.prefix) })
    }
  }

  @Test func aDenialRestrictsPublicRulesButNoOtherGrant() throws {
    var settings = SharedSettings()
    let reading = PublicAccess([.read])
    settings.replaceRules(where: { _ in false }, by: [PrefixRule(prefix: Array("bbb/a".utf8), .denial(reading))])
    #expect(settings.publicGrants() == .none)
    settings.replaceRules(where: { _ in false }, by: [PrefixRule(prefix: bucket.prefix, .publicAccess(reading))])
    let grants = try Grants(parsing: "read:bbb/a1").adding(settings.publicGrants())
    let permitted = ["bbb/a1", "bbb/a2", "bbb/b"].map {
      grants.permit(RequiredPermission(.read, keyOrPrefix: Array($0.utf8)))
    }
    #expect(permitted == [true, false, true])
  }
}
