import KVCluster
import KVCore

/// A host of `RecoveryWorld`: it does with the rules what a node does after a restore.
struct RecoveringHost {
  /// What a backup has.
  struct Disk {
    var id: DiskID
    var record = LayoutAcceptor.Record()
    var bootCount: UInt64 = 0
    var horizon: UInt64 = 0
    var isWithheld = false
    var remembered: [DiskID: RememberedDisk] = [:]
    /// The number of the last write of each key that the disk has; 0 for none.
    var values: [Int]
  }

  let name: String
  private let rules: LayoutRules
  var disk: Disk
  var isGone = false
  private(set) var process: UInt64 = 0
  private var acceptor = LayoutAcceptor(.init(), horizon: 0)
  private var begunAbove: UInt64 = 0
  /// What others remember of the disk, if that is later than the disk.
  private var doubt: DiskProgress?
  var lostVotes = LostVotes()
  /// What the hosts have reported last.
  private(set) var heard: [String: Hello] = [:]
  /// The disks that are older than this host remembers them.
  private(set) var olderDisks: Set<DiskID> = []
  var round: (ballot: Ballot, renewal: VoteRecoveryRound)?

  init(_ name: String, _ disk: Disk, rules: LayoutRules) { (self.name, self.disk, self.rules) = (name, disk, rules) }

  var isRestored: Bool { doubt != nil }
  var hellos: [Hello] { heard.values + [hello] }

  var hello: Hello {
    let history = DiskProgress(
      bootCount: disk.bootCount, ballotCounterAtStart: begunAbove, highestUsedCounter: disk.horizon,
      acceptedLayoutCounter: disk.record.accepted.counter)
    return Hello(
      name: name, disk: disk.id, process: process, progress: history, cluster: disk.record.known?.cluster,
      desired: DesiredMembers(hosts: [], copies: 3, rule: .ranges))
  }

  mutating func start(as process: UInt64) {
    self.process = process
    disk.bootCount += 1
    begunAbove = disk.horizon
    acceptor = LayoutAcceptor(disk.record, horizon: disk.horizon, rules: rules)
    doubt = disk.isWithheld ? DiskProgress.none : nil
    (lostVotes, heard, olderDisks, round) = (LostVotes(rules: rules), [:], [], nil)
  }

  /// Takes another host's hello. Returns what is remembered of its disk, if that has gone back since.
  mutating func take(_ hello: Hello) -> DiskProgress? {
    heard[hello.name] = hello
    var remembered = disk.remembered[hello.disk] ?? RememberedDisk(hello)
    guard remembered.update(hello) else {
      olderDisks.insert(hello.disk)
      return remembered.progress
    }
    olderDisks.remove(hello.disk)
    disk.remembered[hello.disk] = remembered
    return nil
  }

  mutating func noteRestored(_ remembered: DiskProgress) {
    doubt = doubt?.merged(with: remembered) ?? remembered
    disk.isWithheld = true
  }

  /// Uses the acceptor, and writes what it has then.
  mutating func vote<Result>(at ballot: Ballot = .none, _ use: (inout LayoutAcceptor) -> Result) -> Result {
    defer { (disk.record, disk.horizon) = (acceptor.record, max(disk.horizon, ballot.counter)) }
    return use(&acceptor)
  }

  /// Begins a round in which the disk asks for what it has forgotten.
  mutating func beginRenewal(at ballot: Ballot, from known: Layout) -> [VoteRecoveryRound.Effect] {
    (disk.horizon, begunAbove) = (ballot.counter, ballot.counter)
    var renewal = VoteRecoveryRound(
      at: ballot, of: disk.id, known: [known] + [disk.record.layout].compactMap(\.self), lostVotes: lostVotes,
      heartbeats: hellos, rules: rules)
    defer { round = (ballot, renewal) }
    return renewal.start()
  }

  /// Ends it. If the others can do without the disk, it begins empty under the new id.
  mutating func endRenewal(at ballot: Ballot, accepted: Ballot, _ layout: Layout?, newID: DiskID) {
    guard let remembered = doubt, let known = disk.record.known else { return }
    if lostVotes.keepsQuorumWithout(disk.id, in: known, heard: hellos) {
      (disk.id, disk.values) = (newID, disk.values.map { _ in 0 })
      acceptor = LayoutAcceptor(.init(), horizon: disk.horizon, rules: rules)
      _ = vote { $0.learn(known) }
    } else {
      guard vote(at: ballot, { $0.regainVote(at: ballot, accepted: accepted, layout) }) else { return }
      disk.bootCount = max(disk.bootCount, remembered.bootCount) + 1
    }
    (doubt, disk.isWithheld, lostVotes) = (nil, false, LostVotes(rules: rules))
  }
}
