import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica

/// Finds the parts of uploads of all kinds, and what each is still needed for. Each part names its upload and its key, so that takes
/// a read of its record and of the key's versions. `PartRules` says why the answer is safe to act on.
struct UploadSurvey: Sendable {
  /// What a part is there for.
  enum Use {
    /// Its upload can go on.
    case unfinished
    /// The key's value has it, or that cannot be found out.
    case needed
    /// An old version has it.
    case kept
    /// A reader may still need it: its value was replaced or deleted.
    case retained
    /// No client can use it.
    case none
  }

  /// The parts of one upload.
  struct Group {
    let parts: [(key: Key, listed: ListedValue, use: Use)]
    /// What their value is stored under; nil if they do not say, as S3's parts of earlier releases.
    let key: Key?
    /// Nil if it has no record.
    let upload: PartUpload?
  }

  let values: LargeValues
  /// Whether the parts on this host are meant, or all in the cluster.
  let isOwnOnly: Bool

  /// Goes through the uploads whose keys begin with the prefix. Fails if the parts cannot be listed.
  func forEachGroup(below keyPrefix: [UInt8] = [], _ visit: (Group) async -> Void) async throws(ExchangeError) {
    var (parts, listed) = ([(key: Key, listed: ListedValue)](), ListedParts())
    func flush() async {
      if !parts.isEmpty, let group = await group(of: parts, below: keyPrefix, &listed) { await visit(group) }
      parts = []
    }
    for prefix in [PartName.prefix, S3UploadName.allParts] {
      try await values.singleFiles.forEach(below: prefix, isOwnOnly: isOwnOnly) { value in
        guard let key = try? Key(value.key), !UploadRecord.isStored(under: key) else { return }
        // The parts of an upload follow each other.
        if key.folder != parts.last?.key.folder || parts.count >= PartList.partsMax { await flush() }
        parts.append((key, value))
      }
    }
    await flush()
  }

  private func group(
    of parts: [(key: Key, listed: ListedValue)], below keyPrefix: [UInt8], _ listedParts: inout ListedParts
  ) async -> Group? {
    let key: Key?
    do throws(ExchangeError) { key = try await valueKey(of: parts.map(\.key)) } catch {
      return keyPrefix.isEmpty ? Group(parts: parts.map { ($0.key, $0.listed, .needed) }, key: nil, upload: nil) : nil
    }
    guard (key?.bytes ?? []).starts(with: keyPrefix) else { return nil }
    let first = parts[0].key
    guard let key, let address = UploadAddress(ofPart: first, key) else {
      return Group(
        parts: parts.map { ($0.key, $0.listed, first.isPart ? .needed : .unfinished) }, key: nil, upload: nil)
    }
    var (inquiry, upload) = (PartInquiry(about: address.handle, mayBeListed: !address.isMultipart), PartUpload?.none)
    var isOld: [PartName: Bool] = [:]
    while let question = inquiry.question {
      do throws(ExchangeError) {
        switch question {
        case .record:
          upload = try await PartUpload(at: address, values)
          inquiry.take(.record(upload?.record))
        case .key:
          isOld = try await listedParts.find(parts.compactMap { PartName(key: $0.key.bytes) }, in: key, values)
          inquiry.take(.key(Set(isOld.keys)))
        }
      } catch {
        inquiry.take(.unknown)
      }
    }
    let judged = parts.map { part, listed -> (Key, ListedValue, Use) in
      if upload?.record.isUnfinished == true { return (part, listed, .unfinished) }
      let name = PartName(key: part.bytes)
      if inquiry.needs(name) { return (part, listed, name.flatMap { isOld[$0] } == true ? .kept : .needed) }
      // Clients cannot read a part of S3's, also if it is a list.
      return (part, listed, inquiry.mayHaveReaders && key.namedSlot == nil ? .retained : .none)
    }
    return Group(parts: judged, key: key, upload: upload)
  }

  /// The key that the parts name; nil if the first ones name none, or are damaged. Fails if their owners cannot be asked.
  private func valueKey(of parts: [Key]) async throws(ExchangeError) -> Key? {
    for part in parts.prefix(3) {
      do throws(ExchangeError) {
        if let key = try await values.singleFiles.head(part)?.fields.valueKey { return key }
      } catch {
        guard error.kind == .storeFailed else { throw error }
      }
    }
    return nil
  }
}

extension Key {
  /// Its bytes up to the last slash.
  fileprivate var folder: ArraySlice<UInt8> { bytes[..<(bytes.lastIndex(of: HTTPByte.slash) ?? 0)] }
}

extension UploadAddress {
  /// That of the upload to which a part of a key's value belongs.
  fileprivate init?(ofPart part: Key, _ key: Key) {
    if let name = PartName(key: part.bytes) {
      self.init(name.upload, of: key)
      return
    }
    let path = key.bytes.split(separator: HTTPByte.slash, maxSplits: 1, omittingEmptySubsequences: false)
    guard path.count == 2, let id = part.folder.split(separator: HTTPByte.slash).last else { return nil }
    let name = S3UploadName(
      String(decoding: id, as: UTF8.self), of: Array(path[1]), in: String(decoding: path[0], as: UTF8.self))
    guard let address = name.address, part.bytes.starts(with: address.partPrefix) else { return nil }
    self = address
  }
}
