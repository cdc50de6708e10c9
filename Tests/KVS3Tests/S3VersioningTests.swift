import KVCore
import KVHTTP
import KVLinux
import KVS3
import TestSupport
import Testing

struct S3VersioningTests {
  private let bucket = S3BucketRules(of: "bbb")
  private static let now = HTTPDate(secondsSince1970: 1_000_000_000)
  private static let until = "x-amz-object-lock-retain-until-date"

  private static func parse(_ text: String) throws -> XMLElement { try XMLDocument.parse(Array(text.utf8)) }

  private static func locks(_ retention: String) throws -> S3VersioningChange {
    let content =
      "<ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>\(retention)</DefaultRetention></Rule>"
    return try S3VersioningChange(locks: parse("<ObjectLockConfiguration>\(content)</ObjectLockConfiguration>"))
  }

  private static func number(_ counter: UInt64) -> VersionID {
    VersionID(Ballot(counter: counter, member: Member(1)))
  }

  @Test(arguments: ["<Mode>COMPLIANCE</Mode><Days>365</Days>", "<Mode>GOVERNANCE</Mode><Years>100</Years>"])
  func aDefaultRetentionComesBackAndOutlastsRepeatedRequests(retention: String) throws {
    var settings = SharedSettings()
    bucket.enableObjectLock(name: "first", in: &settings)
    try bucket.change(Self.locks(retention), name: "second", in: &settings)
    try bucket.change(.status(isEnabled: true), name: "third", in: &settings)
    #expect(settings.rules.map(\.name) == ["first"])
    bucket.enableObjectLock(name: "first", in: &settings)
    #expect(String(decoding: try bucket.locksDocument(settings), as: UTF8.self).contains(retention))
    #expect(settings.versioning(ofBucket: "bbb")?.hasLocks == true && settings.versioning(ofBucket: "bb") == nil)
  }

  @Test(
    arguments: [
      ("<Days>1</Days>", .malformedXML), ("<Mode>COMPLIANCE</Mode>", .malformedXML),
      ("<Mode>compliance</Mode><Days>1</Days>", .malformedXML),
      ("<Mode>COMPLIANCE</Mode><Days>1</Days><Years>1</Years>", .malformedXML),
      ("<Mode>COMPLIANCE</Mode><Days>0</Days>", .invalidRetentionPeriod),
      ("<Mode>COMPLIANCE</Mode><Years>\(Int.max)</Years>", .invalidRetentionPeriod),
    ] as [(String, S3Error.Code)])
  func anUnclearDefaultIsRefused(retention: String, code: S3Error.Code) {
    #expect(#expect(throws: S3Error.self) { try Self.locks(retention) }?.code == code)
  }

  @Test func locksNeedVersioningAndKeepItEnabled() {
    let locked = BucketVersioning(isEnabled: true, hasLocks: true)
    let changes: [(S3VersioningChange, BucketVersioning?)] = [
      (.locks(nil), nil), (.locks(nil), BucketVersioning(isEnabled: false)), (.status(isEnabled: false), locked),
    ]
    for (change, state) in changes {
      #expect(#expect(throws: S3Error.self) { try change.applied(to: state) }?.code == .invalidBucketState)
    }
  }

  @Test func rulesThatKeepValuesOutlastTheBucketsOtherRules() throws {
    var settings = SharedSettings()
    settings.set(.keep(seconds: 60), for: bucket.prefix)
    bucket.enableObjectLock(name: "n", in: &settings)
    let kept = settings.rules
    settings.set(.expiry(Expiry(.after(seconds: 60))), for: bucket.prefix)
    bucket.removeAll(from: &settings)
    try bucket.setLifecycle(nil, in: &settings)
    #expect(settings.rules == kept)
  }

  @Test(arguments: [("00Z", 0), ("00.5Z", 500), ("00.123456+00:00", 123), ("00-00:01", 60_000)])
  func aDateKeepsItsMilliseconds(end: String, milliseconds: Int) throws {
    let fields: HTTPFields = ["x-amz-object-lock-mode": "COMPLIANCE", Self.until: "2030-01-01T00:00:\(end)"]
    let retention = VersionLock.Retention(.compliance, untilMilliseconds: 1_893_456_000_000 + Int64(milliseconds))
    #expect(try VersionLock(s3: fields, now: Self.now) == VersionLock(retention))
  }

  @Test(arguments: [("COMPLIANCE", "tomorrow"), ("COMPLIANCE", "2001-01-01T00:00:00Z"), ("ON", "2030-01-01T00:00:00Z")])
  func anUnclearLockIsRefused(mode: String, date: String) {
    let fields: HTTPFields = ["x-amz-object-lock-mode": mode, Self.until: date]
    #expect(#expect(throws: S3Error.self) { try VersionLock(s3: fields, now: Self.now) }?.code == .invalidArgument)
  }

  @Test(arguments: ["<Retention><Mode>COMPLIANCE</Mode></Retention>", "<Retention><mode/></Retention>", "<LegalHold/>"])
  func anUnclearRetentionRemovesNone(document: String) {
    let error = #expect(throws: S3Error.self) {
      try VersionLock.Change(of: .retention, Self.parse(document), now: Self.now)
    }
    #expect(error?.code == .malformedXML)
  }

  @Test func everyLockIsReadAsItWasWritten() throws {
    var random = SeededGenerator(seed: 1)
    for _ in 0..<500 {
      let until = Int64.random(in: Self.now.millisecondsSince1970 + 1...HTTPDate.millisecondsMax, using: &random)
      let retention = VersionLock.Retention(
        Bool.random(using: &random) ? .compliance : .governance, untilMilliseconds: until)
      var properties = S3Properties()
      properties.lock = VersionLock(retention, hasLegalHold: .random(using: &random))
      #expect(S3Properties(decoding: try properties.encoded()) == properties)
      let changes = try S3LockPart.allCases.map {
        try VersionLock.Change(of: $0, XMLDocument.parse(properties.lock.document(of: $0)), now: Self.now)
      }
      #expect(changes == [.retention(retention), .legalHold(properties.lock.hasLegalHold)])
    }
  }

  @Test func theVersionsOfOneKeyAreRemovedInTurnAndOldestFirst() {
    let entries: [(UInt8, String?)] = [
      (1, nil), (1, "\(Self.number(9))"), (2, nil), (1, "\(Self.number(3))"), (1, "null"),
    ]
    #expect(S3Deletions.positionsByKey(entries.map { S3DeleteResult(key: [$0], version: $1) }) == [[4, 3, 1, 0], [2]])
  }
}
