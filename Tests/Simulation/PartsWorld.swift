import KVCluster
import KVCore
import SimulationSupport

/// One key whose values are stored in parts: uploads that end in every way, readers, expiry, and two hosts that sweep.
///
/// The key, the records and the parts are registers, each read or changed at one moment between request and answer, as the other worlds
/// show of them. Answers get lost, and a commit may take effect long after its writer has gone.
final class PartsWorld {
  /// In ticks. A commit takes effect within the retention, as docs/internals/replication.md assumes.
  private static let retention = 100.0
  private static let expiry = 60.0
  private static let faultsUntil = 400.0
  private static let end = 1500.0

  private(set) var counts = Counts()
  private let rules: PartRules
  private var random: Randomness
  private var agenda = Agenda()
  private var now = 0.0
  private var verdict: String?
  private let key: Key
  private var list: PartList?
  /// With the time of their last change.
  private var records: [UploadHandle: (record: UploadRecord, changed: Double)] = [:]
  /// In the order of their arrival, so that a seed repeats a schedule.
  private var parts: [PartName] = []
  private var uploads: [UploadHandle] = []
  private var unneeded: [UnneededParts]
  /// How many sweeps each host has to begin until it has seen a list that came after its record had gone. Until then its readers have
  /// only the rest of the time.
  private var sweepsUntilSeen = [0, 0]

  init(seed: UInt64, rules: PartRules) {
    guard let key = try? Key([97]) else { preconditionFailure("one byte is a key") }
    (self.key, self.rules, random) = (key, rules, Randomness(seed: seed))
    unneeded = [UnneededParts(rules: rules), UnneededParts(rules: rules)]
  }

  /// Whether the world went well; nil, or what went wrong.
  func run() -> String? {
    for _ in 0..<random.pick([2, 4, 8]) { after(random.ticks(0...Self.faultsUntil)) { self.beginUpload() } }
    for _ in 0..<random.below(3) { after(random.ticks(0...Self.faultsUntil)) { self.list = nil } }
    for _ in 0..<random.below(4) { after(random.ticks(0...Self.faultsUntil)) { self.cancelSome() } }
    for _ in 0..<8 { after(random.ticks(0...Self.faultsUntil)) { self.read() } }
    for host in unneeded.indices { sweep(at: host) }
    expire()
    while verdict == nil, let (time, event) = agenda.next(), time < Self.end, case .any(let body) = event {
      now = time
      body()
      if let list, !has(list) { verdict = "a part of the value in force is gone" }
    }
    agenda = Agenda()
    return verdict ?? (parts.count == list?.parts.count ?? 0 ? nil : "a part that no value needs is left at the end")
  }

  private func has(_ list: PartList) -> Bool { list.parts.allSatisfy { parts.contains($0.name) } }

  private func after(_ delay: Double, _ body: @escaping () -> Void) { agenda.add(.any(body), at: now + delay) }

  private func fails(_ probability: Double) -> Bool { now < Self.faultsUntil && random.chance(probability) }

  /// Something that takes a round trip, and now and then very long.
  private func soon(_ body: @escaping () -> Void) { after(random.ticks(fails(0.1) ? 0...90 : 0...3), body) }

  // MARK: Uploads

  private func beginUpload() {
    let digits = Array(String(repeating: "\(uploads.count)", count: 24).utf8)
    guard let handle = UploadHandle(digits[...]) else { preconditionFailure("there are fewer than ten uploads") }
    let record = UploadRecord(handle, of: key, partBytes: 1, byteCount: nil)
    uploads.append(handle)
    records[handle] = (record, now)
    counts[.operations] += 1
    addPart(to: record, left: random.pick([1, 2, 6]))
  }

  /// Goes on only if the record is still the one that the writer knows.
  private func swap(_ known: UploadRecord, for next: UploadRecord, then: @escaping () -> Void) {
    soon { [self] in
      guard records[known.handle]?.record == known else { return }
      records[known.handle] = (next, now)
      if fails(0.05) { counts[.kills] += 1 } else { soon(then) }
    }
  }

