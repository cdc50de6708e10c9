import Testing

@testable import kvctl

@Suite struct NonSharingDiskTests {
  @Test func isExtractedFromTheLinesOfHosts() {
    let disk = NonSharingDisk(host: "node2", path: "/mnt/disk1")
    var lines = ["node2: 1 disk: /mnt/disk1", disk.line, "node3: has its files already"]
    #expect(NonSharingDisk.extract(from: &lines) == [disk])
    #expect(lines == ["node2: 1 disk: /mnt/disk1", "node3: has its files already"])
  }

  @Test func namesOnlyTheFirstDisks() throws {
    #expect(NonSharingDisk.note(about: []) == nil)
    let note = try #require(NonSharingDisk.note(about: (1...12).map { NonSharingDisk(host: "a", path: "/d\($0)") }))
    #expect(note.contains(" on a:/d1, a:/d2, a:/d3, a:/d4 and 8 more, "))
  }

  @Test func reportsNothingIfItCannotProbe() {
    #expect(NonSharingDisk.probe("/proc", on: "node1") == nil)
  }
}
