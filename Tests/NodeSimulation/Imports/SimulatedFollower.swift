import KVCore
import KVFollow
import KVLinux
import Synchronization

/// The passes of a second site's follower over one prefix, with the code of kvctl's.
struct SimulatedFollower: Sendable {
  /// One prefix is in a bucket without versions, the other in that with them.
  static let listings = [
    SourceListRequest(bucket: "second", prefix: [], listsVersions: false),
    SourceListRequest(bucket: VersionedKey.bucket, prefix: Array("second/".utf8), listsVersions: true),
  ]

  let listing: SourceListRequest
  private var sites: SimulatedSites
  var keepSeconds = 30 * 86_400
  var isHolding = false
  private(set) var notes = SlotDigestCache(terms: "")

  init(_ listing: SourceListRequest, _ sites: SimulatedSites) {
    (self.listing, self.sites) = (listing, sites)
    self.sites.listsVersions = listing.listsVersions
  }

  var prefix: String { String(decoding: listing.prefixWithBucket, as: UTF8.self) }

  /// What a file would have of its notes.
  var savedNotes: [UInt8] { (0..<Slot.groupCount).flatMap(notes.bytes(ofGroup:)) }

  mutating func restart(with saved: [UInt8]) { notes = SlotDigestCache(terms: "", saved: saved) }

  /// Accepts the source as it is now. From then on, the follower pauses if the source does not continue that history.
  mutating func acceptSource() { sites.acceptedSite = sites.source.identity }

  /// Returns this follower after it has noticed that the source's bucket has no versioning.
  func withoutVersioning() -> SimulatedFollower {
    var plain = listing
    plain.listsVersions = false
    var follower = SimulatedFollower(plain, sites)
    follower.keepSeconds = keepSeconds
    return follower
  }

  /// Returns how many keys it has worked on; nil if something has failed.
  func pass() async -> Int? {
    var sites = sites
    sites.policy = SitePolicy(keepSeconds: keepSeconds, nowMilliseconds: sites.nowMilliseconds)
    sites.policy?.isRemovalPaused = isHolding
    sites.policy?.detectsTagAndLockChanges = true
    guard (try? await sites.confirmSourceIdentity()) != nil else { return nil }
    let all = SlotsRequest(prefix: listing.prefixWithBucket)
    guard let source = try? await sites.sourceSlots(all), let target = try? await sites.targetSlots(all) else {
      return nil
    }
    var (workedCount, isComplete) = (0, true)
    for group in notes.groupsToCompare(source: source, target: target, atMilliseconds: sites.nowMilliseconds) {
      let visit: ()? = try? await GroupReconciliation(of: group, below: listing, notes, sites).run {
        key, listed async throws(Unsettled) in
        let outcome = try? await KeyImport(of: key, sites).run(listed: listed)
        let isDone = if case .reached(let plan)? = outcome { plan.obstacle == nil } else { false }
        (workedCount, isComplete) = (workedCount + 1, isComplete && isDone)
        return isDone
      }
      if visit == nil { isComplete = false }
    }
    return isComplete ? workedCount : nil
  }
}

/// What kvctl's `MissingVersions` has in files.
final class MissingTimes: Sendable {
  private let known = Mutex<[[UInt8]: [VersionName: Int64]]>([:])

  func since(_ versions: [VersionName], of key: [UInt8], atMilliseconds now: Int64) -> [Int64] {
    known.withLock { known in
      let times = versions.map { known[key]?[$0] ?? now }
      known[key] = Dictionary(zip(versions, times)) { first, _ in first }
      return times
    }
  }
}
