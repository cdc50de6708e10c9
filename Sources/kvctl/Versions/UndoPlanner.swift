import KVCore

/// What a key is to be put back to.
enum UndoGoal: Equatable, Sendable {
  /// What it was at that time.
  case state(at: Moment)
  /// What it was before the newest versions that this writer has stored since that time.
  case before(writer: String, since: Moment)
  /// Its newest value, if it has none now.
  case undeleted
}

/// What has to be done about one key.
struct UndoStep: Equatable, Sendable {
  enum Action: Equatable, Sendable {
    /// The goal is not about this key.
    case none
    /// It had no value, and has none.
    case staysDeleted
    case restore(KeyVersion)
    case delete
    /// Another client has written it after the writer, so it stays. `before` is the value that the writer replaced, if it is known.
    case overwritten(before: KeyVersion?)
    case impossible(Obstacle)
  }

  enum Obstacle: Equatable, Sendable {
    /// The version that is needed has expired, was removed, or was never kept.
    case missing
    /// No rule would keep the current version.
    case unkept
    /// Too few hosts answer to know the history.
    case undecided
    /// A clock that was ahead has dated a version, which may be from before the time or after it.
    case misdated
  }

  let key: Key
  /// The version on whose condition the key is changed; nil if there is none, not even a marker.
  let current: KeyVersion?
  let action: Action
}

/// The decision about one key, made from its versions, newest first. It holds four of them at most, and does no I/O.
///
/// A history may have gaps. A version is known to have been current only from its `time` until its `replacedAt`, so no version is
/// restored in the place of a missing one.
struct UndoPlanner: Sendable {
  /// What the key is to have.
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
  /// The last of the versions so far that have to be taken back.
  private var oldestUndone: KeyVersion?
  private var target: Target?
  /// Whether the first version that has to be taken back is the current one.
  private var undoesCurrent = false
  private var isUndecided = false
  /// A version of a second site whose time means nothing. It has become current when the next older one was replaced.
  private var undated: KeyVersion?

  init(_ key: Key, _ goal: UndoGoal, _ rules: PrefixRules) { (self.key, self.goal, self.rules) = (key, goal, rules) }

  /// Takes the next older version. `now` is the cluster's time, if it is later than that of the rules.
  mutating func add(_ version: KeyVersion, now: Moment? = nil) {
    if var newer = undated.take() {
      newer.time = version.replacedAt ?? newer.time
      addDated(newer, now: now)
    }
    guard version.writer != VersionWriter.followerOfMisdated.description else { return undated = version }
    addDated(version, now: now)
  }

  private mutating func addDated(_ version: KeyVersion, now: Moment?) {
    var version = version
    // The first site's clock may be a little ahead.
    if version.isOfFollower, let end = version.replacedAt { version.time = min(version.time, end) }
    if version.isCurrent { current = version }
    guard target == nil else { return }
    isUndecided = isUndecided || version.isUndecided
    let follows = oldestUndone?.follows(version) ?? true
    let isMisdated =
      version.time.milliseconds > (now ?? rules.now).milliseconds + VersionRecord.leadMillisecondsMax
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
    if let oldest = whole.undated.take() { whole.addDated(oldest, now: nil) }
    return UndoStep(
      key: key, current: whole.current, action: whole.isUndecided ? .impossible(.undecided) : whole.action)
  }

  private var hasValue: Bool { current?.isMarker == false }

  private var action: UndoStep.Action {
    switch goal {
    case .state(let time):
      if case .version(let version)? = target, !version.isCurrent { return change(to: .version(version)) }
      if let current, current.time <= time { return .none }
      return change(to: target ?? start(after: time))
    case .before(_, let since):
      guard oldestUndone != nil else { return .none }
      let target = target ?? start(after: since)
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

  /// What the key had at a time before all its versions. A creation proves that it had no value only if a deletion between that
  /// time and the creation would still be listed.
  private func start(after time: Moment) -> Target {
    guard let first = oldestUndone, first.isCreation, first.writer != VersionWriter.followerOfMisdated.description
    else { return .unknown }
    guard let seconds = rules.limitSeconds(of: key.bytes) else { return .noValue }
    let isProven = rules.now.earlier(bySeconds: seconds) <= first.time && first.time.earlier(bySeconds: seconds) <= time
    return isProven ? .noValue : .unknown
  }

  private func change(to target: Target) -> UndoStep.Action {
    let isSafe = !hasValue || rules.keeps(key.bytes)
    switch target {
    case .unknown: return .impossible(.missing)
    case .misdated: return .impossible(.misdated)
    case .version(let version) where !version.isMarker: return isSafe ? .restore(version) : .impossible(.unkept)
    case .version, .noValue: return !hasValue ? .staysDeleted : isSafe ? .delete : .impossible(.unkept)
    }
  }
}

/// The planners of the keys of a listing, one after the other.
struct UndoPlan: Sendable {
  let goal: UndoGoal
  let rules: PrefixRules
  private var planner: UndoPlanner?

  init(_ goal: UndoGoal, _ rules: PrefixRules) { (self.goal, self.rules) = (goal, rules) }

  /// Takes a page, or nil after the last one. Returns the steps of the keys whose histories have ended.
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
