import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// The voting state of a disk that must survive a restart, as stored in the file `node` in the data directory.
/// docs/internals/formats.md specifies it.
package struct NodeRecord: Equatable, Sendable {
  /// A counter that grows each time a node starts on the disk or records that the disk has voted.
  package var bootCount: UInt64
  /// An upper bound on the counters of all ballots that the disk has promised or used.
  package var horizon: UInt64
  /// Whether the disk was restored to an earlier state, and its votes do not count again yet.
  package var isWithheld: Bool
  /// The id by which the cluster knows the disk, if the disk was restored and has rejoined as a new one. If nil, the
  /// store's id is used.
  package var disk: DiskID?

  static let bytesMax = 256
  /// The largest accepted number. Incrementing a larger one could overflow.
  private static let numberMax: UInt64 = 1 << 63
  private static let heading = "kvnode node 1"
  private static let withheld = "votes withheld"
  private static let diskLabel = "disk "

  package init(bootCount: UInt64, horizon: UInt64, isWithheld: Bool = false, disk: DiskID? = nil) {
    (self.bootCount, self.horizon, self.isWithheld, self.disk) = (bootCount, horizon, isWithheld, disk)
  }

  /// Parses the content of the `node` file. Returns nil for anything that `text` would not produce.
  package init?(_ text: [UInt8]) {
    let lines = String(decoding: text, as: UTF8.self).split(separator: "\n", omittingEmptySubsequences: false)
    guard lines.count >= 4, lines[0] == Self.heading,
      let bootCount = Self.number(lines[1], "boots "), let horizon = Self.number(lines[2], "horizon "),
      max(bootCount, horizon) <= Self.numberMax
    else { return nil }
    let disk = lines[3...].first { $0.hasPrefix(Self.diskLabel) }?.dropFirst(Self.diskLabel.count)
    self.init(
      bootCount: bootCount, horizon: horizon, isWithheld: lines[3] == Self.withheld,
      disk: disk.flatMap { StoreIdentifier($0.utf8) }.map { DiskID($0) })
    guard Array(self.text.utf8) == text else { return nil }
  }

  /// The content of the `node` file.
  package var text: String {
    "\(Self.heading)\nboots \(bootCount)\nhorizon \(horizon)\n" + (isWithheld ? "\(Self.withheld)\n" : "")
      + (disk.map { "\(Self.diskLabel)\($0)\n" } ?? "")
  }

  /// Reads the file. Returns nil if it does not exist.
  static func read(in root: borrowing Directory, _ path: String) throws(StoreOpenError) -> NodeRecord? {
    let found: [UInt8]?
    do throws(SystemError) {
      found = try root.contents(of: StoreName.node, bytesMax: bytesMax + 1)
    } catch {
      throw .unusable(path: path, error)
    }
    guard let found else { return nil }
    guard let record = NodeRecord(found) else { throw .unknownNode(path: path, found: PrintableText.escape(found)) }
    return record
  }

  private static func number(_ line: Substring, _ label: String) -> UInt64? {
    line.hasPrefix(label) ? UInt64(line.dropFirst(label.count)) : nil
  }
}
