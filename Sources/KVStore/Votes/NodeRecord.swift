import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// What a disk must not forget between two processes, as the file `node` in the data directory has it.
/// docs/internals/formats.md specifies it.
package struct NodeRecord: Equatable, Sendable {
  /// How often a node has been started on the disk, or has noted that it has voted.
  package var bootCount: UInt64
  /// No ballot whose counter is above it was ever promised or used.
  package var horizon: UInt64
  /// Whether the disk was put back to an earlier state, and has not got its votes again yet.
  package var isWithheld: Bool
  /// What the cluster knows the disk by, if it was put back to an earlier state and has begun anew; otherwise that is the id
  /// of the store.
  package var disk: DiskID?

  static let bytesMax = 256
  /// Beyond this, counting on could overflow.
  private static let numberMax: UInt64 = 1 << 63
  private static let heading = "kvnode node 1"
  private static let withheld = "votes withheld"
  private static let diskLabel = "disk "

  package init(bootCount: UInt64, horizon: UInt64, isWithheld: Bool = false, disk: DiskID? = nil) {
    (self.bootCount, self.horizon, self.isWithheld, self.disk) = (bootCount, horizon, isWithheld, disk)
  }

  /// Reads the file's text; nil for anything that `text` does not write.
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

  /// The file's text.
  package var text: String {
    "\(Self.heading)\nboots \(bootCount)\nhorizon \(horizon)\n" + (isWithheld ? "\(Self.withheld)\n" : "")
      + (disk.map { "\(Self.diskLabel)\($0)\n" } ?? "")
  }

  /// Reads the file; nil if there is none.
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
