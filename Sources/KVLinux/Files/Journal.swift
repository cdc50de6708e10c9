import CLinux
import Glibc

extension Directory {
  /// Whether a sync of anything here makes durable, in their order, also all earlier changes to other files.
  ///
  /// So it is on ext4 with a journal on the same disk, whose transactions are one sequence. A journal on another disk, or one
  /// that is committed asynchronously, may be on the disk before the data that it tells of. False if nothing can be told.
  package var syncsInOrder: Bool {
    var status = stat()
    guard fstat(descriptor.number, &status) == 0, let disk = Self.diskName(status.st_dev),
      let task = Self.contents("/sys/fs/ext4/\(disk)/journal_task"), Int(task.dropLast()) != nil,
      commitsAsynchronously == false
    else { return false }
    return clinux_keeps_own_journal(descriptor.number) == 1
  }

  /// Whether the file system is mounted with ext4's `journal_async_commit`: a commit may then be on the disk before what it
  /// commits, for a moment. Nil if the mount is not found.
  package var commitsAsynchronously: Bool? {
    var status = stat()
    guard fstat(descriptor.number, &status) == 0, let mounts = Self.contents("/proc/self/mountinfo", bytesMax: 16 << 20)
    else { return nil }
    return Self.mountOptions(of: "\(clinux_major(status.st_dev)):\(clinux_minor(status.st_dev))", in: mounts)
      .map { $0.contains("journal_async_commit") }
  }

  /// A name for this boot and this mount of the file system. While it is the same, the kernel has all that was written here, synced
  /// or not. Nil except on ext4 and XFS, whose directories in sysfs get a new inode with each mount.
  package var mountIdentity: String? {
    var status = stat()
    // The service's sandbox hides /proc/sys, so its unit passes the id on.
    guard let boot = Self.contents("/proc/sys/kernel/random/boot_id") ?? Process.environment("KVNODE_BOOT_ID"),
      let line = boot.split(separator: "\n").first, fstat(descriptor.number, &status) == 0,
      let disk = Self.diskName(status.st_dev),
      let mount = ["ext4", "xfs"].compactMap({ try? File.status(ofPath: "/sys/fs/\($0)/\(disk)") }).first
    else { return nil }
    return "\(line.filter { $0 != "-" }) \(mount.inode)"
  }

  /// The options of the file system on the device of that number, as /proc/self/mountinfo lists them last in a line.
  static func mountOptions(of device: String, in mounts: String) -> [Substring]? {
    for line in mounts.split(separator: "\n") {
      let words = line.split(separator: " ")
      if words.count > 3, words[2] == device { return words.last?.split(separator: ",") }
    }
    return nil
  }

  /// What sysfs calls the disk with that number; nil for a file system that has none.
  private static func diskName(_ device: dev_t) -> Substring? {
    let number = "\(clinux_major(device)):\(clinux_minor(device))"
    let lines = contents("/sys/dev/block/\(number)/uevent")?.split(separator: "\n")
    return lines?.first { $0.hasPrefix("DEVNAME=") }?.dropFirst("DEVNAME=".count)
  }

  private static func contents(_ path: String, bytesMax: Int = 4096) -> String? {
    (try? File(path: path).contents(bytesMax: bytesMax)).map { String(decoding: $0, as: UTF8.self) }
  }
}
