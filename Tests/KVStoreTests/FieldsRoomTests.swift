import KVCore
import TestSupport
import Testing

@testable import KVStore

@Suite struct FieldsRoomTests {
  /// What the temporary directory lies on takes all, or says how much it takes.
  @Test func whatADiskTakesIsStored() async throws {
    let fixture = try StoreFixture()
    try fixture.store.checkFields(byteCount: ValueFields.attributeBytesMax)
    try fixture.store.probe()
    let bytesMax = try #require(fixture.store.fieldsBytesMax)
    #expect((1...ValueFields.attributeBytesMax).contains(bytesMax))
    try fixture.store.checkFields(byteCount: bytesMax)
    #expect(throws: StoreError.fieldsTooLarge(byteCount: bytesMax + 1, bytesMax: bytesMax)) {
      try fixture.store.checkFields(byteCount: bytesMax + 1)
    }
    var value = try fixture.store.writer.stage(Key(text: "a"), byteCount: nil)
    let fields = try ValueFields(["Kvnode-Meta-A": String(repeating: "x", count: bytesMax - 19)])
    #expect(fields.encoded.count == bytesMax)
    _ = try await value.commit(fields: fields)
    #expect(try fixture.stagedNames().isEmpty)
  }
}
