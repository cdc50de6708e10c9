import SimulationSupport
import KVCluster

/// What a seed decides before anything happens: how bad this world is, and in which way.
struct Options {
  /// What a world is hardest on. Most rules are for one kind of trouble, and chance alone seldom leads there.
  enum Setting: String, CaseIterable {
    /// Some of everything.
    case mixed
    /// Many rounds about one key, of which few reach a majority.
    case contended
    /// Deletions that are soon forgotten, and messages that come late.
    case purging
    /// Owners that leave and return, two at a time.
    case moving
    /// Disks that are lost.
    case losing
    /// Disks that are put back to a backup.
    case restoring
    /// Syncs that fail.
    case syncing
    /// More keys than promises can be kept for.
    case crowded
    /// Hosts that die between the bytes and the round.
    case dying
    /// Bytes that rot.
    case rotting
    /// Clients that ask once more for what they do not know to be done.
    case repeating
    /// Clients that read the same at the same hosts, at the same time, which find out together.
    case joining
    /// Lists that change little or nothing, while a host is away for several of them.
    case rearranging
    /// Hosts that agree on their first layout, and plan as nodes do after that.
    case founding
    /// Hosts that plan as nodes do, and lose most copies of some values.
    case bereft

    /// Those that are not drawn: one seed of 256 is of each, by what is left of it.
    static let rare: [UInt64: Setting] = [
      36: .restoring, 100: .founding, 164: .joining, 196: .rearranging, 228: .bereft,
    ]
  }

  var rules = Rules.all
  var setting: Setting
  var hostCount = 5
  var copies = 3
  var clientCount = 3
  var operationsEach = 6
  var keyCount = 1
  /// What clients do, one of these at a time.
  var operations: [ClientOperation.Choice] = [.get, .get, .get, .put, .delete, .create, .exchange, .exchange]
  /// How often a client asks once more, at most, for what it does not know to be done, as the same request.
  var repeatsMax = 0
  var thinkingTicks = 0.0...4
  /// How many of the messages are lost, and how many of the ACCEPTs besides.
  var loss = 0.0
  var acceptLoss = 0.0
  var duplication = 0.0
  var slowness = 0.0
  /// How many of the ACCEPTs are late besides.
  var acceptSlowness = 0.0
  var slowTicks = 20.0...250
  /// How many of the lessons come once more, late.
  var lateLessons = 0.0
  var failingSyncs = 0.0
  /// How far apart the faults are; nil where there are none of a kind.
  var crashTicks: ClosedRange<Double>?
  /// How many of the crashes are stops in good order.
  var stops = 0.0
  /// Whether floors are written, or kept in memory as nodes do.
  var writesFloors = false
  var rotTicks: ClosedRange<Double>?
  /// How many of the syncs are the last thing that a process does, just before or just after it.
  var midwayKills = 0.0
  var downTicks = 0.1...3
  var cutTicks: ClosedRange<Double>?
  var repairTicks: ClosedRange<Double>?
  var purgeTicks: ClosedRange<Double>?
  var wishTicks: ClosedRange<Double>?
  /// How many of the wishes are a lost disk's doing, and how many of the others exchange two hosts.
  var losses = 0.35
  var exchangesOfTwo = 0.2
  /// How far apart the backups are that disks are put back to when they are lost; nil where there are none.
  var backupTicks: ClosedRange<Double>?
  /// How many of the others move little or nothing, and whether that is because they are about the end of the list and not
  /// about its order.
  var rearrangements = 0.0
  var changesEnds = false
  /// How many of the hosts hear of a new layout at once.
  var hearing = 0.8
  /// When most copies of some values are lost; nil where they are not.
  var disasterTicks: ClosedRange<Double>?
  /// How many of the operators' files differ at first.
  var differingFiles = 0.0
  /// Whether a host has had values before there was a layout.
  var isOld = false
  /// How many of the owners that a write could be handed to are taken for silent.
  var suspicion = 0.0
  /// Whether the next owners of a moving group are asked to accept a value before the present ones, as nodes do.
  var asksNextFirst = false
  /// Whether the host that gets a write hands the round over to the first owner that answers.
  var handsOver = false
  /// How many keys an acceptor remembers promises of.
  var promisesMax = Acceptor.promisesMax

