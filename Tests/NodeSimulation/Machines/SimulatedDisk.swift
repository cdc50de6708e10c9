import KVCore
import KVLinux
import SimulatedSystem
import SimulationSupport
import Synchronization

/// A disk that forgets and fails. While a node runs, its files are real ones in a directory, and each change is recorded.
///
/// Each node gets new files, made from the records: the one before it still has the old ones open and locked.
final class SimulatedDisk: Sendable {
  /// What is wrong with a disk.
  struct Defects: Sendable {
    var isFull = false
    /// Whether it is full for values, as at `MinFree=`, while writes still succeed.
    var isAtReserve = false
    /// Whether only a few inodes are left.
    var lacksInodes = false
    var isReadOnly = false
    var failsToCreate = false
    /// The share of calls that fail with EIO or ENOSPC.
    var errorShare = 0.0
  }

  private struct State {
    var journal: DiskJournal
    var facts: [Int: SimulatedFacts] = [:]
    var defects = Defects()
    var badSectorInodes: Set<Int> = []
    var badInodes: Set<Int> = []
    var isUnreadable = false
    var needsRestart = false
    /// Files whose last change of an attribute has failed.
    var halfChangedInodes: Set<Int> = []
    var isMounted = false
    var mountCount = 0
    var interruption: (kinds: [SimulatedKind], act: @Sendable () throws -> Void)?
    var failure: (sparedCount: Int, count: Int, isChosen: @Sendable (DiskCall) -> Bool)?
  }

  private static let (inputOutputError, noSpace, readOnly): (CInt, CInt, CInt) = (5, 28, 30)

  let path: String
  private let driver: Driver
  private let fuse: Fuse
  private let hasIndex: Bool
  private let state: Mutex<State>

  /// Without `hasIndex`, the file of the index is not recorded, and no node finds that of the last one.
  init(path: String, _ order: DiskJournal.Order, _ driver: Driver, _ fuse: Fuse, hasIndex: Bool = false) {
    (self.path, self.driver, self.fuse, self.hasIndex) = (path, driver, fuse, hasIndex)
    state = Mutex(State(journal: DiskJournal(DiskImage(), order)))
  }

  var isMounted: Bool { state.withLock { $0.isMounted } }
  /// Whether a sync has failed, or both a change of attributes and its undoing. Then the store takes no changes before a restart.
  var needsRestart: Bool { state.withLock { $0.needsRestart } }
  /// What programs see now, as in a snapshot of the file system.
  var image: DiskImage { state.withLock { $0.journal.visible } }
  var journal: DiskJournal { state.withLock { $0.journal } }

  var defects: Defects {
    get { state.withLock { $0.defects } }
    set { state.withLock { $0.defects = newValue } }
  }

  /// Replaces the disk by one with that content.
  func replace(by image: DiskImage) { state.withLock { $0.journal = DiskJournal(image, $0.journal.order) } }

  /// Removes a name while no node runs. False if it is not there.
  @discardableResult
  func remove(_ path: [String]) -> Bool {
    var image = image
    guard image.inode(at: path) != nil, let directory = image.inode(at: path.dropLast()), let name = path.last else {
      return false
    }
    image.apply(.names([(DiskImage.Entry(name, in: directory), nil)]))
    replace(by: image)
    return true
  }

  /// Makes the bytes of a file unreadable for good, or its inode until `checkFileSystem`.
  func spoil(_ inode: Int, wholly: Bool) {
    simulated_system_expect_bad_files()
    _ = state.withLock { if wholly { $0.badInodes.insert(inode) } else { $0.badSectorInodes.insert(inode) } }
  }

  /// Makes the bytes of all files unreadable for the node, or readable again.
  func setUnreadable(_ isUnreadable: Bool) {
    simulated_system_expect_bad_files()
    state.withLock { $0.isUnreadable = isUnreadable }
  }

