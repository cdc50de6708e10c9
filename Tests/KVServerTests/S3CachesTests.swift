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

  @Test func aSigningKeyIsKeptOnlyForItsSecretAndScope() {
    let keys = SigningKeys()
    #expect(keys.key(secret: "old", scope: "monday") { [1] } == [1])
    #expect(keys.key(secret: "old", scope: "monday") { [2] } == [1])
    #expect(keys.key(secret: "new", scope: "monday") { [3] } == [3])
    #expect(keys.key(secret: "old", scope: "tuesday") { [4] } == [4])
    for number in 0..<SigningKeys.countMax { _ = keys.key(secret: "old", scope: "\(number)") { [] } }
    #expect(keys.key(secret: "old", scope: "monday") { [5] } == [5])
  }
}