  /// Whether hosts ask no more than they have to, as nodes do: once for those who read the same at one time, and for promises
  /// at first as many owners as are enough.
  var asksSparingly: Bool { setting == .joining }
  /// Whether hosts have no layout at first, and plan as nodes do.
  var followsPlans: Bool { setting == .founding || setting == .bereft }

  /// No fault happens by chance.
  init(_ story: Story, rules: Rules) {
    (self.rules, setting, copies, handsOver, repeatsMax) = (rules, .mixed, story.copies, story.handsOver, 1)
  }

  init(_ random: inout Randomness, rules: Rules, setting: Setting?) {
    self.rules = rules
    // Drawn in any case, so that a seed means the same where its setting is given.
    let drawn = random.pick(
      [.mixed, .mixed, .mixed] + Setting.allCases.filter { !Setting.rare.values.contains($0) })
    self.setting = setting ?? drawn
    loss = random.pick([0, 0.02, 0.1, 0.2])
    duplication = random.pick([0, 0.05, 0.2])
    slowness = random.pick([0, 0.05, 0.15])
    switch self.setting {
    case .mixed: mix(&random)
    case .contended: contend(&random)
    case .purging: purge(&random)
    case .moving: move(&random)
    case .losing: lose(&random)
    case .restoring: restore(&random)
    case .syncing: failSyncs(&random)
    case .crowded: crowd(&random)
    case .dying: die(&random)
    case .rotting: rot(&random)
    case .repeating: repeatRequests(&random)
    case .joining: join(&random)
    case .rearranging: rearrange(&random)
    case .founding: found(&random)
    case .bereft: bereave(&random)
    }
    writesFloors = random.chance(0.3)
    stops = random.pick([0, 0.2])
    // Drawn aside, so that seeds mean what they meant before there was this.
    var peek = random
    var aside = Randomness(seed: peek.next())
    handsOver = aside.chance(0.5)
    suspicion = aside.pick([0, 0.1, 0.5])
    asksNextFirst = aside.chance(0.125)
  }

  private mutating func mix(_ random: inout Randomness) {
    copies = random.pick([1, 3, 3, 3])
    keyCount = random.pick([1, 1, 2, 3])
    failingSyncs = random.pick([0, 0, 0.01])
    let isHot = random.chance(0.5)
    thinkingTicks = isHot ? 0...4 : 0...25
    if random.chance(0.7) { crashTicks = isHot ? 1...12 : 10...90 }
    downTicks = isHot ? 0.1...3 : 2...60
    if random.chance(0.6) { cutTicks = 15...120 }
    if random.chance(0.8) { repairTicks = isHot ? 2...10 : 8...40 }
    if random.chance(0.9) { purgeTicks = isHot ? 2...10 : 8...40 }
    if random.chance(0.7) { wishTicks = 20...100 }
    promisesMax = random.pick([1, 2, 1000])
    if random.chance(0.5) { rotTicks = 10...60 }
  }

  private mutating func contend(_ random: inout Randomness) {
    clientCount = 4
    operations = [.get, .get, .get, .put, .exchange, .exchange, .exchange, .create]
    loss = random.pick([0, 0.02, 0.1])
    acceptLoss = random.pick([0, 0.2, 0.4, 0.6])
    duplication = random.pick([0, 0.2, 0.5])
    slowness = random.pick([0.05, 0.15, 0.3])
    acceptSlowness = random.pick([0, 0.3])
    slowTicks = 3...40
    if random.chance(0.3) { crashTicks = 10...60 }
    if random.chance(0.5) { repairTicks = 2...10 }
  }

