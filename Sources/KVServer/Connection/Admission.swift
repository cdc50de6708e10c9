import KVCore
import KVLinux
import Synchronization

/// Enforces the limits on connections. Clients and peers are counted separately, so that neither can shut the other
/// out.
///
/// Only a connection's first request shows whether it comes from a peer, so undecided connections may wait beyond the
/// limit for clients. One rule applies to all roles: at the limit, the connection that has been idle longest is
/// evicted.
final class Admission: Sendable {
  /// The maximum numbers of connections.
  struct Limits: Sendable, Equatable {
    let clientsMax: Int
    let peersMax: Int
  }

  /// The memory budget that all clients' requests share.
  let memory = MemoryBudget()
  fileprivate let table = Mutex(ConnectionTable())

  /// The numbers of client and peer connections that are being served.
  var counts: (clients: Int, peers: Int) { table.withLock { ($0[.client].count, $0[.peer].count) } }

  /// How many connections are being served.
  var servedCount: Int { table.withLock { $0[.client].count + $0[.peer].count } }

  /// Returns the refusals that are recent enough to be reported.
  func recentRefusals(at now: Instant = .now) -> ConnectionRefusals? {
    table.withLock { $0.refusals }.flatMap { $0.isRecent(at: now) ? $0 : nil }
  }

  /// Returns a place for a new connection, or nil if so many connections arrive at once that none is available.
  func acquirePermit(_ limits: Limits, at now: Instant = .now) -> ConnectionPermit? {
    let interrupter = Interrupter()
    return updateTable { $0.enter(interrupter, limits, now) }.map { ConnectionPermit(self, limits, $0, interrupter) }
  }

  /// Changes the table, and then wakes the connection that the change evicted, if any.
  fileprivate func updateTable<Result: Sendable>(_ change: (inout ConnectionTable) -> Result) -> Result {
    let (result, evicted) = table.withLock { (change(&$0), $0.evicted.take()) }
    evicted?.interrupt()
    return result
  }
}

/// The open connections, indexed by connection number.
private struct ConnectionTable {
  /// The kind of a connection, which determines the limit that it counts against.
  enum Role: Int, CaseIterable {
    case client, peer, undecided
    /// A peer that occupies a client's place because no peer's place was free. It keeps the place only until a client
    /// needs it.
    case guest
  }

  /// The connections of one role.
  struct Pool {
    var count = 0
    var idle = IdleQueue()
    /// Evicted connections that are not closed yet, and so still have descriptors.
    var leavingCount = 0
  }

  /// The state of one connection.
  struct Entry {
    let role: Role
    let interrupter: Interrupter
    var idleSince = Instant(nanoseconds: 0)
    var isEvicted = false
    /// Whether the connection holds a client's place before its first request, which may show that it is a peer.
    var isProvisional = false

    /// The pool in which the connection is counted.
    var pool: Role { role == .guest ? .client : role }
  }

  private static let undecidedLimitMin = 32
  /// Other hosts open connections in bursts when their clients begin uploads together: up to two for each copy.
  private static let undecidedPerClient = 8
  private static let leavingMax = 32
  /// The minimum idle time before a client can be evicted. A client that sends requests more often keeps its place.
  private static let clientIdleMin = Duration.seconds(1)
  /// The time that new connections get to send their first requests, before they count against other clients.
  private static let firstRequestGrace = Duration.seconds(1)

  private(set) var entries: [Entry] = []
  /// Wakes the connection that the last change has evicted.
  var evicted: Interrupter?
  private(set) var refusals: ConnectionRefusals?
  private var provisionalCount = 0
  private var lastProvisionalAt = Instant(nanoseconds: 0)
  private var freeNumbers: [Int] = []
  private var pools = Role.allCases.map { _ in Pool() }

  subscript(role: Role) -> Pool { pools[role.rawValue] }

  mutating func enter(_ interrupter: Interrupter, _ limits: Admission.Limits, _ now: Instant) -> Int? {
    let role: Role = self[.client].count < limits.clientsMax ? .client : .undecided
    if role == .undecided, self[role].count >= undecidedMax(limits) {
      // Either this connection is refused, or the one that has waited longest.
      refusals = ConnectionRefusals(after: refusals, ofPeer: false, limits, at: now)
      guard evict(role) else { return nil }
    }
    if role == .client { (provisionalCount, lastProvisionalAt) = (provisionalCount + 1, now) }
    let entry = Entry(role: role, interrupter: interrupter, isProvisional: role == .client)
    let number = freeNumbers.popLast() ?? entries.count
    if number == entries.count { entries.append(entry) } else { entries[number] = entry }
    pools[role.rawValue].count += 1
    if role == .undecided { pools[role.rawValue].idle.append(number) }
    return number
  }

  /// Returns how many undecided connections may wait. A burst may use the places that peers leave free.
  private func undecidedMax(_ limits: Admission.Limits) -> Int {
    let burstMax = min(Self.undecidedPerClient * limits.clientsMax, limits.peersMax - self[.peer].count)
    return max(Self.undecidedLimitMin, limits.clientsMax, burstMax)
  }

