import KVLinux
import TestSupport
import Testing

/// `kvctl/backup-proofs.bats` tests the removal after Ctrl-C and after a kill.
@Suite struct ScratchDirectoryTests {
  @Test(arguments: ["plain.", "-a b\n$(false) '*\"."])
  func isPrivateAndIsRemovedWithItsContents(prefix: String) throws {
    let parent = try TemporaryDirectory()
    do {
      let scratch = try ScratchDirectory(in: parent.path, prefix: prefix)
      let path = scratch.path
      let status = try #require(try File.status(ofPath: path))
      #expect(status.isDirectory && !status.isOpenToOthers)
      _ = try Directory(path: scratch.path).makeAndOpen("inner").createFile("file")
    }
    #expect(try Directory(path: parent.path).namesByInode() == [])
  }

  @Test func removesOnlyItsOwnDirectory() throws {
    let parent = try TemporaryDirectory()
    let first = try ScratchDirectory(in: parent.path, prefix: "same.")
    let second = try ScratchDirectory(in: parent.path, prefix: "same.")
    _ = consume first
    let left = try Directory(path: parent.path).namesByInode()
    let path = second.path
    #expect(left.count == 1 && path.hasSuffix("/\(left[0])"))
  }

  @Test func failsIfTheParentIsMissing() throws {
    let parent = try TemporaryDirectory()
    let error = #expect(throws: SystemError.self) { _ = try ScratchDirectory(in: "\(parent.path)/absent", prefix: "") }
    #expect(error?.isAbsent == true)
  }
}
