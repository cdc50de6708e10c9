import KVCluster
import KVCore
import KVHTTP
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
      guard let text = try? await values.files.head(part.key)?.fields.others[PartName.keyField],
        let bytes = try? PercentCoding.decode(Array(text.utf8).span)
      else { continue }
      return try? Key(bytes)
    }
    return nil
  }

  private func ask(
    _ question: PartInquiry.Question, _ upload: UploadHandle, _ key: Key
  ) async throws(ExchangeError) -> PartInquiry.Reply {
    switch question {
    case .record:
      let recordKey = UploadRecord.key(of: upload, at: key.slot)
      return .record(try await PartUpload(recordedAt: recordKey, values.files, values.hosts)?.record)
    case .key: return .key(try await values.partList(of: key)?.list)
    }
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