  /// Assigns a connection the role that its request shows. Returns the connection's interrupter from now on, or nil if
  /// the limit for that role has been reached.
  mutating func assignRole(_ number: Int, as role: Role, _ limits: Admission.Limits, _ now: () -> Instant)
    -> Interrupter?
  {
    guard resume(number) else { return nil }
    let entry = entries[number]
    if entry.pool == .peer || entry.role == role && !entry.isProvisional { return entry.interrupter }
    if role == .peer, self[.peer].count >= limits.peersMax { _ = evict(.peer) }
    let pool: Role = role == .peer && self[.peer].count < limits.peersMax ? .peer : .client
    if pool == .client, !hasClientPlace(for: entry, limits, now), !evict(.guest), role == .client,
      let oldest = self[.client].idle.first, now().since(entries[oldest].idleSince) >= Self.clientIdleMin
    {
      _ = evict(.client)
    }
    guard pool == .peer || hasClientPlace(for: entry, limits, now) else {
      refusals = ConnectionRefusals(after: refusals, ofPeer: role == .peer, limits, at: now())
      return nil
    }
    release(number)
    // An undecided connection may have been evicted just as its request arrived.
    entries[number] = Entry(
      role: role == pool ? role : .guest, interrupter: entry.isEvicted ? Interrupter() : entry.interrupter)
    pools[pool.rawValue].count += 1
    return entries[number].interrupter
  }

  /// Returns whether a connection that has sent a request may keep or take a client's place. Provisional connections
  /// do not count while they are new, because peers' connections would then displace clients that are within the limit.
  private func hasClientPlace(for entry: Entry, _ limits: Admission.Limits, _ now: () -> Instant) -> Bool {
    if entry.pool == .client, !entry.isProvisional { return true }
    let ignoresProvisional = entry.isProvisional || now().since(lastProvisionalAt) < Self.firstRequestGrace
    return self[.client].count - (ignoresProvisional ? provisionalCount : 0) < limits.clientsMax
  }

  mutating func markIdle(_ number: Int, at now: Instant) {
    guard !entries[number].isEvicted else { return }
    entries[number].idleSince = now
    pools[entries[number].role.rawValue].idle.append(number)
  }

  mutating func resume(_ number: Int) -> Bool {
    let role = entries[number].role
    if role == .undecided { return true }
    pools[role.rawValue].idle.remove(number)
    return !entries[number].isEvicted
  }

  mutating func leave(_ number: Int) {
    release(number)
    freeNumbers.append(number)
  }

  private mutating func release(_ number: Int) {
    let entry = entries[number]
    pools[entry.role.rawValue].idle.remove(number)
    if entry.isProvisional, !entry.isEvicted { provisionalCount -= 1 }
    if entry.isEvicted { pools[entry.role.rawValue].leavingCount -= 1 } else { pools[entry.pool.rawValue].count -= 1 }
  }

  private mutating func evict(_ role: Role) -> Bool {
    guard self[role].leavingCount < Self.leavingMax, let number = self[role].idle.first else { return false }
    release(number)
    entries[number].isEvicted = true
    pools[role.rawValue].leavingCount += 1
    evicted = entries[number].interrupter
    return true
  }
}

/// A connection's entry in `Admission`, which is released when this value is destroyed.
struct ConnectionPermit: ~Copyable, Sendable {
  private let admission: Admission
  private let limits: Admission.Limits
  private let number: Int
  /// Ends the connection's wait if it is evicted.
  private(set) var interrupter: Interrupter

  fileprivate init(_ admission: Admission, _ limits: Admission.Limits, _ number: Int, _ interrupter: Interrupter) {
    self.admission = admission
    self.limits = limits
    self.number = number
    self.interrupter = interrupter
  }

  /// The memory budget that all clients' requests share.
  var memory: MemoryBudget { admission.memory }

  /// True while the connection is over the limit for clients and waits for its first request to be admitted or refused.
  var isUndecided: Bool { admission.table.withLock { $0.entries[number].role == .undecided } }

  /// Records whether a request came from a peer or from a client. Returns false if there is no place for that role.
  mutating func assignRole(asPeer isPeer: Bool, at now: @autoclosure () -> Instant = .now) -> Bool {
    let settled = admission.updateTable { $0.assignRole(number, as: isPeer ? .peer : .client, limits, now) }
    if let settled { interrupter = settled }
    return settled != nil
  }

  /// Marks the connection as idle until its next request.
  mutating func markIdle(at now: Instant = .now) { admission.table.withLock { $0.markIdle(number, at: now) } }

  /// Marks the connection as active because its next request has arrived. Returns false if the connection was evicted
  /// in the meantime.
  func resume() -> Bool { admission.table.withLock { $0.resume(number) } }

  deinit { admission.table.withLock { [number] in $0.leave(number) } }
}
