import KVHTTP
import TestSupport
import Testing

@testable import KVCore

@Suite struct PartsTests {
  private let checksum = ValueChecksum(high: 0x99aa_06d3_0147_98d8, low: 0x6001_c324_468d_497f)

  private func parts(of upload: UploadHandle, _ generator: inout SeededGenerator) -> [ValuePart] {
    var parts: [ValuePart] = []
    for _ in 0..<Int.random(in: 0...20, using: &generator) {
      let start = parts.last?.offsets.upperBound ?? 0
      let offsets = start..<start + Int.random(in: 1...1 << 40, using: &generator)
      let checksum = ValueChecksum(high: generator.next(), low: generator.next())
      parts.append(ValuePart(PartName(upload, number: generator.next()), offsets: offsets, checksum: checksum))
    }
    return parts
  }

  @Test func aListIsAsTheManualSays() throws {
    let text = "kvnode parts 1 5d41402abc4b2a76b9719d91\n07be55c0a1f4 5000000 99aa06d3014798d86001c324468d497f\n"
    let list = try #require(PartList(parsing: Array(text.utf8)))
    #expect(list.encoded == Array(text.utf8))
    #expect(list.parts.map(\.offsets) == [0..<5_000_000])
    #expect(list.parts[0].checksum == checksum)
    #expect(list.parts[0].name.key.bytes == Array("\0kvnode/part/5d41402abc4b2a76b9719d91/07be55c0a1f4".utf8))
    #expect(PartName(key: list.parts[0].name.key.bytes) == list.parts[0].name)
  }

  @Test func listsAndRecordsAreReadAsWrittenAndDamageEndsNoProcess() throws {
    var generator = SeededGenerator(seed: 44)
    for _ in 0..<200 {
      var record = UploadRecord(.random(), of: try Key("key".utf8), partBytes: 1 << 30, byteCount: 7)
      record.parts = parts(of: record.handle, &generator)
      (record.phase, record.checksum, record.digests, record.creationHeaderLines) = (
        .listing, checksum, "md5=::", [1, 2]
      )
      let list = PartList(record.handle, record.parts)
      #expect(PartList(parsing: list.encoded) == list)
      #expect(try UploadRecord(parsing: record.encoded) == record)
      #expect(PartList(parsing: list.encoded.dropLast()) == nil)
      #expect((try? UploadRecord(parsing: record.encoded.dropLast())) == nil)
      var (text, bytes) = (list.encoded, record.encoded)
      text[Int.random(in: text.indices, using: &generator)] = .random(in: 0...255, using: &generator)
      bytes[Int.random(in: bytes.indices, using: &generator)] = .random(in: 0...255, using: &generator)
      #expect(PartList(parsing: text)?.parts.allSatisfy { !$0.offsets.isEmpty } ?? true)
      #expect((try? UploadRecord(parsing: bytes))?.parts.allSatisfy { !$0.offsets.isEmpty } ?? true)
    }
  }

  @Test func theOffsetEndsAtTheFirstGapAndAPartReplacesItsFragments() throws {
    var record = UploadRecord(.random(), of: try Key("key".utf8), partBytes: 10, byteCount: 35)
    var offsets: [Int] = []
    for range in [20..<30, 0..<4, 4..<10, 10..<12, 10..<20, 30..<35] {
      record.add(ValuePart(PartName(record.handle, number: 0), offsets: range, checksum: checksum))
      offsets.append(record.offset)
    }
    #expect(offsets == [0, 4, 10, 12, 30, 35])
    #expect(record.fragments(at: 9).map(\.offsets) == [0..<4, 4..<10])
    #expect(record.parts.count == 5)
    #expect(record.partRange(at: 31) == 30..<35)
    let key = UploadRecord.key(of: record.handle, at: Slot(number: 0x12ab))
    #expect(key.explicitSlot?.number == 0x12ab && UploadRecord.isStored(under: key))
  }