  /// As fsck, while no node runs: the names of bad inodes vanish, and no directory gets a new time.
  func checkFileSystem() {
    var image = image
    let bad = state.withLock { exchange(&$0.badInodes, with: []) }
    for (directory, inode) in image.inodes.enumerated() {
      for (name, inner) in inode.entries ?? [:] where bad.contains(inner) {
        image.apply(.names([(DiskImage.Entry(name, in: directory), nil)]))
      }
    }
    replace(by: image)
    simulated_system_mount_again()
  }

  /// For a new drive, whose inodes have the same numbers.
  func forgetBadFiles() { state.withLock { ($0.badInodes, $0.badSectorInodes) = ([], []) } }

  /// Keeps what was synced, and a choice of the rest.
  func losePower() { replace(by: imageAfterPowerCut()) }

  func imageAfterPowerCut() -> DiskImage {
    simulated_system_mount_again()
    return driver.draw { random in
      let share = random.pick([0, 0, 0.1, 0.5, 0.9])
      return journal.afterPowerCut { random.chance(share) }
    }
  }

  // MARK: Real files

  func mount() throws {
    let count = state.withLock { $0.mountCount }
    if count > 0 { try Process.rename(path, to: "\(path)-\(count)") }
    var paths: [Int: String] = [:]
    try write(DiskImage.root, of: image, as: path, in: ".", &paths)
    state.withLock {
      ($0.isMounted, $0.needsRestart, $0.halfChangedInodes, $0.mountCount) = (true, false, [], count + 1)
    }
  }

  func unmount() {
    state.withLock { $0.isMounted = false }
    SystemCalls.forget(self)
  }

  private func write(
    _ number: Int, of image: DiskImage, as name: String, in parent: String, _ paths: inout [Int: String]
  ) throws {
    let (inode, path) = (image.inodes[number], "\(parent)/\(name)")
    let directory = try Directory(path: parent)
    if let first = paths.updateValue(path, forKey: number) { return try directory.link(File(path: first), as: name) }
    SystemCalls.announce(number, of: self)
    guard let entries = inode.entries else {
      let file = try directory.createFile(name)
      try inode.bytes.withBytes { try file.write($0, at: 0) }
      for (name, bytes) in inode.attributes { try file.setAttribute(name, bytes) }
      return
    }
    _ = try directory.makeDirectory(name)
    for (name, inner) in entries { try write(inner, of: image, as: name, in: path, &paths) }
  }

  // MARK: System calls

  func facts(of inode: Int) -> SimulatedFacts {
    let isOfNode = fuse.isNodeRunning
    return state.withLock { state in
      var facts = state.facts[inode] ?? SimulatedFacts()
      (facts.inode, facts.is_full, facts.syncs_in_order) = (
        UInt64(inode), state.defects.isFull || state.defects.isAtReserve, state.journal.order == .journal
      )
      (facts.has_index, facts.lacks_inodes) = (hasIndex, state.defects.lacksInodes)
      facts.has_bad_sector = isOfNode && state.isUnreadable || state.badSectorInodes.contains(inode)
      facts.is_bad_inode = isOfNode && state.badInodes.contains(inode)
      return facts
    }
  }

  /// Has another program act just before the next call of these kinds. If it throws, that call fails.
  func before(_ kinds: SimulatedKind..., act: @escaping @Sendable () throws -> Void) {
    state.withLock { $0.interruption = (kinds, act) }
  }

  /// Has `count` of the node's chosen calls fail, after so many of them have succeeded.
  func fail(count: Int = 1, after sparedCount: Int = 0, _ isChosen: @escaping @Sendable (DiskCall) -> Bool) {
    state.withLock { $0.failure = (sparedCount, count, isChosen) }
  }

  private func isChosenToFail(_ call: DiskCall) -> Bool {
    guard let (sparedCount, count, isChosen) = state.withLock({ $0.failure }), count > 0, isChosen(call) else {
      return false
    }
    fail(count: sparedCount == 0 ? count - 1 : count, after: max(sparedCount - 1, 0), isChosen)
    return sparedCount == 0
  }

