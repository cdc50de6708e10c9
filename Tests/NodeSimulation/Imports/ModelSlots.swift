import KVCore
import KVFollow
import KVHTTP
import KVLinux

/// The model as another kvnode cluster, which tells digests.
extension ModelSource {
  func slots(_ request: SlotsRequest) -> SlotsResponse {
    let all = Dictionary(grouping: hidesKeys ? [:] : histories.filter { !$1.isEmpty }) { try? Key($0.key.utf8).slot }
    let digests = { (group: Int) in
      Slot.all(inGroup: group).map { slot in
        (all[slot] ?? []).flatMap(\.value).reduce(UInt64(0)) { $0 ^ FNV1a.hash(numbers: [UInt64($1.stamp)]) }
      }
    }
    var answer = SlotsResponse()
    answer.groupDigests = (request.group.map { [$0] } ?? Array(0..<Slot.groupCount)).map {
      FNV1a.hash(numbers: digests($0))
    }
    guard let group = request.group else { return answer }
    answer.slotDigests = digests(group)
    answer.listings = request.slotIndices.map { place in
      (all[Slot(group: group, indexInGroup: place)] ?? []).filter { $0.key.utf8.starts(with: request.prefix) }.map {
        key, history in
        SlotKey(key: Array(key.utf8), versions: history.reversed().enumerated().map { $1.inSlot(isCurrent: $0 == 0) })
      }
    }
    if answer.listings.contains(where: { !$0.isEmpty }) { noteListing() }
    return answer
  }
}

extension ModelSource.Version {
  fileprivate func inSlot(isCurrent: Bool) -> SlotKey.Version {
    let (fingerprint, time) = (listed.fingerprint, listed.fingerprint.storedAtMilliseconds)
    var record = VersionRecord(
      number: VersionID(Ballot(counter: UInt64(time), member: Member(1))), storedAtMilliseconds: time)
    (record.isMarker, record.lock) = (fingerprint.isMarker, lock)
    var value = ListedValue(
      key: listed.key, byteCount: fingerprint.byteCount, checksum: nil,
      modifiedAt: HTTPDate(millisecondsSince1970: time),
      tag: fingerprint.entityTag, versionRecord: listed.id == nil ? nil : record)
    value.millisecond = UInt16(time % 1000)
    let fields = try? ValueFields([ValueFields.s3Name: "etag=any\(tagsText)"])
    return SlotKey.Version(ListedVersion(value, isCurrent: isCurrent), detailsHash: fields?.detailsHash ?? 0)
  }
}
