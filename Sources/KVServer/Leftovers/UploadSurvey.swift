import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica

/// Finds the parts of uploads of all kinds, and determines whether each is still needed. Each part names its upload and
/// its key, so this requires reading the upload's record and the key's versions. `PartRules` explains why it is safe to
/// act on the result.
struct UploadSurvey: Sendable {
  /// The purpose that a part still serves.
  enum Use {
    /// The part's upload can still be continued.
    case unfinished
    /// The key's current value lists the part, or its use cannot be determined.
    case needed
    /// An old version lists the part.
    case kept
    /// The part's value was replaced or deleted, but a reader may still need the part.
    case retained
    /// No client can use the part.
    case none
  }

  /// The parts of one upload.
  struct Group {
    let parts: [(key: Key, listed: ListedValue, use: Use)]
    /// The key of the value that the parts belong to. Nil if the parts do not name it, as with S3 parts from earlier
    /// releases.
    let key: Key?
    /// Nil if the upload has no record.
    let upload: PartUpload?
  }

  let values: LargeValues
  /// Whether to survey only the parts on this host, rather than all parts in the cluster.
  let isLocalOnly: Bool

  /// Calls `visit` for each upload whose key begins with the prefix. Throws if the parts cannot be listed.
  func forEachGroup(below keyPrefix: [UInt8] = [], _ visit: (Group) async -> Void) async throws(ExchangeError) {
    var (parts, listed) = ([(key: Key, listed: ListedValue)](), ListedParts())
    func flush() async {
      if !parts.isEmpty, let group = await group(of: parts, below: keyPrefix, &listed) { await visit(group) }
      parts = []
    }
    for prefix in [PartName.prefix, S3UploadName.allPartsPrefix] {
      try await values.singleFiles.forEach(below: prefix, isOwnOnly: isLocalOnly) { value in
        guard let key = try? Key(value.key), !UploadRecord.isStored(under: key) else { return }
        // The parts of an upload are adjacent in the listing.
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
    while let request = inquiry.nextRead {
      do throws(ExchangeError) {
        switch request {
        case .record:
          upload = try await PartUpload(at: address, values)
          inquiry.record(.record(upload?.record))
        case .key:
          isOld = try await listedParts.find(parts.compactMap { PartName(key: $0.key.bytes) }, in: key, values)
          inquiry.record(.key(Set(isOld.keys)))
        }
      } catch {
        inquiry.record(.unknown)
      }
    }
    let judged = parts.map { part, listed -> (Key, ListedValue, Use) in
      if upload?.record.isUnfinished == true { return (part, listed, .unfinished) }
      let name = PartName(key: part.bytes)
      if inquiry.needs(name) { return (part, listed, name.flatMap { isOld[$0] } == true ? .kept : .needed) }
      // Clients cannot read an S3 part, even if it is itself a part list.
      return (part, listed, inquiry.mayHaveReaders && key.explicitSlot == nil ? .retained : .none)
    }
    return Group(parts: judged, key: key, upload: upload)
  }

  /// Returns the key that the parts name, or nil if the first few name none or are damaged. Throws if their owners
  /// cannot be reached.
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
  /// The key's bytes before the last slash.
  fileprivate var folder: ArraySlice<UInt8> { bytes[..<(bytes.lastIndex(of: HTTPByte.slash) ?? 0)] }
}

extension UploadAddress {
  /// Creates the address of the upload that wrote `part`, a part of the value of `key`.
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
