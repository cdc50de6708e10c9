import KVCore
import SimulatedSystem
import Synchronization

/// A call about a file of a simulated disk, whose numbers the inodes are.
struct DiskCall {
  let kind: SimulatedKind
  let inode: Int
  var name: String?
  var otherInode: Int?
  var otherName: String?
  var bytes: [UInt8] = []
  let count: Int
  let offset: Int

  var isSync: Bool { kind == .sync || kind == .syncAll || kind == .writeOut }
  var changesAttribute: Bool { kind == .setAttribute || kind == .removeAttribute }
}

/// The bridge from the replaced functions of libc to the disk that a file lies on.
///
/// The unsafe code is sound because the pointers of a call are the arguments of a system call that is in progress, and are copied here.
enum SystemCalls {
  private typealias Place = (disk: SimulatedDisk, inode: Int)

  /// By the kernel's inodes.
  private static let places = Mutex<[UInt64: Place]>([:])
  /// What the next file or directory that is created outside all disks stands for.
  private static let announced = Mutex<Place?>(nil)

  static func intercept() {
    unsafe simulated_system_set_disks(
      SimulatedDisks(
        admit: { unsafe SystemCalls.admit($0) }, record: { unsafe SystemCalls.record($0) },
        describe: { SystemCalls.place(of: $0).map { $0.disk.facts(of: $0.inode) } ?? SimulatedFacts() }))
  }

  /// Says which inode of a disk that is being mounted is created next.
  static func announce(_ inode: Int, of disk: SimulatedDisk) { announced.withLock { $0 = (disk, inode) } }

  /// Takes a disk's files out of the simulation.
  static func forget(_ disk: SimulatedDisk) { places.withLock { $0 = $0.filter { $0.value.disk !== disk } } }

  private static func place(of inode: UInt64) -> Place? { places.withLock { $0[inode] } }

  private static func admit(_ call: SimulatedCall) -> CInt {
    guard let (disk, inode) = unsafe place(of: call.inode), disk.isMounted else { return 0 }
    return unsafe disk.admit(DiskCall(kind: call.kind, inode: inode, count: call.count, offset: call.offset))
  }

  private static func record(_ call: SimulatedCall) {
    let (kind, other) = unsafe (call.kind, call.other_inode)
    var created = announced.withLock { $0.take() }
    if let (disk, inode) = unsafe place(of: call.inode), disk.isMounted {
      let copied = unsafe DiskCall(
        kind: kind, inode: inode, name: call.name.map { unsafe String(cString: $0) },
        otherInode: place(of: other)?.inode,
        otherName: call.other_name.map { unsafe String(cString: $0) },
        bytes: Array(UnsafeRawBufferPointer(start: call.bytes, count: call.bytes == nil ? 0 : call.count)),
        count: call.count, offset: call.offset)
      created = disk.record(copied).map { (disk, $0) }
    }
    if kind == .createFile || kind == .createDirectory { places.withLock { $0[other] = created } }
  }
}
