import KVCore
import KVHTTP
import KVS3
import TestSupport
import Testing

/// The stored metadata of objects, uploads and buckets reads back, at its limits and with multi-byte text.
@Suite struct PropertiesRoundTripTests {
  @Test(arguments: 0..<Rounds.count(40)) func propertiesReadBackFromTheirAttribute(round: Int) throws {
    var (random, properties) = (SeededGenerator(round: round, 0x53), S3Properties())
    (properties.owner, properties.pendingLockRuleName) = (random.text(byteCount: 64), random.text(byteCount: 32))
    properties.lock = random.longestVersionRecord().lock
    // Add tags until no further one fits.
    while properties.tags.count < S3Tags.Owner.bucket.tagsMax {
      var larger = properties
      let key = random.text(scalarCount: random.extreme(in: 1...S3Tags.keyCharactersMax))
      let value = random.text(scalarCount: random.extreme(in: 0...S3Tags.valueCharactersMax))
      larger.tags.append(S3Tags.Tag(key: key, value: value))
      guard (try? larger.encoded()) != nil else { break }
      properties = larger
    }
    let attribute = try ValueFields([ValueFields.s3Name: properties.encoded()]).encoded
    let stored = try #require(ValueFields(decoding: attribute).others[ValueFields.s3Name])
    let isEqual = S3Properties(decoding: stored) == properties
    #expect(isEqual)
  }
}
