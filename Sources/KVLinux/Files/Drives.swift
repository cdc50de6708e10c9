/// Finds the serial numbers of the drives that back a file system, from sysfs and udev's database. The drives
/// themselves are never queried; the service's sandbox hides `/dev`.
struct Drives {
  /// The maximum number of stacked block devices to follow, such as LVM on LUKS on RAID.
  private static let depthMax = 8
  private static let serialNumbersMax = 4

  /// The directory that contains `sys` and `run`.
  var root = ""

  /// Returns the serial numbers of the mount's drives, separated by spaces, or nil if udev knows none.
  func serialNumbers(of mount: MountTable.Mount) -> String? {
    // Btrfs reports an anonymous device number, so the drive is found by the name of the mount's source.
    let device = mount.device.hasPrefix("0:") ? self.device(named: mount.source) : mount.device
    let numbers = Set(device.map { serialNumbers(of: $0, depth: 0) } ?? []).sorted().prefix(Self.serialNumbersMax)
    return numbers.isEmpty ? nil : numbers.joined(separator: " ")
  }

  private func serialNumbers(of device: String, depth: Int) -> [String] {
    let lower = depth < Self.depthMax ? names(in: "/sys/dev/block/\(device)/slaves") : []
    guard lower.isEmpty else {
      return lower.compactMap(self.device(ofKernelName:)).flatMap { serialNumbers(of: $0, depth: depth + 1) }
    }
    let properties = lines(of: "/run/udev/data/b\(device)")
    let found = ["E:ID_SCSI_SERIAL=", "E:ID_SERIAL_SHORT=", "E:ID_SERIAL="].compactMap { name in
      properties.first { $0.hasPrefix(name) }.map { String($0.dropFirst(name.count).prefix(64)) }
    }
    return Array(found.prefix(1))
  }

  private func device(named source: String) -> String? {
    guard source.hasPrefix("/dev/"), let name = source.split(separator: "/").last.map(String.init) else { return nil }
    guard source.hasPrefix("/dev/mapper/") else { return device(ofKernelName: name) }
    return names(in: "/sys/class/block").first { lines(of: "/sys/class/block/\($0)/dm/name") == [name] }.flatMap(
      device(ofKernelName:))
  }

  private func device(ofKernelName name: String) -> String? { lines(of: "/sys/class/block/\(name)/dev").first }

  private func names(in path: String) -> [String] { (try? Directory(path: root + path).names()) ?? [] }

  private func lines(of path: String) -> [String] {
    let bytes = (try? File(path: root + path).contents(bytesMax: 64 << 10)) ?? []
    return String(decoding: bytes, as: UTF8.self).split(separator: "\n").map(String.init)
  }
}

extension MountTable.Mount {
  /// The serial numbers of the mount's drives, as printed on their labels. Nil if they are unknown.
  package var serialNumber: String? { Drives().serialNumbers(of: self) }
}
