import KVHTTP
import TestSupport
import Testing

@testable import KVCore

private func number(_ counter: UInt64, _ member: UInt16 = 1) -> VersionID {
  VersionID(Ballot(counter: counter, member: Member(member)))
}

extension SeededGenerator {
  fileprivate mutating func number() -> VersionID {
    KVCoreTests.number(UInt64(size(through: 1 << 61)), [0, 1, 256, .max].randomElement(using: &self) ?? 0)
  }

  fileprivate mutating func time() -> Int64 { Int64(size(through: Int(HTTPDate.millisecondsMax))) }

  fileprivate mutating func lock() -> VersionLock {
    let retention = VersionLock.Retention(once(in: 2) ? .governance : .compliance, untilMilliseconds: time())
    return VersionLock(once(in: 3) ? nil : retention, hasLegalHold: once(in: 2))
  }

  fileprivate mutating func record() -> VersionRecord {
    var record = VersionRecord(number: number(), storedAtMilliseconds: time())
    (record.isNull, record.isMarker, record.isCreation, record.lock) = (once(in: 2), once(in: 2), once(in: 2), lock())
    if once(in: 2) { record.nullNumber = number() }
    if once(in: 2) { record.writer = VersionWriter(hash: next()) }
    if once(in: 2) { record.replacedAtMilliseconds = time() }
    return record
  }

  /// Of few different bytes, so that one key often begins another.
  fileprivate mutating func key() throws -> Key {
    try Key((0...size(through: 4)).map { _ in [0, 1, 2, 0x2F, 0x66, 0xFF].randomElement(using: &self) ?? 0 })
  }
}

@Suite struct OldVersionKeyTests {
  @Test func isNamedAsDocumented() throws {
    let old = try Key(text: "docs/a").oldVersion(number(1_700_000_000_123_456, 258))
    #expect(old?.bytes == Array("\0kvnode/old/docs/a\0fff9f5dbe7dfddbffefd".utf8))
    #expect(Key.versionedBytesMax == 991)
  }

  @Test(arguments: ["", "null", "FFF9F5DBE7DFDDBFFEFD", "fff9f5dbe7dfddbffef", "fff9f5dbe7dfddbffefg"])
  func anIDHasOneSpelling(text: String) { #expect(VersionID(text.utf8) == nil) }

  @Test func sortsByKeyAndThenNewestFirst() throws {
    for round in 0..<2000 {
      var random = SeededGenerator(round: round, 0x01D)
      let (one, other) = (
        (key: try random.key(), number: random.number()), (key: try random.key(), number: random.number())
      )
      let (oldOne, oldOther) = (
        try #require(one.key.oldVersion(one.number)), try #require(other.key.oldVersion(other.number))
      )
      let (place, otherPlace) = (
        VersionCursor(one.key.bytes, after: one.number), VersionCursor(other.key.bytes, after: other.number)
      )
      #expect(oldOne.bytes.lexicographicallyPrecedes(oldOther.bytes) == (place < otherPlace))
      #expect(oldOne.clientKeyAndVersion?.key == one.key && oldOne.clientKeyAndVersion?.number == one.number)
      #expect(oldOne.slot == one.key.slot)
      #expect(
        oldOne.bytes.starts(with: Key.oldVersionsPrefix(below: other.key.bytes))
          == one.key.bytes.starts(with: other.key.bytes))
      #expect(VersionCursor(token: Array(place.token.utf8)) == place)
      let cut = Array(oldOne.bytes.dropLast(random.size(through: VersionID.digitCount)))
      #expect((otherPlace <= VersionCursor(oldVersionsName: cut)) == oldOther.bytes.lexicographicallyPrecedes(cut))
      // A page that ends before a version has all that comes before it.
      #expect((otherPlace <= VersionCursor(oldVersionsName: oldOne.bytes)) == (otherPlace < place))
    }
  }

  @Test func aDelimiterIsNotFoundInTheID() throws {
    var request = ListRequest(prefix: Key.oldVersionsPrefix)
    request.delimiter = Array("f".utf8)
    let group = { (key: String) in try Key(text: key).oldVersion(number(1)).flatMap { request.group(of: $0.bytes) } }
    #expect(try group("a") == nil)
    #expect(try group("afb") == Key.oldVersionsPrefix + "af".utf8)
  }
}

