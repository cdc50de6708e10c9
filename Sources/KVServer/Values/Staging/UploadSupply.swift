import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore

/// Sends an upload whose bytes are here to owners of its key that have not been offered it, before a round is about it. The
/// owners may have changed while the client sent the value, and one that has to fetch a large value keeps its round waiting.
struct UploadSupply {
  private let values: ReplicatedValues
  private let request: ValueRequest
  private let descriptor: ValueVersion
  /// Owners that were offered the bytes, whether they have taken them or not.
  private var offered: Set<Peer>
  private var copies: [UploadCopies] = []

  /// `push` has offered the bytes to the owners that the key had when they came.
  init(
    _ values: ReplicatedValues, _ request: ValueRequest, _ descriptor: ValueVersion, after push: UploadFanout?
  ) {
    (self.values, self.descriptor, offered) = (values, descriptor, Set(push?.owners ?? []))
    // The value is here whole, whatever it was made of.
    self.request = request.streaming(descriptor.valueBytes)
  }

  /// Returns once a round by this layout need not wait for the bytes, or no further owner takes them. Another node that has
  /// relayed the request hears now and then that this goes on.
  mutating func run(_ cluster: Cluster, telling body: borrowing RequestBody) async {
    guard let layout = cluster.topology.layout, let own = cluster.topology.ownMember else { return }
    let view = layout.view(of: request.key.slot)
    let peers = view.voters.filter { $0 != own }.map { (member: $0, peer: cluster.topology.peer(of: $0)) }
    let isEnough: @Sendable (Set<Peer>) -> Bool = { having in
      let others = peers.filter { $0.peer.map(having.contains) ?? false }.map(\.member)
      return view.isQuorum(others + [own])
    }
    let missing = peers.compactMap(\.peer).filter { !offered.contains($0) }
    guard !missing.isEmpty, !isEnough(offered) else { return }
    let push = values.push(as: descriptor.upload, to: missing, countMin: missing.count, cluster)
    let before = offered
    let copies = UploadCopies(push, request, isEnough: { isEnough($0.union(before)) }) {
      [values, request, descriptor] in
      await values.own.send(descriptor, request, to: $0, by: push)
    }
    offered.formUnion(missing)
    self.copies.append(copies)
    var progress = ProgressNotes(every: cluster.limits.idleTimeout / 3)
    // A client that has left does not keep the value from being stored, as after any other PUT.
    try? await copies.wait { () async throws(ExchangeError) in
      if request.relayed != nil { try await progress.tell(body) }
    }
  }

  /// Has the owners that were sent the bytes here throw them away: no round wants them any more.
  func takeBack() { for copies in copies { copies.takeBack() } }
}

extension LocalValues {
  /// Sends an upload that waits here to another owner.
  fileprivate func send(
    _ descriptor: ValueVersion, _ request: ValueRequest, to peer: Peer, by push: UploadFanout
  ) async -> Bool {
    guard let file = try? await store.openUpload(descriptor.upload, of: request.key) else { return false }
    return await store.using(file) { value in
      await push.store(request, at: peer) { connection throws(ExchangeError) in
        try await send(value, 0..<descriptor.valueBytes, to: connection.stream)
      }
    }
  }
}
