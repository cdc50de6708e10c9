import KVCluster
import KVCore
import KVLinux

/// The file `former`, which records the member lists that a disk has followed up to a given layout version. It
/// identifies leftover values that the disk once owned. docs/internals/formats.md specifies it.
package struct FormerListsFile: Equatable, Sendable {
  package static let countMax = 16
  private static let bytesMax = countMax * Layout.writtenBytesMax
  private static let heading = Array("kvnode former 1\n".utf8)

  package let cluster: ClusterID
  package let version: UInt64
  package let lists: [MemberList]

  package init(_ lists: [MemberList], upTo layout: Layout) {
    (cluster, version, self.lists) = (layout.cluster, layout.version, lists)
  }

  /// Reads the file. Returns nil if it is missing or unreadable; values that it would account for then stay and count
  /// as stranded.
  package init?(in root: borrowing Directory) {
    guard let bytes = try? root.contents(of: StoreName.formerMemberLists, bytesMax: Self.bytesMax),
      var reader = LayoutFile.body(of: bytes, after: Self.heading)
    else { return nil }
    do throws(ByteReader.Malformed) {
      cluster = try reader.cluster()
      version = try reader.integer64()
      lists = try reader.list(max: Self.countMax, MemberList.init(reading:))
      try reader.end()
    } catch {
      return nil
    }
  }

  /// Writes the file durably.
  package func write(in root: borrowing Directory) throws(SystemError) {
    var writer = ByteWriter()
    writer.write(cluster)
    writer.write(version)
    writer.write(lists) { $1.write(to: &$0) }
    try root.replaceFile(
      StoreName.formerMemberLists, by: StoreName.newFormerMemberLists,
      LayoutFile.framed(writer.bytes, after: Self.heading), spareBytes: 4096)
  }
}
