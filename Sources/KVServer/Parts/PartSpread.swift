import KVCluster
import KVCore
import KVLinux
import KVReplica

/// Chooses the hosts for the parts of one upload, in proportion to their free space. A part is placed by its name, like
/// any key, so hosts are chosen by drawing random names.
struct PartSpread: Sendable {
  private static let drawCount = 64

  /// The free space of each store whose host has responded.
  private let freeBytes: [String: Int]
  private var assignedCounts: [String: Int] = [:]
  private var refusingOwnerSets: Set<[String]> = []

  init(freeBytes: [String: Int]) { self.freeBytes = freeBytes }

  /// Whether values can be spread over several hosts.
  static func isPossible(in cluster: Cluster) -> Bool {
    cluster.topology.layout?.members.count(where: \.storesValues) ?? 0 > 1
  }

  /// Queries the free space of all hosts. Fails if the hosts together lack the space.
  init(for request: ValueRequest, _ hosts: ClusterStatus, _ cluster: Cluster) async throws(ExchangeError) {
    let statuses = await hosts.statuses(cluster)
    self.init(freeBytes: Dictionary(statuses.flatMap(\.stores).map { ($0.name, $0.freeBytes) }) { first, _ in first })
    let room = freeBytes.values.reduce(0, +) / (cluster.topology.layout?.current.copies ?? 1)
    guard let valueBytes = request.valueBytes, valueBytes > room else { return }
    let message = "\(request.subject): no space: it has \(valueBytes) bytes, and all hosts together take \(room)"
    throw .refused(Failure(.diskFull, message))
  }

  /// Returns a name for the next part and its owners, or nil if the owners of all drawn names have refused a part.
  /// `near` is a host to prefer.
  mutating func draw(
    for upload: UploadHandle, near: String?, _ owners: (Slot) -> [String]
  ) -> (name: PartName, owners: [String])? {
    var drawn = (0..<Self.drawCount).map { _ in PartName(upload, number: .random(in: .min ... .max)) }
      .map { (name: $0, owners: owners($0.key.slot)) }.filter { !refusingOwnerSets.contains($0.owners) }
    let nearby = drawn.filter { $0.owners.contains { MemberName.host(of: $0) == near && hasFairFreeSpace($0) } }
    if !nearby.isEmpty { drawn = nearby }
    guard let best = drawn.min(by: { load(of: $0.owners) < load(of: $1.owners) }) else { return nil }
    for host in best.owners { assignedCounts[host, default: 0] += 1 }
    return best
  }

  /// Excludes this set of owners from further draws.
  mutating func recordRefusal(by owners: [String]) { refusingOwnerSets.insert(owners) }

  private func load(of owners: [String]) -> Double {
    owners.reduce(0) { $0 + Double(assignedCounts[$1, default: 0] + 1) / Double(max(freeBytes[$1] ?? 0, 1)) }
  }

  /// Returns whether a host has at least half of the average free space.
  private func hasFairFreeSpace(_ host: String) -> Bool {
    freeBytes[host, default: 0] >= freeBytes.values.reduce(0, +) / max(2 * freeBytes.count, 1)
  }
}

extension PartName {
  /// Finds a new part name whose key falls into `slot`. One name in 65,536 does, so the search takes about 20 ms.
  static func search(at slot: Slot, for upload: UploadHandle) async -> PartName {
    let digits = Array("0123456789abcdef".utf8)
    var number = UInt64.random(in: .min ... .max)
    var bytes = PartName(upload, number: number).key.bytes
    while (try? Key(bytes))?.slot != slot {
      number &+= 1
      // Only the digits that have changed are rewritten.
      for place in 0..<12 {
        let digit = Int(number >> UInt64(4 * place) & 15)
        bytes[bytes.count - 1 - place] = digits[digit]
        if digit != 0 { break }
      }
      if number % 1024 == 0, IOExecutor.isTimeSliceOver { await IOExecutor.pause() }
    }
    return PartName(upload, number: number)
  }
}