  private mutating func purge(_ random: inout Randomness) {
    clientCount = 2
    operations = [.get, .put, .put, .delete, .delete]
    operationsEach = 20
    loss = 0
    acceptLoss = random.pick([0.1, 0.3])
    slowness = random.pick([0, 0.05])
    slowTicks = 5...40
    lateLessons = 0.7
    midwayKills = random.pick([0.05, 0.1])
    downTicks = 0.1...1
    repairTicks = 2...5
    purgeTicks = 1...3
    // An owner that is cut off hears of what was decided before it hears of a round.
    if random.chance(0.4) { cutTicks = 5...30 }
    if random.chance(0.4) { crashTicks = 3...20 }
  }

  private mutating func move(_ random: inout Randomness) {
    operations = [.get, .get, .get, .put, .put, .delete, .delete, .exchange]
    operationsEach = 8
    thinkingTicks = 0...10
    repairTicks = 2...10
    purgeTicks = 2...8
    wishTicks = 5...30
    losses = 0
    exchangesOfTwo = 0.7
    hearing = random.pick([0.2, 0.5, 0.8])
    if random.chance(0.3) { crashTicks = 10...60 }
    if random.chance(0.5) { cutTicks = 15...60 }
  }

  private mutating func lose(_ random: inout Randomness) {
    operationsEach = 8
    thinkingTicks = 0...10
    acceptLoss = random.pick([0, 0.2])
    if random.chance(0.5) { repairTicks = 4...20 }
    if random.chance(0.5) { purgeTicks = 4...20 }
    wishTicks = 5...30
    losses = 0.7
    if random.chance(0.5) { cutTicks = 15...60 }
  }

  private mutating func restore(_ random: inout Randomness) {
    lose(&random)
    operations = [.get, .get, .get, .put, .put, .delete, .delete, .exchange]
    backupTicks = 2...20
    purgeTicks = 2...8
    repairTicks = 2...10
  }

  private mutating func failSyncs(_ random: inout Randomness) {
    operations = [.get, .get, .get, .get, .put, .put, .exchange, .delete]
    failingSyncs = random.pick([0.05, 0.1, 0.2])
    loss = random.pick([0, 0.02, 0.1])
    if random.chance(0.5) { crashTicks = 2...30 }
    if random.chance(0.5) { repairTicks = 2...10 }
    if random.chance(0.5) { purgeTicks = 2...10 }
  }

  private mutating func crowd(_ random: inout Randomness) {
    clientCount = 6
    operations = [.get, .get, .get, .put, .exchange, .exchange, .exchange, .create]
    keyCount = 2
    promisesMax = random.pick([1, 2])
    slowness = random.pick([0.15, 0.3])
    slowTicks = 3...40
    acceptLoss = random.pick([0, 0.2])
  }

  private mutating func die(_ random: inout Randomness) {
    operations = [.get, .get, .get, .put, .exchange, .exchange, .create, .delete]
    crashTicks = random.pick([1...6, 3...12])
    midwayKills = random.pick([0, 0, 0.1])
    downTicks = random.pick([0.1...1, 0.1...10])
    loss = random.pick([0, 0.02])
    duplication = 0
    slowness = random.pick([0, 0.05])
    acceptSlowness = random.pick([0.2, 0.5])
    slowTicks = 2...20
    if random.chance(0.5) { repairTicks = 2...10 }
    if random.chance(0.5) { purgeTicks = 2...10 }
  }

  private mutating func join(_ random: inout Randomness) {
    hostCount = 3
    clientCount = 6
    operations = [.get, .get, .get, .get, .put, .exchange, .delete]
    acceptLoss = random.pick([0, 0, 0.2])
    slowTicks = 3...40
    if random.chance(0.5) { crashTicks = 10...60 }
    if random.chance(0.5) { cutTicks = 15...60 }
    if random.chance(0.5) { repairTicks = 2...10 }
    if random.chance(0.3) { purgeTicks = 2...10 }
  }

