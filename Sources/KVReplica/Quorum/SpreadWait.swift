import KVCluster
import KVCore
import KVLinux

/// The wait of a chosen write for a copy beyond the host or zone that has its quorum. It delays the answer, and never changes it.
struct SpreadWait {
  /// How soon it is noticed that an awaited host has fallen silent.
  static let pollPause = Duration.milliseconds(100)

  let request: RegisterRequest
  private let key: Key
  private let layout: Layout
  private let coordinator: Coordinator
  private let deadline: Instant
  private var answers: [Member: RegisterAnswer] = [:]

  /// Begins when the ACCEPT is sent.
  init(_ request: RegisterRequest, _ key: Key, _ layout: Layout, _ coordinator: Coordinator) {
    (self.request, self.key, self.layout, self.coordinator) = (request, key, layout, coordinator)
    let limits = coordinator.acceptors.layouts.current.value.limits
    // The host that has handed the write over waits twice as long.
    deadline = .after(
      request.descriptor?.valueBytes ?? 0 > SmallContent.bytesMax ? limits.idleTimeout / 2 : limits.connectTimeout)
  }

  mutating func note(_ event: Round.Event) {
    if case .answer(let answer, to: request, let asked, _) = event { answers[asked] = answer }
  }

  /// Whether an owner elsewhere has yet to answer, and none has the write.
  var awaitsAnswer: Bool { awaited(beside: accepting).contains { answers[$0] == nil } }

  /// An owner that was killed refuses all ballots below its horizon.
  var wasRefused: Bool {
    awaited(beside: accepting).contains { if case .outbid? = answers[$0] { true } else { false } }
  }

  /// Has an owner elsewhere repair the key, unless one has the write or none takes values.
  nonisolated(nonsending) func awaitRepair() async {
    guard case .accept(let ballot, _) = request else { return }
    let layouts = coordinator.acceptors.layouts
    repeat {
      let reached = layouts.reachedMembers(of: layout)
      var (holders, lacking) = ([Member](), [Member]())
      let voters = layout.view(of: key.slot).voters.filter(reached.answering.contains)
      for case (let member, .answer(.holds(let state), _)) in await coordinator.answers(
        to: .read, key, of: voters, layout)
      {
        if state.ballot >= ballot {
          holders.append(member)
        } else if reached.writable.contains(member) {
          lacking.append(member)
        }
      }
      guard let member = awaited(beside: holders).first(where: lacking.contains) else { return }
      _ = await coordinator.acceptors.peers.ask(.look(key), of: member, layouts.current.value)
    } while await IOExecutor.current.wait(until: .after(Self.pollPause)) == .timedOut
  }

  private var accepting: [Member] { answers.filter { $0.value == .done }.map(\.key) }

  private func awaited(beside holders: [Member]) -> [Member] {
    let layouts = coordinator.acceptors.layouts
    guard Instant.now < deadline, layouts.epoch(of: key.slot.group) == layout.groups[key.slot.group].epoch else {
      return []
    }
    return layout.owners(of: key.slot, apartFrom: holders).filter { !layouts.isSilent($0) }
  }
}
