import KVCore
import KVHTTP

/// Sixteen random bytes that are assigned to a data directory when it is created. They identify the disk independently
/// of its host's name.
package struct DiskID: Hashable, Comparable, Sendable, CustomStringConvertible {
  package let high: UInt64
  package let low: UInt64

  package init(high: UInt64, low: UInt64) {
    self.high = high
    self.low = low
  }

  /// Returns a new, unique id.
  package static func random() -> DiskID { DiskID(high: .random(in: 0...(.max)), low: .random(in: 0...(.max))) }

  /// The id as 32 hexadecimal digits, as stored in the file `id`.
  package var description: String { Hexadecimal.digits(high, low) }

  /// Orders ids by their bytes.
  package static func < (left: DiskID, right: DiskID) -> Bool { (left.high, left.low) < (right.high, right.low) }
}

/// The permanent identifier of a cluster: 16 bytes that are chosen with its first layout.
package struct ClusterID: Hashable, Sendable, CustomStringConvertible {
  package let high: UInt64
  package let low: UInt64

  package init(high: UInt64, low: UInt64) {
    self.high = high
    self.low = low
  }

  /// The id as 32 hexadecimal digits.
  package var description: String { Hexadecimal.digits(high, low) }
}

extension Hexadecimal {
  fileprivate static func digits(_ high: UInt64, _ low: UInt64) -> String {
    digits(BigEndian.bytes(Int64(bitPattern: high)) + BigEndian.bytes(Int64(bitPattern: low)))
  }
}
