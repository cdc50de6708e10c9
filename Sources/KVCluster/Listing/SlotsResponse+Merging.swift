import KVCore

extension SlotsResponse {
  /// Merges the responses of individual disks, which must include a majority of each slot's owners, into the cluster's
  /// response.
  ///
  /// Every acknowledged write has changed such a majority, and therefore the group's digest. If a majority has the same
  /// digest for a slot, the listing of any one of them is used. Otherwise the result has only the names of the keys,
  /// collected from all owners.
  package init(merging parts: [Member: SlotsResponse], to request: SlotsRequest, _ layout: Layout) {
    self.init()
    let ordered = parts.sorted { $0.key.number < $1.key.number }
    groupDigests = (0..<(request.group == nil ? Slot.groupCount : 1)).map { index in
      FNV1a.hash(numbers: [layout.version] + ordered.flatMap { [UInt64($0.key.number), $0.value.groupDigests[index]] })
    }
    guard let group = request.group else { return }
    let views = Slot.all(inGroup: group).map(layout.view)
    slotDigests = views.enumerated().map { place, view in
      let reported = view.owners.compactMap { parts[$0]?.slotDigests[place] }
      return reported.first { digest in reported.count { $0 == digest } >= view.quorumCount }
    }
    listings = request.slotIndices.enumerated().map { index, place in
      let reported = views[place].owners.compactMap { parts[$0] }
      if let digest = slotDigests[place], let part = reported.first(where: { $0.slotDigests[place] == digest }) {
        return part.listings[index]
      }
      let keys = Set(reported.flatMap { $0.listings[index].map(\.key) }).sorted { $0.lexicographicallyPrecedes($1) }
      return keys.map { SlotKey(key: $0, versions: nil) }
    }
  }
}