@Suite struct VersionCodingTests {
  @Test func aRecordHasTheDocumentedBytes() {
    var record = VersionRecord(number: number(5, 2), storedAtMilliseconds: 258)
    (record.isCreation, record.writer) = (true, VersionWriter(tokenName: "a"))
    record.lock = VersionLock(.init(.compliance, untilMilliseconds: 3), hasLegalHold: true)
    #expect(
      record.digits
        == ["14", "00000000000000050002", "0000000000000102", "af63dc4c8601ec8c", "06", "0000000000000003"].joined())
  }

  @Test func recordsSurviveAttributesListingsAndHeads() throws {
    for round in 0..<500 {
      var random = SeededGenerator(round: round, 0x3EC)
      let record = random.record()
      let attribute = ValueAttribute(
        valueBytes: 1, committedAtNanoseconds: 2, checksum: ValueChecksum(high: 3, low: 4),
        blob: BlobID(member: Member(5), counter: 6), ballot: .none,
        requestToken: random.once(in: 2) ? RequestToken(number: 7) : nil, versionRecord: record)
      #expect(attribute.encoded.count <= ValueAttribute.byteCountMax)
      #expect(try ValueAttribute(decoding: attribute.encoded) == attribute)
      #expect((try? ValueAttribute(decoding: attribute.encoded.dropLast(1 + random.size(through: 100)))) == nil)
      var (listed, fields) = (ListedValue(marker: record, named: [0x61]), HTTPFields())
      listed.isUndecided = random.once(in: 2)
      let page = ListPage(entries: [.value(listed)], next: nil)
      #expect(try ListPage(parsing: page.lines) == page)
      record.append(to: &fields)
      #expect(VersionRecord(fields) == record)
      var spoiled = record.encoded
      random.spoil(&spoiled)
      #expect(VersionRecord(decoding: spoiled)?.encoded ?? spoiled == spoiled)
    }
  }

  @Test func changesReadBack() throws {
    for round in 0..<200 {
      var (random, terms) = (SeededGenerator(round: round, 0xC4A), VersioningOptions())
      let (named, bypasses) = (random.record().nullNumber, random.once(in: 2))
      (terms.writer, terms.lock, terms.expectedVersion) = (random.record().writer, random.lock(), named)
      (terms.updatesMetadataOnly, terms.addsMarkerIfAbsent) = (random.once(in: 2), random.once(in: 2))
      let places: [VersionRemoval.Place] = [
        .old(replacedAtMilliseconds: random.record().replacedAtMilliseconds),
        .current(predecessor: random.record().nullNumber),
      ]
      let locks: [VersionLock.Change] = [.retention(random.lock().retention), .legalHold(random.once(in: 2))]
      let changes: [VersionChange] =
        [.write(terms)] + places.map { .remove(VersionRemoval(named, $0, bypassesGovernance: bypasses)) }
        + locks.map { .lock(named, $0, bypassesGovernance: bypasses) }
      for change in changes {
        var writer = ByteWriter()
        change.write(to: &writer)
        var reader = ByteReader(writer.bytes)
        #expect(try VersionChange(reading: &reader) == change)
        try reader.end()
      }
      var fields = HTTPFields()
      terms.append(to: &fields)
      #expect(try VersioningOptions(fields, isRelayed: true) == terms)
      // No client names its own writer.
      #expect(try VersioningOptions(fields, isRelayed: false) == VersioningOptions())
    }
  }
}

@Suite struct VersionLockTests {
  @Test func noSeriesOfChangesFreesAVersionUnderComplianceEarly() {
    for round in 0..<300 {
      var random = SeededGenerator(round: round, 0x10C)
      let until = random.time() + 1000
      var lock = VersionLock(.init(.compliance, untilMilliseconds: until))
      let end = lock.retention?.untilMilliseconds ?? 0
      for _ in 0..<10 {
        let now = random.once(in: 4) ? nil : HTTPDate(millisecondsSince1970: .random(in: 0..<end, using: &random))
        let change: VersionLock.Change = random.once(in: 3) ? .legalHold(false) : .retention(random.lock().retention)
        lock = lock.changed(by: change, at: now, bypassesGovernance: true) ?? lock
        #expect(lock.forbidsRemoval(at: now, bypassesGovernance: true))
      }
    }
  }

