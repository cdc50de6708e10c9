import KVHTTP
import TestSupport
import Testing

@testable import KVCore

/// Every stored record of this target reads back as it was written, at its limits and with multi-byte text.
@Suite struct RecordRoundTripTests {
  private static let rounds = 0..<Rounds.count(12)

  private func expiry(_ random: inout SeededGenerator) -> Expiry {
    var expiry = Expiry(.after(seconds: random.extreme(in: 1...Expiry.secondsMax)))
    // These are the limits of S3, which counts Unicode scalars.
    expiry.tags = (0..<10).map { _ in
      Expiry.Tag(name: random.text(scalarCount: 128), value: random.text(scalarCount: 256))
    }
    expiry.largerThanBytes = random.extreme(in: 0...Int.max)
    expiry.oldVersionSeconds = random.once(in: 2) ? Expiry.secondsMax : nil
    return expiry
  }

  private func effects(_ random: inout SeededGenerator) -> [PrefixRule.Effect] {
    var access = PublicAccess([.read, .write])
    let literal = random.text(byteCount: KeyPattern.lengthMax).utf8
    access.pattern = KeyPattern([.anyText] + literal.flatMap { [.byte($0), .anyText] })
    let retention = BucketVersioning.DefaultRetention(.compliance, days: BucketVersioning.DefaultRetention.daysMax)
    let following = Following(
      source: String(repeating: "\\", count: Following.sourceBytesMax), tokenName: random.text(byteCount: 64),
      sinceMilliseconds: random.once(in: 2) ? random.extremeTime() : nil)
    return (0..<4).map { _ in .expiry(expiry(&random)) } + [
      .publicAccess(access), .denial(access), .following(following), .keep(seconds: Expiry.secondsMax),
      .origins(AllowedOrigins([random.text(byteCount: 4096)], maxAgeSeconds: .max)),
      .versioning(BucketVersioning(isEnabled: true, hasLocks: true, defaultRetention: retention)),
      .quota(bytes: random.extreme(in: PrefixQuota.byteCounts)),
      .temporaryKeep(TemporaryKeep(seconds: Expiry.secondsMax, closedAtMilliseconds: random.extremeTime())),
    ]
  }

  @Test(arguments: rounds) func settingsWithTheirHistory(round: Int) throws {
    var (random, settings) = (SeededGenerator(round: round, 0x5e77), SharedSettings())
    let (prefix, name) = (try random.extremeKey().bytes, random.text(byteCount: PrefixRule.nameBytesMax))
    let rules = effects(&random).map { PrefixRule(prefix: prefix, name: name, $0) }
    #expect(Set(rules.map(\.kind)) == Set(PrefixRule.Kind.allCases))
    settings.replaceRules(where: { _ in false }, by: rules)
    let open = PrefixRule(prefix: Array("bucket/".utf8), .publicAccess(PublicAccess([.list])))
    settings.setPolicy(of: "bucket", text: Array(random.text(byteCount: 20 << 10).utf8), rules: [open])
    let grants = try Grants(parsing: "read:\(String(decoding: PercentCoding.encode(component: prefix), as: UTF8.self))")
    try settings.add(Token(name: String(repeating: "k", count: 64), digest: .random(count: 32), grants: grants))
    (settings.releasedPrefixes, settings.pendingPrefixes) = ([prefix], [prefix])
    (settings.isExpiryPaused, settings.restoredAtMilliseconds) = (true, random.extremeTime())
    let author = AdministrativeChange.Author(tokenName: random.text(byteCount: 128), address: "::1", host: "node1")
    let origin = SettingsHistory.Origin(author, time: HTTPDate(secondsSince1970: 1 << 32), revision: 1 << 62)
    settings.recordChanges(since: SharedSettings(), origin, bytesMax: 1 << 20)
    #expect(settings.history.entries.contains { $0.change.subject.hasPrefix("expiry rule") })

    var writer = ByteWriter()
    settings.write(to: &writer)
    var reader = ByteReader(writer.bytes)
    let isEqual = try SharedSettings(reading: &reader) == settings
    #expect(isEqual)
  }

  @Test(arguments: rounds) func followerReports(round: Int) throws {
    var random = SeededGenerator(round: round, 0xf011)
    var report = FollowerReport(sinceMilliseconds: random.extremeTime())
    var details = FollowerDetails(host: random.text(byteCount: 300))
    details.acceptedSite = SiteIdentity(
      cluster: random.text(byteCount: 300), seenAtMilliseconds: random.extremeTime(),
      restoredAtMilliseconds: random.extremeTime())
    details.skippedKeyCount = Int(UInt32.max)
    details.setRemarks((0..<30).map { _ in random.text(byteCount: random.extreme(in: 0...4000)) })
    #expect(details.remarks.count > 2, "one long remark must not displace the others")
    report.setFailure(random.text(byteCount: 10_000))
    (report.details, report.completeUpToMilliseconds) = (details, random.extremeTime())
    #expect(report.bytes.count <= FollowerReport.bytesMax)
    #expect(try FollowerReport(report.bytes) == report)
  }

