import KVCluster
import KVCore
import KVHTTP
import SimulationSupport

/// One upload that several requests complete or abort, while other clients write and delete its key.
///
/// The key and the record are registers, as in `PartsWorld`. Requests die at any step, answers get lost, and a write may take effect
/// long after its request has gone. Other clients store only two different values, so that the same bytes come again.
/// A write takes effect within `leaseSeconds` after its request has last written the record.
final class CompletionWorld {
  private static let faultsUntil = 100.0
  private static let leaseSeconds = 90
  private static let uploadBytes = ValueChecksum(high: 0, low: 0)

  private(set) var counts = Counts()
  private let rules: CompletionRules
  private var random: Randomness
  private var agenda = Agenda()
  private var now = 0.0
  private var verdict: String?
  private var value: ValueState?
  private var versionCount: UInt64 = 0
  private var attempts = CompletionAttempts()
  private var renewalCount = 0
  private var isComplete = false
  private var isAborted = false
  /// Whether the upload was stored, and each time over no value. Absence has no version, so that this can happen twice.
  private var wasStoredOverNothing: Bool?
  private var nameCount: UInt64 = 0

  init(seed: UInt64, rules: CompletionRules) {
    (self.rules, random) = (rules, Randomness(seed: seed))
  }

  /// Whether the world went well; nil, or what went wrong.
  func run() -> String? {
    if random.chance(0.8) { store(otherBytes()) }
    for _ in 0..<random.pick([1, 2, 4]) { after(random.ticks(0...Self.faultsUntil / 2)) { self.begin() } }
    for _ in 0..<random.pick([1, 4, 16]) { after(random.ticks(0...Self.faultsUntil)) { self.writeOther() } }
    for _ in 0..<random.pick([0, 0, 1, 2]) {
      let abort = Completion.Abort(lease: .seconds(Self.leaseSeconds), rules: rules)
      after(random.ticks(0...Self.faultsUntil)) { self.drive(abort) }
    }
    while verdict == nil, let (time, event) = agenda.next(), case .any(let body) = event {
      now = time
      body()
    }
    agenda = Agenda()
    return verdict
  }

  private func after(_ delay: Double, _ body: @escaping () -> Void) { agenda.add(.any(body), at: now + delay) }

  private func fails(_ probability: Double) -> Bool { now < Self.faultsUntil && random.chance(probability) }

  private func soon(_ body: @escaping () -> Void) { after(random.ticks(fails(0.1) ? 0...40 : 0...3), body) }

  private func otherBytes() -> ValueChecksum { ValueChecksum(high: 1, low: UInt64(random.below(2))) }

  private func writeOther() { if random.chance(0.2) { value = nil } else { store(otherBytes()) } }

  private func store(_ checksum: ValueChecksum) {
    versionCount += 1
    let version = BlobID(member: Member(1), counter: versionCount)
    value = ValueState(checksum: checksum, modifiedAt: HTTPDate(secondsSince1970: 0), version: version)
  }

  private func begin() {
    guard !isComplete, !isAborted else { return }
    nameCount += 1
    counts[.operations] += 1
    drive(Completion(attemptID: nameCount, after: attempts, hasOwnConditions: false, rules: rules), knowing: attempts)
  }

  /// Carries out the next step of a request, which has last seen those attempts in the record.
  private func drive(_ completion: Completion, knowing known: CompletionAttempts) {
    if fails(0.05) { return counts[.kills] += 1 }
    soon { [self] in
      var (completion, known) = (completion, known)
      switch completion.step {
      case .readKey: completion.handleFinding(finding())
      case .save(let next):
        if attempts == known { attempts = next }
        known = attempts
        completion.handleSaveResult(isComplete ? .complete : isAborted ? .gone : .open(attempts))
      case .write where random.chance(0.1):
        return renew(count: random.pick([1, 20])) { [completion, known] in self.drive(completion, knowing: known) }
      case .write(let conditions):
        let isHeard = !fails(0.3)
        if !isHeard { after(random.ticks(0...40)) { [self] in _ = write(if: conditions) } }
        completion.handleWriteResult(isHeard ? write(if: conditions) : .unknown)
      case .end(let outcome): return end(outcome)
      }
      drive(completion, knowing: known)
    }
  }

  /// Renews the record every ten seconds, as during a slow write.
  private func renew(count: Int, then next: @escaping () -> Void) {
    renewalCount += 1
    if count == 0 { next() } else { after(10) { self.renew(count: count - 1, then: next) } }
  }

  /// Carries out one step of an abort. Its reads and its compare-and-swap happen at different times.
  private func drive(_ abort: Completion.Abort) {
    guard !isComplete, !isAborted else { return }
    if fails(0.05) { return counts[.kills] += 1 }
    guard now < 100 * Self.faultsUntil else { return verdict = "an abort never ends" }
    let (known, writtenAt) = (attempts, HTTPDate(secondsSince1970: renewalCount))
    soon { [self] in
      var (abort, mayEnd) = (abort, false)
      switch abort.step(for: known, keyVersion: value?.version) {
      case .end: mayEnd = true
      case .mark(let next): if attempts == known { attempts = next }
      case .observe:
        let instant = Instant(nanoseconds: Int64(now * 1e9))
        mayEnd = abort.hasLapsed(known, writtenAt: writtenAt, fails(0.05) ? .unreachable : .unanimous, at: instant)
      }
      soon { [self, abort, mayEnd] in if mayEnd, attempts == known { isAborted = true } else { drive(abort) } }
    }
  }

  private func finding() -> Completion.Finding {
    // Only objects of S3 say which upload has made them.
    if value?.checksum == Self.uploadBytes, random.chance(0.5) { return .result }
    let version = rules.contains(.comparesVersions) ? value?.version : nil
    let fence = Preconditions(holding: value?.checksum, version: version)
    return .other(fence: fails(0.05) ? nil : fence, conditions: Preconditions())
  }

  private func write(if conditions: Preconditions) -> Completion.Written {
    // The owners recognise the idempotency key.
    if value?.checksum == Self.uploadBytes { return .stored }
    if fails(0.05) { return .failed }
    guard conditions.evaluate(value, for: .put) == .proceed else { return .refused }
    if let wasStoredOverNothing, !wasStoredOverNothing || value != nil { verdict = "the value was stored twice" }
    if isAborted, !isComplete { verdict = "the value was stored after its upload was aborted" }
    wasStoredOverNothing = value == nil
    store(Self.uploadBytes)
    counts[.writes] += 1
    return .stored
  }

  private func end(_ outcome: Completion.Outcome) {
    if outcome == .stored {
      if wasStoredOverNothing == nil { verdict = "success was answered for a value that was never stored" }
      if !fails(0.2) { isComplete = true }
    } else if outcome == .inDoubt, nameCount == 1 {
      verdict = "the only request is in doubt about itself"
    } else if now < Self.faultsUntil {
      soon { [self] in begin() }
    }
  }
}