  private func addPart(to record: UploadRecord, left: Int) {
    guard left > 0 else { return commit(record) }
    soon { [self] in
      let name = PartName(record.handle, number: random.next())
      parts.append(name)
      // The answer is lost, and the bytes go elsewhere once more.
      if fails(0.15) { return addPart(to: record, left: left) }
      var next = record
      next.add(ValuePart(name, offsets: record.offset..<record.offset + 1, checksum: ValueChecksum(high: 0, low: 0)))
      swap(record, for: next) { [self] in addPart(to: next, left: left - 1) }
    }
  }

  private func commit(_ record: UploadRecord) {
    var listing = record
    listing.phase = .listing
    soon { [self] in
      guard records[record.handle]?.record == record else { return }
      records[record.handle] = (listing, now)
      let isHeard = !fails(0.3)
      after(random.ticks(isHeard ? 0...3 : 0...Self.retention - 1)) { [self] in
        if !fails(0.1) {
          list = PartList(record.handle, record.parts)
          sweepsUntilSeen = records[record.handle] == nil ? [2, 2] : [0, 0]
          counts[.writes] += 1
        }
        if isHeard { soon { [self] in end(listing) } }
      }
    }
  }

  /// Ends the upload if its record is still that one. The record of a cancelled one goes after the parts.
  private func end(_ record: UploadRecord) {
    guard records[record.handle]?.record == record else { return }
    guard !record.mayHaveReferencedParts(rules: rules) else { return records[record.handle] = nil }
    records[record.handle] = (record.cancelled, now)
    if fails(0.3) { return counts[.kills] += 1 }
    let found = parts.filter { $0.upload == record.handle }
    soon { [self] in
      parts.removeAll(where: found.contains)
      soon { [self] in records[record.handle] = nil }
    }
  }

  private func cancelSome() {
    guard let record = uploads.last.flatMap({ records[$0]?.record }) else { return }
    soon { [self] in end(record) }
  }

  private func expire() {
    for case let (record, changed)? in uploads.map({ records[$0] }) where now - changed > Self.expiry {
      soon { [self] in end(record) }
    }
    after(20) { [self] in expire() }
  }

  // MARK: Readers and sweepers

  private func read() {
    guard let list, sweepsUntilSeen.allSatisfy({ $0 <= 0 }) else { return }
    counts[.gets] += 1
    after(random.ticks(Self.retention / 2...Self.retention - 1)) { [self] in
      if !has(list) { verdict = "a reader has lost a part before its time was over" }
    }
  }

  private func sweep(at host: Int) {
    if fails(0.02) { unneeded[host] = UnneededParts(rules: rules) }
    unneeded[host].beginSweep()
    sweepsUntilSeen[host] -= 1
    let found = uploads.map { upload in parts.filter { $0.upload == upload } }.filter { !$0.isEmpty }
    sweep(found[...], at: host)
  }

  private func sweep(_ groups: ArraySlice<[PartName]>, at host: Int) {
    guard let group = groups.first else { return after(random.ticks(2...60)) { [self] in sweep(at: host) } }
    inquire(PartInquiry(about: group[0].upload, rules: rules), about: group[0].upload) { [self] inquiry in
      let instant = Instant(nanoseconds: Int64(now * 1e9))
      for part in group where !inquiry.needs(part) {
        guard !inquiry.mayHaveReaders || unneeded[host].isDue(part, at: instant, after: .seconds(Self.retention)) else {
          continue
        }
        counts[.purges] += 1
        soon { [self] in parts.removeAll { $0 == part } }
      }
      sweep(groups.dropFirst(), at: host)
    }
  }

  private func inquire(_ inquiry: PartInquiry, about upload: UploadHandle, then: @escaping (PartInquiry) -> Void) {
    guard let question = inquiry.nextRead else { return then(inquiry) }
    soon { [self] in
      var inquiry = inquiry
      let names = Set(list?.parts.map(\.name) ?? [])
      let reply: PartInquiry.Reply = question == .record ? .record(records[upload]?.record) : .key(names)
      inquiry.record(fails(0.2) ? .unknown : reply)
      soon { [self] in inquire(inquiry, about: upload, then: then) }
    }
  }
}