  @Test(arguments: [nil, "video/mp4; codecs=\"a, b\"", String(repeating: "x", count: 140)])
  func aListsHeadAndEntryStandForTheWholeValue(contentType: String?) throws {
    let digest = StatedDigest(field: "Repr-Digest", algorithm: .md5, bytes: [UInt8](repeating: 1, count: 16))
    let fields = try ValueFields(["Content-Type": contentType ?? "", "Kvnode-Meta-A": "b"])
    let kept = fields.with([digest])
    let listed = ValueFields(
      decoding: try fields.partListFields(byteCount: .max, checksum: checksum, digests: kept.digests).encoded)
    let head = ValueHead(byteCount: 99, checksum: nil, modifiedAt: .fixture, fields: listed)
    #expect(head.wholeValueHead == ValueHead(byteCount: .max, checksum: checksum, modifiedAt: .fixture, fields: kept))
    #expect(listed.isPartList && !kept.isPartList && listed.s3Tag == kept.s3Tag)
    let entry = ListedValue(
      key: [1], byteCount: 99, checksum: nil, modifiedAt: .fixture, contentType: listed.contentType)
    let whole = ListedValue(
      key: [1], byteCount: .max, checksum: checksum, modifiedAt: .fixture, contentType: contentType)
    #expect(ListPage(entries: [.value(entry)], next: nil).withWholeValues.entries == [.value(whole)])
  }

  @Test(arguments: [[], [1], [1, 1, 1], [1 << 30, 1 << 30, 7], [Int](repeating: 1 << 30, count: PartList.partsMax)])
  func everyListCountsAsOneInListings(partBytes: [Int]) {
    let upload = UploadHandle.random()
    var parts: [ValuePart] = []
    for byteCount in partBytes {
      let start = parts.last?.offsets.upperBound ?? 0
      parts.append(ValuePart(PartName(upload, number: 1), offsets: start..<start + byteCount, checksum: checksum))
    }
    let list = PartList(upload, parts)
    let label = PartListMetadata(byteCount: list.byteCount, checksum: checksum, contentType: nil)
    let entry = ListedValue(
      key: [1], byteCount: list.encoded.count, checksum: nil, modifiedAt: .fixture, contentType: label.text)
    let whole = ListedValue(key: [1], byteCount: list.byteCount, checksum: checksum, modifiedAt: .fixture)
    #expect(ListPage(entries: [.value(entry)], next: nil).withWholeValues.entries == [.value(whole)])
  }

  @Test(arguments: ["If-Match", "If-None-Match"]) func conditionsNameTheListWhereTheyNameTheValue(field: String) throws
  {
    let list = ValueChecksum(high: 1, low: 2)
    let (whole, held) = (
      ValueState(checksum: checksum, modifiedAt: .fixture), ValueState(checksum: list, modifiedAt: .fixture)
    )
    for tag in ["*", "\"other\"", "\"\(checksum.entityTag)\"", "W/\"\(checksum.entityTag)\"", "\"a\", \"\(checksum)\""]
    {
      let conditions = try Preconditions([field: tag], now: .fixture)
      let named = conditions.translatedForPartList(list, like: whole, now: .fixture)
      #expect(named.evaluate(held, for: .put) == conditions.evaluate(whole, for: .put), "\(tag)")
    }
  }

  @Test func aCompareAndSwapMeansTheSameAfterItIsRelayed() throws {
    for expected in [checksum, nil] {
      let conditions = Preconditions(holding: expected)
      var fields = HTTPFields()
      conditions.append(to: &fields)
      #expect(try Preconditions(fields, now: .fixture) == conditions)
      for present in [checksum, ValueChecksum(high: 1, low: 2), nil] {
        let outcome = conditions.evaluate(present.map { ValueState(checksum: $0, modifiedAt: .fixture) }, for: .put)
        #expect(outcome == (present == expected ? .proceed : .failed))
      }
    }
  }

  @Test func partsFitTheDisksAndTheirNumberAndTheFirstFile() {
    #expect(PartSize.bytes(splitAboveBytes: 64 << 30, diskBytes: 4 << 40, valueBytes: 100 << 30) == 1 << 30)
    #expect(PartSize.bytes(splitAboveBytes: 64 << 30, diskBytes: 1 << 30, valueBytes: nil) == 64 << 20)
    var generator = SeededGenerator(seed: 44)
    for _ in 0..<1000 {
      let sizes = (0..<4).map { _ in
        Int.random(in: 0...1 << Int.random(in: 20...50, using: &generator), using: &generator)
      }
      let limit = max(sizes[0], PartSize.splitBytesMin)
      #expect(sizes[2] / PartSize.bytes(splitAboveBytes: limit, diskBytes: sizes[1], valueBytes: sizes[2]) < 9900)
      let first = PartSize.initialFileSizes(splitAboveBytes: limit, roomBytes: sizes[3], diskBytes: sizes[1])
      #expect(first.bytes % first.partBytes == 0 && first.bytes >= PartSize.splitBytesMin)
      #expect(first.bytes < limit + PartList.partsMax)
    }
  }
}