  /// The errno with which a call fails, or 0. Defects spare the simulation's own calls.
  func admit(_ call: DiskCall) -> CInt {
    let interruption = state.withLock {
      $0.interruption?.kinds.contains(call.kind) == true ? $0.interruption.take() : nil
    }
    do { try interruption?.act() } catch { return Self.noSpace }
    guard fuse.isNodeRunning else { return 0 }
    if call.kind != .read, fuse.burn(isSync: call.isSync) { return Self.inputOutputError }
    let defects = defects
    if defects.isReadOnly, call.kind != .read, !call.isSync { return Self.readOnly }
    if defects.failsToCreate, call.kind == .createFile { return Self.inputOutputError }
    let grows = [.write, .allocate].contains(call.kind) && needsBlock(call) || call.kind == .createDirectory
    if defects.isFull, grows { return Self.noSpace }
    guard isChosenToFail(call) || driver.draw({ $0.chance(defects.errorShare) }) else { return 0 }
    driver.note("calls failed", "\(path) fails a call of kind \(call.kind.rawValue)")
    state.withLock { state in
      if call.isSync { state.journal.failSync(call.inode) }
      let isUndoing = call.changesAttribute && !state.halfChangedInodes.insert(call.inode).inserted
      if call.isSync || isUndoing { state.needsRestart = true }
    }
    return call.kind == .read ? Self.inputOutputError : driver.draw { $0.pick([Self.inputOutputError, Self.noSpace]) }
  }

  private func needsBlock(_ call: DiskCall) -> Bool {
    let byteCount = state.withLock { $0.journal.visible.inodes[call.inode].bytes.count }
    return (call.offset + call.count + 4095) / 4096 > (byteCount + 4095) / 4096
  }

  /// Records a call that has succeeded. Returns the inode that it has created.
  func record(_ call: DiskCall) -> Int? {
    let (now, isOfNode) = (Instant.wallNanoseconds, fuse.isNodeRunning)
    return state.withLock { state in
      let created = state.journal.record(call)
      if call.changesAttribute { state.halfChangedInodes.remove(call.inode) }
      // Rot leaves a file's times as they are.
      guard isOfNode, !call.isSync else { return created }
      if let created { state.facts[created, default: SimulatedFacts()].created = now }
      for case let inode? in [call.inode, created ?? call.otherInode] {
        state.facts[inode, default: SimulatedFacts()].changed = now
        if !call.changesAttribute { state.facts[inode]?.modified = now }
      }
      return created
    }
  }
}

extension DiskJournal {
  fileprivate mutating func record(_ call: DiskCall) -> Int? {
    let entry = DiskImage.Entry(call.name ?? "", in: call.inode)
    let other = DiskImage.Entry(call.otherName ?? "", in: call.otherInode ?? 0)
    switch call.kind {
    case .read: break
    case .write: apply(.write(call.inode, offset: call.offset, call.bytes[...]))
    case .truncate: apply(.resize(call.inode, byteCount: call.count))
    case .allocate: apply(.resize(call.inode, byteCount: max(call.count, visible.inodes[call.inode].bytes.count)))
    case .setAttribute: apply(.attribute(call.inode, name: call.name ?? "", call.bytes))
    case .removeAttribute: apply(.attribute(call.inode, name: call.name ?? "", nil))
    case .createFile, .createDirectory:
      let created = create(isDirectory: call.kind == .createDirectory)
      if call.name != nil { apply(.names([(entry, created)])) }
      return created
    case .link: apply(.names([(entry, call.otherInode)]))
    case .unlink: apply(.names([(entry, nil)]))
    case .rename: apply(.names([(entry, nil), (other, visible[entry])]))
    case .exchange: apply(.names([(entry, visible[other]), (other, visible[entry])]))
    case .writeOut: writeOut(call.inode)
    case .sync: sync(call.inode)
    case .syncAll: syncAll()
    }
    return nil
  }
}
