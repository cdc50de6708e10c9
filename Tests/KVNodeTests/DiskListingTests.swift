import KVLinux
import Testing

@testable import kvnode

struct DiskListingTests {
  private let mounts = MountTable(
    ["/", "/mnt/d1", "/mnt/d 2", "/mnt/d\nwritable", "/data1", "/srv/a/d"].map {
      .init(path: $0, device: $0, source: "")
    })

  /// The root directory is never opened, and no name reaches the unit that could mean something there.
  @Test(arguments: [("/mnt/d*", "/mnt/d1", "/mnt"), ("/data?", "/data1", "/data1"), ("/srv/*/d", "/srv/a/d", "/srv")])
  func opensTheDirectoryAboveTheDisks(pattern: String, disk: String, writable: String) {
    #expect(DiskListing.text([pattern], mounts) == "pattern \(pattern)\ndisk \(disk)\nwritable \(writable)\n")
  }

  @Test func opensNothingWithoutTheSetting() { #expect(DiskListing.text([], mounts) == "") }
}
