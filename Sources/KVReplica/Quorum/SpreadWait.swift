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

  /// The owners elsewhere that answer greetings, unless one of them has the write.
  private var awaited: [Member] {
    let layouts = coordinator.acceptors.layouts
    guard Instant.now < deadline, layouts.epoch(of: key.slot.group) == layout.groups[key.slot.group].epoch else {
      return []
    }
    return layout.owners(of: key.slot, apartFrom: answers.filter { $0.value == .done }.map(\.key)).filter {
      !layouts.isSilent($0)
    }
  }

  var awaitsAnswer: Bool { awaited.contains { answers[$0] == nil } }

  /// An owner that was killed refuses all ballots below its horizon, and gets the write by a repair.
  nonisolated(nonsending) func awaitRepair() async {
    guard case .accept(let ballot, _) = request else { return }
    while case let refusing = awaited.filter({ if case .outbid? = answers[$0] { true } else { false } }),
      !refusing.isEmpty
    {
      let cluster = coordinator.acceptors.layouts.current.value
      for (member, reply) in await coordinator.answers(to: .read, key, of: refusing, layout) {
        guard case .answer(.holds(let state), _) = reply, state.ballot < ballot else { return }
        _ = await coordinator.acceptors.peers.ask(.look(key), of: member, cluster)
      }
      guard await IOExecutor.current.wait(until: .after(Self.pollPause)) == .timedOut else { return }
    }
  }
}
