import KVLinux
import KVStore
import Logging

/// All that sees to it that the nodes go by one layout, and that values are where it says.
///
/// From a changed `[Peers]` to values in their new places:
/// 1. `LayoutExchange` tells the other hosts what this host's file asks for and how it is; `HeardHosts` keeps what they tell.
/// 2. `LayoutProposer` has the next layout decided if `LayoutPlan` says that one is due and that it is this host's turn.
/// 3. `Layouts` votes about it, writes the decided layout and has the node follow it. The order of these steps ensures that a key
///    never has the owners of two layouts at the same time.
/// 4. `GroupMover` fetches the groups that this host is to own: it asks a majority of the present owners for their keys, page by page,
///    and finds out what is decided, key by key (`GroupSurvey`). `KeyMover` has a round settle what the owners do not agree on, and
///    brings the bytes at the pace that `MovePace` allows.
/// 5. A group switches once a majority of its next owners has all of it, and so has every other one that is there; one that is not is
///    waited for ten minutes. `GroupSweeper` then removes what has become others'.
///
/// A disk is its id: a host that comes back with another disk is a change of the list, which no file has to ask for if there are copies.
package struct LayoutKeeper: Sendable {
  package let layouts: Layouts
  package let desk: MessageDesk
  package let runner: RoundRunner
  package let writes: Writes
  package let orders: LayoutOrders
  package let repair: RepairLoop
  private let exchange: LayoutExchange
  private let proposer: LayoutProposer
  private let mover: GroupMover
  private let sweeper: GroupSweeper
  private let rooms: Rooms

  package init(
    _ store: Store, _ current: CurrentCluster, _ stranded: StrandedValues, _ joining: JoiningRecord,
    _ peers: PeerClient,
    _ metrics: Metrics, _ rooms: Rooms, _ logger: Logger
  ) throws {
    let layouts = try Layouts(store, current, stranded, joining, logger: logger)
    let calls = RegisterCalls(
      layouts: layouts, registers: Registers(store), store: store, peers: peers,
      missed: RepairQueue { layouts.known?.hasCopies == true })
    let errands = peers.errands
    let runner = RoundRunner(
      calls: calls, store: store, network: rooms.network, errands: errands)
    writes = Writes(layouts: layouts, runner: runner)
    let desk = MessageDesk(
      layouts: layouts, calls: calls, writes: writes, errands: errands, network: rooms.network,
      transfers: TransferTracker(layouts))
    (self.layouts, self.runner, self.desk, self.rooms) = (layouts, runner, desk, rooms)
    exchange = LayoutExchange(layouts: layouts, desk: desk)
    proposer = LayoutProposer(
      layouts: layouts, store: store, peers: peers, desk: desk, network: rooms.network)
    orders = LayoutOrders(layouts: layouts, proposer: proposer)
    mover = GroupMover(
      layouts: layouts,
      keys: KeyMover(
        calls: calls, runner: runner, pace: MovePace(current, metrics) { metrics.countMoved(byteCount: $0) },
        metrics: metrics), desk: desk,
      network: rooms.network)
    sweeper = GroupSweeper(layouts: layouts, calls: calls)
    repair = RepairLoop(runner, current, metrics, rooms, logger)
  }

  /// Goes by another configuration, and compares its list with those of the other hosts at once.
  package func reloaded() async {
    await withTaskExecutorPreference(rooms.disk) { () async in layouts.reloaded() }
    await withTaskExecutorPreference(rooms.network) { () async in await exchange.tellAll() }
  }

  /// Works until the task is cancelled.
  package func run() async {
    await withDiscardingTaskGroup { group in
      group.addTask(executorPreference: rooms.network) { [runner] in await runner.errands.run() }
      group.addTask(executorPreference: rooms.network) { [exchange] in await exchange.run() }
      group.addTask(executorPreference: rooms.network) { [proposer] in await proposer.run() }
      group.addTask(executorPreference: rooms.network) { [mover] in await mover.run() }
      group.addTask(executorPreference: rooms.network) { [sweeper] in await sweeper.run() }
      group.addTask(executorPreference: rooms.network) { [repair] in await repair.run() }
    }
  }
}