  private mutating func rearrange(_ random: inout Randomness) {
    keyCount = 2
    operations = [.get, .get, .get, .put, .put, .exchange, .delete]
    operationsEach = 8
    thinkingTicks = random.pick([0...20, 10...60])
    // A value that only two owners have, of which one goes.
    acceptLoss = random.pick([0.1, 0.3])
    crashTicks = 20...80
    downTicks = 20...200
    wishTicks = 2...10
    losses = 0
    exchangesOfTwo = 0
    rearrangements = random.pick([0.8, 1])
    changesEnds = random.chance(0.5)
    if random.chance(0.3) { repairTicks = 20...80 }
    if random.chance(0.5) { purgeTicks = 5...20 }
    if changesEnds { stayBehind() }
  }

  /// Moves take a while. Until two of them are over, nothing brings an owner up that is behind: neither a client nor a repair.
  private mutating func stayBehind() {
    clientCount = 1
    operationsEach = 10
    thinkingTicks = 40...200
    acceptLoss = 0.5
    downTicks = 60...200
    (repairTicks, purgeTicks) = (nil, nil)
  }

  private mutating func found(_ random: inout Randomness) {
    copies = random.pick([1, 3, 3, 3])
    keyCount = random.pick([1, 3])
    isOld = random.chance(0.3)
    differingFiles = random.pick([0, 0, 0.3])
    thinkingTicks = 0...10
    if random.chance(0.6) { crashTicks = random.pick([2...12, 10...40]) }
    downTicks = random.pick([0.1...3, 2...60])
    if random.chance(0.5) { cutTicks = 10...60 }
    if random.chance(0.6) { wishTicks = random.pick([5...30, 30...150]) }
    losses = random.pick([0.3, 0.7])
    if random.chance(0.5) { repairTicks = 5...20 }
    if random.chance(0.5) { purgeTicks = 5...20 }
  }

  private mutating func bereave(_ random: inout Randomness) {
    copies = random.pick([3, 3, 5])
    // Of five owners two can only be given up where others lose three.
    if copies == 5 { hostCount = 6 }
    keyCount = random.pick([1, 3])
    operations = [.get, .get, .get, .put, .put, .delete, .create, .exchange]
    operationsEach = 8
    thinkingTicks = random.pick([0...20, 10...60])
    disasterTicks = 30...300
    acceptLoss = random.pick([0, 0.2, 0.5])
    acceptSlowness = random.pick([0, 0.3])
    if random.chance(0.4) { crashTicks = 10...60 }
    downTicks = random.pick([0.1...3, 2...30])
    if random.chance(0.3) { cutTicks = 10...60 }
    if random.chance(0.4) { wishTicks = 30...150 }
    losses = 0
    if random.chance(0.5) { repairTicks = 5...20 }
    if random.chance(0.5) { purgeTicks = 5...20 }
  }

  private mutating func repeatRequests(_ random: inout Randomness) {
    operations = [.get, .get, .put, .create, .create, .exchange, .exchange, .delete]
    // Each order in which what is unknown may have been done is tried in the end, so there is little of it.
    clientCount = 2
    operationsEach = 5
    repeatsMax = 1
    acceptLoss = random.pick([0.1, 0.2, 0.4])
    acceptSlowness = random.pick([0, 0.3])
    slowTicks = 3...60
    if random.chance(0.7) { crashTicks = random.pick([10...40, 20...90]) }
    downTicks = 0.1...20
    if random.chance(0.5) { repairTicks = 2...10 }
    if random.chance(0.3) { purgeTicks = 2...10 }
    if random.chance(0.3) { wishTicks = 10...60 }
    if random.chance(0.3) { rotTicks = 5...40 }
  }

  private mutating func rot(_ random: inout Randomness) {
    operations = [.get, .get, .get, .put, .put, .exchange, .create, .delete]
    operationsEach = 8
    thinkingTicks = 0...10
    acceptLoss = random.pick([0, 0.2, 0.4])
    rotTicks = 3...20
    if random.chance(0.5) { crashTicks = 5...40 }
    if random.chance(0.7) { repairTicks = 4...20 }
    if random.chance(0.3) { purgeTicks = 4...20 }
    if random.chance(0.3) { wishTicks = 10...60 }
  }
}