  @Test(arguments: 0..<Rounds.count(3)) func uploadRecordsAndPartLists(round: Int) throws {
    var random = SeededGenerator(round: round, 0x0b10)
    let (handle, partBytes) = (UploadHandle.random(), random.extreme(in: 1...1 << 36))
    var record = UploadRecord(handle, of: try random.extremeKey(), partBytes: partBytes, byteCount: 1 << 62)
    record.creationHeaderLines = Array(random.text(byteCount: HTTPHeadLimits.headBytesMax).utf8)
    record.attemptLines = record.creationHeaderLines
    (record.checksum, record.digests) = (random.checksum(), random.text(byteCount: ValueFields.attributeBytesMax))
    record.parts = (0..<PartList.partsMax).map {
      let offsets = $0 * partBytes..<($0 + 1) * partBytes
      return ValuePart(PartName(handle, number: random.next()), offsets: offsets, checksum: random.checksum())
    }
    let list = PartList(handle, record.parts)
    let (recordBytes, listBytes) = (record.encoded, list.encoded)
    #expect(recordBytes.count <= UploadRecord.encodedBytesMax && listBytes.count <= PartList.encodedBytesMax)
    let areEqual = (
      record: try UploadRecord(parsing: recordBytes) == record, list: PartList(parsing: listBytes) == list
    )
    #expect(areEqual.record && areEqual.list)
  }

  @Test(arguments: rounds) func attributesAndLabelsOfValues(round: Int) throws {
    var random = SeededGenerator(round: round, 0xa771)
    let attribute = ValueAttribute(
      valueBytes: random.extreme(in: 0...Int.max), committedAtNanoseconds: random.extreme(in: Int64.min...Int64.max),
      checksum: random.checksum(), blob: BlobID(member: Member(.max), counter: .max), ballot: random.extremeBallot(),
      requestToken: RequestToken(number: random.next()), versionRecord: random.longestVersionRecord())
    #expect(attribute.encoded.count == ValueAttribute.byteCountMax)
    #expect(try ValueAttribute(decoding: attribute.encoded) == attribute)

    let fields = try random.largestFields()
    #expect(fields.encoded.count == ValueFields.attributeBytesMax)
    #expect(ValueFields(decoding: fields.encoded) == fields)
    let label = PartListMetadata(byteCount: 1 << 50, checksum: random.checksum(), contentType: fields.contentType)
    #expect(PartListMetadata(parsing: label.text) == label)

    let valueBytes = random.extreme(in: 4096...CompressedFileHeader.valueBytesMax)
    let header = CompressedFileHeader(valueBytes: valueBytes, framesEnd: valueBytes / 2, checksum: random.checksum())
    #expect(CompressedFileHeader(decoding: header.encoded) == header)
    let mark = ImportMark(
      source: random.text(byteCount: 300), key: try random.extremeKey().bytes,
      storedAtMilliseconds: random.extremeTime())
    #expect(ImportMark(mark.description) == mark)
  }

  @Test(arguments: rounds) func samplesOfDiskGrowth(round: Int) {
    var (random, growth) = (SeededGenerator(round: round, 0x6707), DiskGrowth())
    for day in 0..<200 { _ = growth.addSample(usedBytes: random.extreme(in: 0...1 << 56), at: 1 << 32 + day * 86_400) }
    #expect(growth.text.utf8.count <= DiskGrowth.bytesMax)
    #expect(DiskGrowth(parsing: growth.text) == growth)
  }

  /// Other hosts take a host for down if its status has more bytes than they read.
  @Test(arguments: ["\u{20D0}", "\u{1D165}"]) func prefixesOfCombiningMarksLeaveTheStatusShort(mark: String) throws {
    var settings = SharedSettings()
    let prefixes = (0..<20).map { Array("\($0)\(String(repeating: mark, count: 1020 / mark.utf8.count))".utf8) }
    for prefix in prefixes { settings.set(.publicAccess(PublicAccess([.read])), for: prefix) }
    let usages = prefixes.map { QuotaUsage(PrefixQuota(prefix: $0, bytes: 4096), usedBytes: 4096) }
    for summary in [settings.publicSummary, usages.summary] { #expect(try #require(summary).utf8.count < 2048) }
  }
}
