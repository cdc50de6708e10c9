import KVCluster
import KVCore
import KVLinux
import KVReplica
import Logging

/// Removes the parts on this host that no value needs any more, `PartRetention=` after it has found that out. Each part names its upload
/// and its key, so a sweep takes two reads for each upload that has parts here. `PartRules` says why that is safe.
struct PartSweeper: Worker {
  let values: WholeValues
  let logger: Logger
  private var unneeded = UnneededParts()

  init(values: WholeValues, logger: Logger) { (self.values, self.logger) = (values, logger) }

  var pace: Duration { min(max(retention / 24, .seconds(1)), .seconds(600)) }

  private var retention: Duration { values.current.value.configuration.cluster.partRetention }

  mutating func step() async {
    unneeded.beginSweep()
    // The parts of an upload follow each other.
    var parts: [PartName] = []
    await values.files.forEachOwn(below: PartName.prefix) { value in
      guard let part = PartName(key: value.key) else { return }
      if part.upload != parts.last?.upload || parts.count >= PartList.partsMax {
        await sweep(parts)
        parts = []
      }
      parts.append(part)
    }
    await sweep(parts)
  }

  private mutating func sweep(_ parts: [PartName]) async {
    guard let upload = parts.first?.upload, let key = await key(of: parts) else { return }
    var inquiry = PartInquiry(about: upload)
    while let question = inquiry.question { inquiry.take((try? await ask(question, upload, key)) ?? .unknown) }
    var removedCount = 0
    for part in parts where !inquiry.needs(part) && unneeded.isDue(part, at: .now, after: retention) {
      if (try? await values.files.delete(part.key)) == true { removedCount += 1 }
    }
    guard removedCount > 0 else { return }
    logger.info("removed \(Counted(removedCount, "part")) that no value needs", metadata: ["key": "\(key)"])
  }

  /// The key that the parts name; nil if none of the first can be read.
  private func key(of parts: [PartName]) async -> Key? {
    for part in parts.prefix(3) {
      if let key = try? await values.files.head(part.key)?.fields.valueKey { return key }
    }
    return nil
  }

  private func ask(
    _ question: PartInquiry.Question, _ upload: UploadHandle, _ key: Key
  ) async throws(ExchangeError) -> PartInquiry.Reply {
    switch question {
    case .record:
      let recordKey = UploadRecord.key(of: upload, at: key.slot)
      return .record(try await PartUpload(recordedAt: recordKey, nil, values.files, values.hosts)?.record)
    case .key:
      if let list = try await values.partList(of: key)?.list { return .key(list) }
      return .key(try await unlabelledList(of: key))
    }
  }

  /// The list that a key holds as if it were a client's value. An earlier release makes that of a list whose file was copied
  /// without attributes. The parts are then all that is left of the value.
  private func unlabelledList(of key: Key) async throws(ExchangeError) -> PartList? {
    guard let head = try await values.files.head(key, consistency: .majority),
      (1...PartList.writtenBytesMax).contains(head.byteCount)
    else { return nil }
    var get = ValueRequest(.get, key)
    (get.consistency, get.options.isInternal) = (.majority, true)
    guard let answer = try await values.files.answerIfPresent(get) else { return nil }
    return try await values.files.bytes(of: answer, to: get, max: PartList.writtenBytesMax)
      .flatMap(PartList.init(parsing:))
  }
}

extension ValueService {
  /// Goes through the values on this host whose keys begin so, as far as they can be listed now.
  func forEachOwn(below prefix: [UInt8], _ visit: (ListedValue) async -> Void) async {
    var request = ListRequest(prefix: prefix)
    request.isOwnOnly = true
    while let page = try? await list(request, current.value) {
      for case .value(let value) in page.entries { await visit(value) }
      guard let next = page.next else { return }
      request.from = next
    }
  }
}
