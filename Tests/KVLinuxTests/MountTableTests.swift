import TestSupport
import Testing

@testable import KVLinux

@Suite struct MountTableTests {
  private static let text = #"""
    21 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw
    22 21 8:2 / /mnt rw - ext4 /dev/sda2 rw
    23 22 8:160 / /mnt/disk10 rw shared:2 master:1 - xfs /dev/sdk rw,attr2
    24 22 0:40 / /mnt/disk2 rw - autofs systemd-1 rw
    25 24 8:32 / /mnt/disk2 rw - ext4 /dev/sdc rw
    26 22 8:1 /srv /mnt/disk3 rw - ext4 /dev/sda1 rw
    27 22 8:2 /disk4 /mnt/disk4 rw - ext4 /dev/sda2 rw
    28 25 8:48 / /mnt/disk2/inner rw - ext4 /dev/sdd rw
    29 22 0:41 / /mnt/a\040b\134 rw - tmpfs  rw
    """#
  private let table = MountTable(parsing: Array(text.utf8))

  @Test func disksAreTheTopmostMountsOfFileSystemsOfTheirOwn() {
    #expect(
      table.disks(matching: ["/mnt/disk*", "/mnt/disk2", "/"]) == [
        .init(path: "/mnt/disk2", device: "8:32", source: "/dev/sdc"),
        .init(path: "/mnt/disk10", device: "8:160", source: "/dev/sdk"),
      ])
  }

  @Test(arguments: [("/mnt/disk2/kvnode", "8:32"), ("/mnt/disk20", "8:2"), ("/var", "8:1"), (#"/mnt/a b\/c"#, "0:41")])
  func findsTheMountOfAPath(path: String, device: String) {
    #expect(table.mount(holding: path)?.device == device)
  }

  @Test func aMountThatALaterOneHidesIsNoDisk() {
    let text = Self.text + "\n30 22 8:64 / /mnt rw - ext4 /dev/sde rw\n31 30 8:80 / /mnt/disk5 rw - ext4 /dev/sdf rw"
    let table = MountTable(parsing: Array(text.utf8))
    #expect(table.disks(matching: ["/mnt/disk*", "/mnt/*/inner"]).map(\.source) == ["/dev/sdf"])
    #expect(table.mount(holding: "/mnt/disk2/kvnode")?.source == "/dev/sde")
  }

  @Test func namesTmpfsAndThePoolsOfZFS() {
    let table = MountTable(parsing: Array((Self.text + "\n30 22 0:50 / /mnt/disk5 rw - zfs tank/a rw").utf8))
    #expect(table.disks(matching: ["/mnt/disk*"]).map(table.pool) == [nil, "tank", nil])
    #expect(table.unsuitabilityReason(to: "/mnt/disk5/kvnode")?.contains("ZFS") == true)
    #expect(table.unsuitabilityReason(to: #"/mnt/a b\/c"#)?.contains("tmpfs") == true)
    #expect(table.unsuitabilityReason(to: "/mnt/disk2") == nil)
  }

  /// LVM on LUKS on a partition, with ext4 and with btrfs; and btrfs on the partition itself.
  @Test(arguments: [("253:1", "/dev/mapper/vg-lv"), ("0:50", "/dev/mapper/vg-lv"), ("0:51", "/dev/sdb1")])
  func findsTheSerialNumberBelowOtherLayers(device: String, source: String) throws {
    let temporary = try TemporaryDirectory()
    let files = [
      "sys/class/block/dm-1/dm/name": "vg-lv", "sys/class/block/dm-1/dev": "253:1", "sys/class/block/dm-0/dev": "253:0",
      "sys/class/block/sdb1/dev": "8:17", "sys/dev/block/253:1/slaves/dm-0": "", "sys/dev/block/253:0/slaves/sdb1": "",
      "run/udev/data/b8:17": "E:ID_SERIAL=Model_ZL2A7\nE:ID_SERIAL_SHORT=ZL2A7",
    ]
    for (path, text) in files {
      let names = path.split(separator: "/").map(String.init)
      var directory = try Directory(path: temporary.path)
      for name in names.dropLast() { directory = try directory.makeAndOpen(name) }
      try directory.replaceFile(names[names.count - 1], by: "new", Array("\(text)\n".utf8))
    }
    #expect(
      Drives(root: temporary.path).serialNumbers(of: .init(path: "/mnt", device: device, source: source)) == "ZL2A7")
  }

  @Test func aDamagedLineSpoilsNoOther() {
    for round in 0..<200 {
      var (random, bytes) = (SeededGenerator(round: round, 58), Array(Self.text.utf8))
      random.spoil(&bytes)
      let table = MountTable(parsing: bytes + "\n9 1 9:9 / /last rw - xfs /dev/z rw\n".utf8)
      #expect(table.disks(matching: ["/*", "/*/*"]).contains { $0.source == "/dev/z" })
    }
  }
}
