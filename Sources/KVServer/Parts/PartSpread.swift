import KVCluster
import KVCore
import KVLinux
import KVReplica

/// The choice of hosts for the parts of one upload: each gets a share by its free space. A part is placed by its name, like any key,
/// so hosts are chosen by drawing names.
struct PartSpread: Sendable {
  private static let drawCount = 64

  /// Of the hosts that have answered.
  private let freeBytes: [String: Int]
  private var assignedCounts: [String: Int] = [:]
  private var refusers: Set<[String]> = []

  init(freeBytes: [String: Int]) { self.freeBytes = freeBytes }

  /// Whether values can be spread over several hosts.
  static func isPossible(in cluster: Cluster) -> Bool {
    cluster.topology.layout?.members.count(where: \.storesValues) ?? 0 > 1
  }

  /// Asks all hosts. Fails if one would serve a list as if it were the value, or if they lack the room together.
  init(for request: ValueRequest, _ hosts: ClusterStatus, _ cluster: Cluster) async throws(ExchangeError) {
    let statuses = await hosts.statuses(cluster)
    if let old = statuses.first(where: { !$0.level.has(.parts) }) {
      throw .refused(
        Failure(.notImplemented, "\(request.subject): it needs parts, which \(old.node) does not know: upgrade it"))
    }
    self.init(freeBytes: Dictionary(statuses.flatMap(\.stores).map { ($0.name, $0.freeBytes) }) { first, _ in first })
    let room = freeBytes.values.reduce(0, +) / (cluster.topology.layout?.current.copies ?? 1)
    guard let valueBytes = request.valueBytes, valueBytes > room else { return }
    let message = "\(request.subject): no space: it has \(valueBytes) bytes, and all hosts together take \(room)"
    throw .refused(Failure(.diskFull, message))
  }

  /// A name for the next part, and its owners; nil if all that were drawn have refused. `near` is a host to prefer.
  mutating func draw(
    for upload: UploadHandle, near: String?, _ owners: (Slot) -> [String]
  ) -> (name: PartName, owners: [String])? {
    var drawn = (0..<Self.drawCount).map { _ in PartName(upload, number: .random(in: .min ... .max)) }
      .map { (name: $0, owners: owners($0.key.slot)) }.filter { !refusers.contains($0.owners) }
    let nearby = drawn.filter { $0.owners.contains { MemberName.host(of: $0) == near && hasFairRoom($0) } }
    if !nearby.isEmpty { drawn = nearby }
    guard let best = drawn.min(by: { load(of: $0.owners) < load(of: $1.owners) }) else { return nil }
    for host in best.owners { assignedCounts[host, default: 0] += 1 }
    return best
  }

  /// Has no further part go to these owners.
  mutating func refused(by owners: [String]) { refusers.insert(owners) }

  private func load(of owners: [String]) -> Double {
    owners.reduce(0) { $0 + Double(assignedCounts[$1, default: 0] + 1) / Double(max(freeBytes[$1] ?? 0, 1)) }
  }

  /// Whether a host has at least half as much room as the average.
  private func hasFairRoom(_ host: String) -> Bool {
    freeBytes[host, default: 0] >= freeBytes.values.reduce(0, +) / max(2 * freeBytes.count, 1)
  }
}

extension PartName {
  /// A new name whose key has that slot. One in 65,536 has, which takes some 20 ms to find.
  static func search(at slot: Slot, for upload: UploadHandle) async -> PartName {
    let digits = Array("0123456789abcdef".utf8)
    var number = UInt64.random(in: .min ... .max)
    var bytes = PartName(upload, number: number).key.bytes
    while (try? Key(bytes))?.slot != slot {
      number &+= 1
      // Only the digits that have changed are written anew.
      for place in 0..<12 {
        let digit = Int(number >> UInt64(4 * place) & 15)
        bytes[bytes.count - 1 - place] = digits[digit]
        if digit != 0 { break }
      }
      if number % 1024 == 0, IOExecutor.turnIsOver { await IOExecutor.pause() }
    }
    return PartName(upload, number: number)
  }
}
