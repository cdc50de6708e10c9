import CLinux
import Glibc

extension Directory {
  /// Whether syncing any file of this file system also makes all earlier changes to other files durable, in order.
  ///
  /// This is true of ext4 with its journal on the same disk, because its transactions form a single sequence. An
  /// external or asynchronously committed journal may reach the disk before the data that it refers to. False if the
  /// configuration cannot be determined.
  package var syncsInOrder: Bool {
    var status = stat()
    guard fstat(descriptor.number, &status) == 0, let disk = Self.diskName(status.st_dev),
      let task = Self.contents("/sys/fs/ext4/\(disk)/journal_task"), Int(task.dropLast()) != nil,
      commitsAsynchronously == false
    else { return false }
    return clinux_keeps_own_journal(descriptor.number) == 1
  }

  /// Whether the file system is mounted with ext4's `journal_async_commit`, with which a commit record may briefly be
  /// on disk before the blocks that it commits. Nil if the mount is not found.
  package var commitsAsynchronously: Bool? {
    var status = stat()
    guard fstat(descriptor.number, &status) == 0, let mounts = Self.contents("/proc/self/mountinfo", bytesMax: 16 << 20)
    else { return nil }
    return Self.mountOptions(of: "\(clinux_major(status.st_dev)):\(clinux_minor(status.st_dev))", in: mounts)
      .map { $0.contains("journal_async_commit") }
  }

  /// An identifier of this boot and this mount of the file system. As long as it is unchanged, the kernel still has
  /// everything that was written here, synced or not. Nil except on ext4 and XFS, whose sysfs directories get a new
  /// inode with each mount.
  package var mountIdentity: String? {
    var status = stat()
    // The service's sandbox hides /proc/sys, so the systemd unit passes the boot ID in the environment.
    guard let boot = Self.contents("/proc/sys/kernel/random/boot_id") ?? Process.environment("KVNODE_BOOT_ID"),
      let line = boot.split(separator: "\n").first, fstat(descriptor.number, &status) == 0,
      let disk = Self.diskName(status.st_dev),
      let mount = ["ext4", "xfs"].compactMap({ try? File.status(ofPath: "/sys/fs/\($0)/\(disk)") }).first
    else { return nil }
    return "\(line.filter { $0 != "-" }) \(mount.inode)"
  }

  /// Returns the options of the file system on `device` (`major:minor`), which are the last field of its line in
  /// /proc/self/mountinfo.
  static func mountOptions(of device: String, in mounts: String) -> [Substring]? {
    for line in mounts.split(separator: "\n") {
      let words = line.split(separator: " ")
      if words.count > 3, words[2] == device { return words.last?.split(separator: ",") }
    }
    return nil
  }

  /// Returns the name of a block device in sysfs, or nil if the file system has no block device.
  private static func diskName(_ device: dev_t) -> Substring? {
    let number = "\(clinux_major(device)):\(clinux_minor(device))"
    let lines = contents("/sys/dev/block/\(number)/uevent")?.split(separator: "\n")
    return lines?.first { $0.hasPrefix("DEVNAME=") }?.dropFirst("DEVNAME=".count)
  }

  private static func contents(_ path: String, bytesMax: Int = 4096) -> String? {
    (try? File(path: path).contents(bytesMax: bytesMax)).map { String(decoding: $0, as: UTF8.self) }
  }
}
