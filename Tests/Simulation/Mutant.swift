import KVCluster
import KVCore

/// A rule that is left out, to show that it is needed: in which worlds, and within how many of them, that comes out.
struct Mutant {
  let name: String
  let worlds: Worlds
  let schedulesMax: UInt64

  init?(named name: String) {
    guard let mutant = Self.all.first(where: { $0.name == name }) else { return nil }
    self = mutant
  }

  private init(
    _ name: String, _ rule: Rules, _ setting: Options.Setting, within schedulesMax: UInt64
  ) {
    self.name = name
    worlds = .clusters(Rules.all.subtracting(rule), .all, setting)
    self.schedulesMax = schedulesMax
  }

  private init(
    changing name: String, _ rules: LayoutRules, _ setting: Options.Setting,
    within schedulesMax: UInt64
  ) {
    self.name = name
    worlds = .clusters(.all, LayoutRules.all.subtracting(rules), setting)
    self.schedulesMax = schedulesMax
  }

  private init(_ name: String, _ rule: LayoutRules, within schedulesMax: UInt64) {
    self.name = name
    worlds = .registers(LayoutRules.all.subtracting(rule))
    self.schedulesMax = schedulesMax
  }

  /// For what random schedules seldom meet.
  private init(_ name: String, _ rule: Rules = [], layout layoutRule: LayoutRules = [], in story: Story) {
    self.name = name
    worlds = .stories([story], Rules.all.subtracting(rule), LayoutRules.all.subtracting(layoutRule))
    schedulesMax = 1
  }

  private init(founding name: String, _ rule: LayoutRules, within schedulesMax: UInt64) {
    self.name = name
    worlds = .foundings(LayoutRules.all.subtracting(rule))
    self.schedulesMax = schedulesMax
  }

  private init(recovery name: String, _ rule: LayoutRules, within schedulesMax: UInt64) {
    self.name = name
    worlds = .recoveries(LayoutRules.all.subtracting(rule))
    self.schedulesMax = schedulesMax
  }

  private init(parts name: String, _ rule: PartRules, within schedulesMax: UInt64) {
    self.name = name
    worlds = .parts(PartRules.all.subtracting(rule))
    self.schedulesMax = schedulesMax
  }

  private init(completion name: String, _ rule: CompletionRules, within schedulesMax: UInt64) {
    self.name = name
    worlds = .completions(CompletionRules.all.subtracting(rule))
    self.schedulesMax = schedulesMax
  }

