import KVCore
import Testing

@testable import KVServer

@Suite struct S3CachesTests {
  @Test func aLeaseEndsBeforeADeletionIsAnswered() {
    let (leases, start) = (BucketLeases(), Instant(nanoseconds: 1000))
    leases.grant("photos", askedAt: start)
    #expect(leases.covers("photos", at: start.advanced(by: BucketLeases.deletionDelay / 2)))
    #expect(!leases.covers("other", at: start))
    #expect(!leases.covers("photos", at: start.advanced(by: BucketLeases.deletionDelay * 0.95)))
  }

  @Test func aDerivedValueIsKeptOnlyForItsSecretAndText() {
    let keys = DerivationCache<[UInt8]>(countMax: 8, textBytesMax: 7)
    #expect(keys.value(secret: "old", text: "monday") { [1] } == [1])
    #expect(keys.value(secret: "old", text: "monday") { [2] } == [1])
    #expect(keys.value(secret: "new", text: "monday") { [3] } == [3])
    #expect(keys.value(secret: "old", text: "tuesday") { [4] } == [4])
    #expect(keys.value(secret: "old", text: "too long") { [6] } == [6])
    #expect(keys.value(secret: "old", text: "too long") { [7] } == [7])
    for number in 0..<8 { _ = keys.value(secret: "old", text: "\(number)") { [] } }
    #expect(keys.value(secret: "old", text: "monday") { [5] } == [5])
  }

  @Test func rejectedTextsDoNotDisplaceADerivedValue() {
    struct Rejected: Error {}
    let sessions = DerivationCache<Int>(countMax: 2, textBytesMax: 8)
    #expect(sessions.value(secret: "secret", text: "valid") { 1 } == 1)
    for number in 0..<4 {
      #expect(throws: Rejected.self) { try sessions.value(secret: "secret", text: "\(number)") { throw Rejected() } }
    }
    #expect(sessions.value(secret: "secret", text: "valid") { 2 } == 1)
  }
}
