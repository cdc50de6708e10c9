import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// The file `layout` in the data directory, which holds this disk's vote on the layout, the layout in force, and the
/// last known addresses of its hosts. docs/internals/formats.md specifies it.
package enum LayoutFile {
  /// The decoded contents of the file.
  package struct Contents: Equatable, Sendable {
    package var record = LayoutAcceptor.Record()
    /// The addresses of the hosts that the layout names, including hosts that are no longer in the peer list. Before
    /// there is a layout, the hosts that the first layout must include.
    package var addresses: [Peer] = []
    /// The last known progress of each disk in the layout, by which a restored disk is detected.
    package var remembered: [RememberedDisk] = []

    package init(record: LayoutAcceptor.Record = .init(), addresses: [Peer] = [], remembered: [RememberedDisk] = []) {
      (self.record, self.addresses, self.remembered) = (record, addresses, remembered)
    }
  }

  /// The reason why the file cannot be used.
  package struct Unusable: DataDirectoryError, CustomStringConvertible {
    package let description: String
    package var isPermissionDenied = false
  }

  private static let heading = Array("kvnode layout 1\n".utf8)
  private static let bytesMax = 4 * Layout.writtenBytesMax
  private static let checksumBytes = 16
  /// The space that is held for the next write. It fits the two layouts that the file contains during a change, for 50
  /// hosts and more.
  private static let spareBytes = 64 << 10
  private static let spareBytesPerMember = 1024
  /// The maximum number of entries in `addresses` and in `remembered`.
  package static let hostsMax = 2 * Layout.membersMax

  /// Reads the file, and returns empty contents if it does not exist. Throws if it cannot be decoded, because a node
  /// that forgets its votes may undo what others have decided.
  package static func read(in root: borrowing Directory, _ path: String) throws(Unusable) -> Contents {
    let found: [UInt8]?
    do throws(SystemError) {
      found = try root.contents(of: StoreName.layout, bytesMax: bytesMax + 1)
    } catch {
      throw Unusable(
        description: "data directory \(path): its file 'layout': \(error)",
        isPermissionDenied: error.isPermissionDenied)
    }
    guard let found else { return Contents() }
    guard let contents = decode(found) else {
      throw Unusable(description: "data directory \(path): its file 'layout' is not what this version wrote")
    }
    return contents
  }

  /// Returns whether a node may start although it is missing from its own peer list, because the cluster may be
  /// removing it. Returns false without a layout, or if the layout knows the disk under another name, which suggests a
  /// mistyped node name.
  package static func allowsAbsence(of name: String, inDataDirectory path: String) -> Bool {
    guard let found = (try? readWithDiskID(inDataDirectory: path)) ?? nil, let layout = found.contents.record.known
    else {
      return false
    }
    return layout.members.allSatisfy { $0.disk != found.disk || $0.name == name }
  }

  /// Reads the file and the disk's id from a data directory that another process may be serving. Returns nil if the
  /// directory has no store id.
  package static func readWithDiskID(inDataDirectory path: String) throws(Unusable) -> (
    contents: Contents, disk: DiskID
  )? {
    guard let root = try? Directory(path: path), let identifier = (try? StoreIdentifier.read(in: root, path)) ?? nil
    else { return nil }
    let record = (try? NodeRecord.read(in: root, path)) ?? nil
    return (try read(in: root, path), record?.disk ?? DiskID(identifier))
  }

  /// Writes the file durably.
  package static func write(_ contents: Contents, in root: borrowing Directory) throws(SystemError) {
    let memberCount = contents.record.known?.members.count ?? 0
    try root.replaceFile(
      StoreName.layout, by: StoreName.newLayout, encode(contents),
      spareBytes: max(spareBytes, memberCount * spareBytesPerMember))
  }

  static func encode(_ contents: Contents) -> [UInt8] {
    var writer = ByteWriter()
    contents.record.write(to: &writer)
    writer.write(contents.addresses) { writer, peer in
      writer.write(peer.name)
      writer.write("\(peer.address)")
    }
    writer.write(contents.remembered) { $1.write(to: &$0) }
    return framed(writer.bytes, after: heading)
  }

  static func decode(_ bytes: [UInt8]) -> Contents? {
    guard bytes.count <= bytesMax, var reader = body(of: bytes, after: heading) else { return nil }
    do throws(ByteReader.Malformed) {
      var contents = Contents(record: try LayoutAcceptor.Record(reading: &reader))
      contents.addresses = try reader.list(max: hostsMax) { reader throws(ByteReader.Malformed) in
        let name = try reader.hostName()
        guard let address = try? PeerAddress(parsing: try reader.text(max: 512)) else {
          throw ByteReader.Malformed("an address that cannot be")
        }
        return Peer(name: name, address: address)
      }
      contents.remembered = try reader.list(max: hostsMax) { reader throws(ByteReader.Malformed) in
        try RememberedDisk(reading: &reader)
      }
      try reader.end()
      return contents
    } catch {
      return nil
    }
  }

  /// Returns the contents of a checksummed file: the heading, the checksum of the body, and the body.
  static func framed(_ body: [UInt8], after heading: [UInt8]) -> [UInt8] { heading + checksum(body[...]).bytes + body }

  /// Returns a reader for the body of a checksummed file, or nil if the heading or the checksum is wrong.
  static func body(of bytes: [UInt8], after heading: [UInt8]) -> ByteReader? {
    let body = bytes.dropFirst(heading.count + checksumBytes)
    return bytes.starts(with: heading + checksum(body).bytes) ? ByteReader(Array(body)) : nil
  }

  private static func checksum(_ bytes: ArraySlice<UInt8>) -> ValueChecksum {
    let checksum = Checksum()
    Array(bytes).withBytes { checksum.update($0) }
    return checksum.value
  }
}

extension DiskID {
  /// Creates a disk's original id, which equals its store's identifier.
  package init(_ identifier: StoreIdentifier) {
    let digits = identifier.description
    self.init(high: UInt64(digits.prefix(16), radix: 16) ?? 0, low: UInt64(digits.suffix(16), radix: 16) ?? 0)
  }
}