  @Test func governanceYieldsToTheBypassAndToTimeAndAHoldToNeither() {
    var lock = VersionLock(.init(.governance, untilMilliseconds: 2000))
    let (before, then) = (HTTPDate(secondsSince1970: 1), HTTPDate(secondsSince1970: 2))
    #expect(lock.forbidsRemoval(at: before, bypassesGovernance: false))
    #expect(lock.changed(by: .retention(nil), at: before, bypassesGovernance: false) == nil)
    #expect(!lock.forbidsRemoval(at: before, bypassesGovernance: true))
    #expect(!lock.forbidsRemoval(at: then, bypassesGovernance: false))
    lock.hasLegalHold = true
    #expect(lock.forbidsRemoval(at: then, bypassesGovernance: true))
  }
}

@Suite struct VersionPolicyTests {
  private func policy(_ effects: PrefixRule.Effect...) -> VersionPolicy {
    VersionPolicy(of: Array("b/k".utf8), effects.map { PrefixRule(prefix: Array("b/".utf8), $0) })
  }

  private func write(_ counter: UInt64, after previous: VersionRecord?, _ policy: VersionPolicy, isMarker: Bool = false)
    throws -> VersionRecord
  {
    try #require(
      policy.record(number(counter), after: previous, isMarker: isMarker, atMilliseconds: 100, VersioningOptions()))
  }

  @Test func s3ShowsOneNullVersionAtMost() throws {
    let (kept, enabled) = (policy(.keep(seconds: 1)), policy(.versioning(BucketVersioning(isEnabled: true))))
    let first = try write(1, after: nil, kept)
    let marker = try write(2, after: first, kept, isMarker: true)
    let second = try write(3, after: marker, kept)
    let named = try write(4, after: second, enabled)
    let last = try write(5, after: named, policy(.versioning(BucketVersioning(isEnabled: false))))
    let all = [first, marker, second, named, last]
    #expect(all.prefix(2).map { $0.isShownToS3(current: marker) } == [false, false])
    #expect(all.prefix(4).map { $0.isShownToS3(current: named) } == [false, false, true, true])
    #expect(all.map { $0.isShownToS3(current: last) } == [false, false, false, true, true])
    #expect(all.map(\.storedAtMilliseconds) == [100, 101, 102, 103, 104])
  }

  @Test func whatS3HasNamedIsKeptByAHostWithoutTheRule() throws {
    #expect(
      policy().keepsWhenReplaced(try write(1, after: nil, policy(.versioning(BucketVersioning(isEnabled: true))))))
    #expect(!policy().keepsWhenReplaced(try write(1, after: nil, policy(.keep(seconds: 1)))))
  }

  @Test func valuesGetTheDefaultRetentionAndMarkersDoNot() throws {
    let locked = policy(
      .versioning(.init(isEnabled: true, hasLocks: true, defaultRetention: .init(.compliance, days: 2))))
    #expect(try write(1, after: nil, locked).lock.retention == .init(.compliance, untilMilliseconds: 172_800_100))
    #expect(try write(1, after: nil, locked, isMarker: true).lock.isEmpty)
    let ahead = VersionRecord(number: number(1), storedAtMilliseconds: 1_000_000_000)
    #expect(try write(2, after: ahead, locked).lock.retention == .init(.compliance, untilMilliseconds: 172_800_100))
  }

  @Test func rulesAboutVersionsReadBack() throws {
    var (settings, expiry, writer) = (SharedSettings(), Expiry(nil), ByteWriter())
    (expiry.oldVersionSeconds, expiry.newerVersionCount, expiry.removesLoneMarkers) = (86_400, 3, false)
    let versioning = BucketVersioning(
      isEnabled: true, hasLocks: true, defaultRetention: .init(.governance, days: 365, isInYears: true))
    for effect: PrefixRule.Effect in [.keep(seconds: 7), .expiry(expiry), .versioning(versioning)] {
      settings.set(effect, for: Array("b/".utf8))
    }
    settings.write(to: &writer)
    var reader = ByteReader(writer.bytes)
    #expect(try SharedSettings(reading: &reader) == settings)
    let isFound = settings.remove(PrefixRule.Kind.removable, of: Array("b/".utf8))
    #expect(isFound && settings.rules.map(\.kind) == [.versioning])
  }
}
