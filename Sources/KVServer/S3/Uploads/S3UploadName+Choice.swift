import KVCluster
import KVCore
import KVHTTP
import KVLinux

extension S3UploadName {
  /// The number of IDs to try. With 50 hosts, one ID in 140 puts two of the record's three copies on the object's
  /// hosts.
  private static let candidatesMax = 2048

  /// Chooses the name of a new upload. Its ID starts with the time, which orders the uploads of an object.
  ///
  /// The record is placed by the hash of its key. The random rest of the ID is therefore chosen so that the object's
  /// hosts also hold all or most copies of the record, and the upload needs no other host.
  static func choose(
    begunAtMilliseconds milliseconds: Int64, of objectKey: [UInt8], in bucket: String, _ layout: Layout?
  ) async -> S3UploadName {
    func candidate(_ number: Int64) -> S3UploadName {
      S3UploadName(
        Hexadecimal.digits(BigEndian.bytes(milliseconds) + BigEndian.bytes(number)), of: objectKey, in: bucket)
    }
    let first = Int64.random(in: 0..<Int64.max - Int64(Self.candidatesMax))
    var best = candidate(first)
    guard let layout else { return best }
    let near = layout.members(onHostsOf: best.object.slot)
    var fewestElsewhere = Int.max
    for number in (first...).prefix(Self.candidatesMax) {
      let upload = candidate(number)
      guard fewestElsewhere > 0, let record = try? Key(upload.name) else { break }
      let elsewhere = layout.view(of: record.slot).voters.count { !near.contains($0) }
      if elsewhere < fewestElsewhere { (best, fewestElsewhere) = (upload, elsewhere) }
      if IOExecutor.isTimeSliceOver { await IOExecutor.pause() }
    }
    return best
  }
}

extension Layout {
  fileprivate func members(onHostsOf slot: Slot) -> Set<Member> {
    let (view, members) = (view(of: slot), members)
    let hosts = members.filter { view.hasVoter($0.member) }.map(\.host)
    return Set(members.filter { hosts.contains($0.host) }.map(\.member))
  }
}