  static let all = [
    Mutant("readsOnlyChosen", .readsOnlyChosen, .contended, within: 500),
    Mutant("refusesOnlyOnChosen", .refusesOnlyOnChosen, .contended, within: 500),
    Mutant("agreesOnBallots", .agreesOnBallots, .contended, within: 8000),
    Mutant("appliesWritesAtMostOnce", .appliesWritesAtMostOnce, .contended, within: 200),
    Mutant("requiresProofOfRefusal", .requiresProofOfRefusal, .contended, within: 8000),
    Mutant("keepsHorizon", .keepsHorizon, .dying, within: 8000),
    Mutant("raisesFloor", .raisesFloor, .purging, within: 1000),
    Mutant("purgesFromAll", .purgesFromAll, .purging, within: 1000),
    Mutant("repairsOnlyChosen", .repairsOnlyChosen, .contended, within: 3000),
    Mutant("countsVotesByDisk", .countsVotesByDisk, .losing, within: 6000),
    Mutant("fencesOtherLayouts", .fencesOtherLayouts, .moving, within: 2000),
    Mutant("rejoinsEmpty", .rejoinsEmpty, .moving, within: 500),
    Mutant("switchesWhenSynced", .switchesWhenSynced, .moving, within: 3000),
    Mutant("renumbersDisks", .renumbersDisks, .losing, within: 1000),
    Mutant("startsRestoredDisksEmpty", .startsRestoredDisksEmpty, .restoring, within: 1000),
    Mutant("syncsAtStart", .syncsAtStart, .dying, within: 5000),
    Mutant("stopsAtFailedSync", .stopsAtFailedSync, .syncing, within: 2000),
    Mutant("acceptsOnlyWithBytes", .acceptsOnlyWithBytes, .dying, within: 500),
    Mutant("raisesFloorFirst", .raisesFloorFirst, .purging, within: 6000),
    Mutant("keepsEvictedPromisesPerGroup", .keepsEvictedPromisesPerGroup, .crowded, within: 500),
    Mutant("ignoresStaleResponses", .ignoresStaleResponses, .contended, within: 2000),
    Mutant("fencesRepairs", .fencesRepairs, in: .lateLesson),
    Mutant("promisesBeforePurge", .promisesBeforePurge, in: .lateRound),
    Mutant("floorsAtHorizon", .floorsAtHorizon, .purging, within: 8000),
    Mutant("catchesUpRemainingOwners", .catchesUpRemainingOwners, in: .ownerStays),
    Mutant("marksReforwardedWrites", .marksReforwardedWrites, .contended, within: 1000),
    Mutant("recognisesClientRetries", .recognisesClientRetries, .repeating, within: 1000),
    Mutant("recognisesRetryOnlyIfChosen", .recognisesRetryOnlyIfChosen, .repeating, within: 3000),
    Mutant("recognisesRetryOnlyIfNotInFlight", .recognisesRetryOnlyIfNotInFlight, in: .lateRepeat),
    Mutant("keepsVotesWithoutBytes", .keepsVotesWithoutBytes, .rotting, within: 3000),
    Mutant("coalescesOnlyEarlierReads", .coalescesOnlyEarlierReads, .joining, within: 500),
    Mutant("countsLostOwnersInQuorumSize", .countsLostOwnersInQuorumSize, in: .minorityLeft),
    Mutant("fencesLostMembers", layout: .fencesLostMembers, in: .lateWriteOfLostHosts),
    Mutant(changing: "countsOnlyOwnerChangesAsSwitches", .countsOnlyOwnerChangesAsSwitches, .rearranging, within: 1000),
    Mutant(changing: "comparesWholeGroups", .comparesWholeGroups, .rearranging, within: 3000),
    Mutant(founding: "asksAllFounders", .asksAllFounders, within: 1000),
    Mutant(founding: "completesAcceptedFirstLayout", .completesAcceptedFirstLayout, within: 1000),
    Mutant(founding: "recountsValuesAfterPromises", .recountsValuesAfterPromises, within: 1000),
    Mutant(founding: "blocksWritesDuringFounding", .blocksWritesDuringFounding, within: 1000),
    Mutant("keepsPromises", .keepsPromises, within: 1000),
    Mutant("requiresQuorumOfOldMembers", .requiresQuorumOfOldMembers, within: 1000),
    Mutant("requiresQuorumOfNewMembers", .requiresQuorumOfNewMembers, within: 1000),
    Mutant("extendsPrepareToNewerLayout", .extendsPrepareToNewerLayout, within: 20_000),
    Mutant("skipsVersionsWhenForced", .skipsVersionsWhenForced, within: 1000),
    Mutant("advancesEpochsWhenForced", .advancesEpochsWhenForced, within: 1000),
    Mutant("overridesProposalsOfLostHosts", .overridesProposalsOfLostHosts, within: 1000),
    Mutant("recoversVotesAfterRestore", .recoversVotesAfterRestore, within: 3000),
    Mutant("recoversVotesFromAllDisks", .recoversVotesFromAllDisks, within: 20_000),
    Mutant(recovery: "answersOtherRestoredDisks", .answersOtherRestoredDisks, within: 500),
    Mutant(recovery: "skipsReplacedDisks", .skipsReplacedDisks, within: 500),
    Mutant(recovery: "keepsNeededRestoredValues", .keepsNeededRestoredValues, within: 500),
    Mutant(recovery: "acceptsKnownLayoutAfterRestore", .acceptsKnownLayoutAfterRestore, within: 500),
    Mutant(parts: "keepsUnfinishedUploads", .keepsUnfinishedUploads, within: 1000),
    Mutant(parts: "readsRecordBeforeKey", .readsRecordBeforeKey, within: 5000),
    Mutant(parts: "keepsWhenUnsure", .keepsWhenUnsure, within: 1000),
    Mutant(parts: "waitsForReaders", .waitsForReaders, within: 1000),
    Mutant(parts: "restartsRetentionWhenReferenced", .restartsRetentionWhenReferenced, within: 5000),
    Mutant(parts: "sparesListedParts", .sparesListedParts, within: 1000),
    Mutant(parts: "comparesNames", .comparesNames, within: 1000),
    Mutant(completion: "requiresProofOfSuccess", .requiresProofOfSuccess, within: 1000),
    Mutant(completion: "keepsFence", .keepsFence, within: 1000),
    Mutant(completion: "withdrawsOnlyOwnAttempt", .withdrawsOnlyOwnAttempt, within: 1000),
    Mutant(completion: "excludesOtherAttempts", .excludesOtherAttempts, within: 1000),
    Mutant(completion: "keepsUndecidedAttemptOpen", .keepsUndecidedAttemptOpen, within: 1000),
    Mutant(completion: "comparesVersions", .comparesVersions, within: 1000),
    Mutant(completion: "abortAwaitsAttempts", .abortAwaitsAttempts, within: 1000),
    Mutant(completion: "abortHonorsRenewals", .abortHonorsRenewals, within: 1000),
  ]
}

/// What kind of worlds are run.
enum Worlds {
  /// Whole clusters; of all settings where none is given, and registers among them.
  case clusters(Rules, LayoutRules, Options.Setting?)
  /// The layout's register alone.
  case registers(LayoutRules)
  /// The round about the first layout alone.
  case foundings(LayoutRules)
  /// Clusters that are restored from backups.
  case recoveries(LayoutRules)
  /// The removal of parts alone.
  case parts(PartRules)
  /// The completion of one upload alone.
  case completions(CompletionRules)
  /// Hosts with several disks. Their mutants are in Tests/NodeMutants.
  case disks
  /// Each of these scripts with each seed.
  case stories([Story], Rules, LayoutRules)

  init?(named name: String) {
    if name == "register" {
      self = .registers(.all)
    } else if name == "firstRound" {
      self = .foundings(.all)
    } else if name == "recovery" {
      self = .recoveries(.all)
    } else if name == "parts" {
      self = .parts(.all)
    } else if name == "completions" {
      self = .completions(.all)
    } else if name == "disks" {
      self = .disks
    } else if name == "stories" {
      self = .stories(Story.all, .all, .all)
    } else if let setting = Options.Setting(rawValue: name) {
      self = .clusters(.all, .all, setting)
    } else {
      return nil
    }
  }

  static let names =
    Options.Setting.allCases.map(\.rawValue) + [
      "register", "firstRound", "recovery", "parts", "completions", "disks", "stories",
    ]
}
