import KVCore

/// The state to which a key is to be restored.
enum UndoGoal: Equatable, Sendable {
  /// The key's state at the given time.
  case state(at: Moment)
  /// The key's state before the newest versions that `writer` has stored since the given time.
  case before(writer: String, since: Moment)
  /// The key's newest value, if the key is currently deleted.
  case undeleted
}

/// The action that an undo has decided on for one key.
struct UndoStep: Equatable, Sendable {
  /// The change to make, or the reason why none is made.
  enum Action: Equatable, Sendable {
    /// The goal does not affect this key.
    case none
    /// The key had no value then, and has none now.
    case staysDeleted
    case restore(KeyVersion)
    case delete
    /// Another client has written the key after the writer, so the key is left unchanged. `before` is the value that
    /// the writer replaced, if known.
    case overwritten(before: KeyVersion?)
    case impossible(Obstacle)
  }

  /// The reason why a key cannot be restored.
  enum Obstacle: Equatable, Sendable {
    /// The version that is needed has expired, was removed, or was never kept.
    case missing
    /// No rule would keep the current version.
    case unkept
    /// Too few hosts respond to determine the key's versions.
    case undecided
    /// A version was dated by a clock that was ahead, so it may be from before or after the target time.
    case misdated
  }

  let key: Key
  /// The version that must still be current when the key is changed, or nil if the key has none, not even a delete
  /// marker.
  let current: KeyVersion?
  let action: Action
}

/// Decides how to undo the changes of one key, given its versions, newest first. The planner holds at most four
/// versions and does no I/O.
///
/// A history may have gaps. A version is known to have been current only from its `time` until its `replacedAt`, so no
/// version is restored in the place of a missing one.
struct UndoPlanner: Sendable {
  /// The state that the key should have after the undo.
  private enum Target {
    case version(KeyVersion)
    case noValue
    case unknown
    case misdated
  }

  let key: Key
  private let goal: UndoGoal
  private let rules: PrefixRules
  private var current: KeyVersion?
  /// The oldest version seen so far that must be undone.
  private var oldestUndone: KeyVersion?
  private var target: Target?
  /// Whether the newest version that must be undone is the current version.
  private var undoesCurrent = false
  private var isUndecided = false
  /// A version at a second site whose own time is unreliable. It became current when the next older version was
  /// replaced.
  private var versionWithUnreliableTime: KeyVersion?

  init(_ key: Key, _ goal: UndoGoal, _ rules: PrefixRules) { (self.key, self.goal, self.rules) = (key, goal, rules) }

  /// Adds the next older version. `now` is the cluster's time, if that is later than the time at which the rules were
  /// read.
  mutating func add(_ version: KeyVersion, now: Moment? = nil) {
    if var newer = versionWithUnreliableTime.take() {
      newer.time = version.replacedAt ?? newer.time
      addDated(newer, now: now)
    }
    guard version.writer != VersionWriter.followerWithUnreliableTime.description else {
      return versionWithUnreliableTime = version
    }
    addDated(version, now: now)
  }

  private mutating func addDated(_ version: KeyVersion, now: Moment?) {
    var version = version
    // The first site's clock may be a little ahead.
    if version.isWrittenByFollower, let end = version.replacedAt { version.time = min(version.time, end) }
    if version.isCurrent { current = version }
    guard target == nil else { return }
    isUndecided = isUndecided || version.isUndecided
    let follows = oldestUndone?.directlySucceeds(version) ?? true
    let isMisdated =
      version.time.milliseconds > (now ?? rules.now).milliseconds + VersionRecord.clockSkewMillisecondsMax
      || version.time > version.replacedAt ?? version.time
    switch goal {
    case .state(let time):
      guard version.time <= time else { return undo(version, isMisdated: isMisdated) }
      target = version.isCurrent || version.replacedAt ?? time > time ? .version(version) : .unknown
    case .before(let writer, let since):
      guard follows else { return target = .unknown }
      if version.writer == writer, min(version.time, version.replacedAt ?? version.time) > since {
        return undo(version, isMisdated: isMisdated)
      }
      if oldestUndone != nil { target = .version(version) }
    case .undeleted:
      guard follows else { return target = .unknown }
      if version.isMarker { undo(version) } else { target = .version(version) }
    }
  }

  private mutating func undo(_ version: KeyVersion, isMisdated: Bool = false) {
    if isMisdated { target = .misdated }
    if oldestUndone == nil { undoesCurrent = version.isCurrent }
    oldestUndone = version
  }

  /// The decision, once all versions have been added.
  var step: UndoStep {
    var whole = self
    if let oldest = whole.versionWithUnreliableTime.take() { whole.addDated(oldest, now: nil) }
    return UndoStep(
      key: key, current: whole.current, action: whole.isUndecided ? .impossible(.undecided) : whole.action)
  }

  private var hasValue: Bool { current?.isMarker == false }

  private var action: UndoStep.Action {
    switch goal {
    case .state(let time):
      if case .version(let version)? = target, !version.isCurrent { return change(to: .version(version)) }
      if let current, current.time <= time { return .none }
      return change(to: target ?? stateBeforeListedVersions(after: time))
    case .before(_, let since):
      guard oldestUndone != nil else { return .none }
      let target = target ?? stateBeforeListedVersions(after: since)
      if undoesCurrent { return change(to: target) }
      switch change(to: target) {
      case .staysDeleted: return .staysDeleted
      case .restore(let version): return .overwritten(before: version)
      default: return .overwritten(before: nil)
      }
    case .undeleted:
      return hasValue ? .none : change(to: target ?? (oldestUndone?.isCreation == true ? .noValue : .unknown))
    }
  }

  /// Returns the key's state at a time before all its listed versions. A creation proves that the key had no value only
  /// if a deletion between that time and the creation would still be listed.
  private func stateBeforeListedVersions(after time: Moment) -> Target {
    guard let first = oldestUndone, first.isCreation,
      first.writer != VersionWriter.followerWithUnreliableTime.description
    else { return .unknown }
    guard let seconds = rules.knownRetentionSeconds(of: key.bytes) else { return .noValue }
    let isProven = rules.now.earlier(bySeconds: seconds) <= first.time && first.time.earlier(bySeconds: seconds) <= time
    return isProven ? .noValue : .unknown
  }

  private func change(to target: Target) -> UndoStep.Action {
    let isSafe = !hasValue || rules.keepsOldVersions(key.bytes)
    switch target {
    case .unknown: return .impossible(.missing)
    case .misdated: return .impossible(.misdated)
    case .version(let version) where !version.isMarker: return isSafe ? .restore(version) : .impossible(.unkept)
    case .version, .noValue: return !hasValue ? .staysDeleted : isSafe ? .delete : .impossible(.unkept)
    }
  }
}

/// Turns a listing of versions into undo steps, by running an `UndoPlanner` for each key in turn.
struct UndoPlan: Sendable {
  let goal: UndoGoal
  let rules: PrefixRules
  private var planner: UndoPlanner?

  init(_ goal: UndoGoal, _ rules: PrefixRules) { (self.goal, self.rules) = (goal, rules) }

  /// Adds a page of versions, or nil after the last page. Returns the steps for the keys whose versions are now
  /// complete.
  mutating func add(_ versions: [KeyVersion]?, now: Moment? = nil) -> [UndoStep] {
    guard let versions else { return planner.take().map { [$0.step] } ?? [] }
    var steps: [UndoStep] = []
    for version in versions {
      if planner?.key != version.key {
        if let planner { steps.append(planner.step) }
        planner = UndoPlanner(version.key, goal, rules)
      }
      planner?.add(version, now: now)
    }
    return steps
  }
}
