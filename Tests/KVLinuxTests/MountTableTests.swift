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

  @Test func aDamagedLineSpoilsNoOther() {
    for round in 0..<200 {
      var (random, bytes) = (SeededGenerator(round: round, 58), Array(Self.text.utf8))
      random.spoil(&bytes)
      let table = MountTable(parsing: bytes + "\n9 1 9:9 / /last rw - xfs /dev/z rw\n".utf8)
      #expect(table.disks(matching: ["/*", "/*/*"]).contains { $0.source == "/dev/z" })
    }
  }
}
