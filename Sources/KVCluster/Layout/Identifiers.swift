import KVCore
import KVHTTP

/// Sixteen random bytes that a data directory is given when it is made: what tells one disk from another, whatever the
/// host is called.
package struct DiskID: Hashable, Comparable, Sendable, CustomStringConvertible {
  package let high: UInt64
  package let low: UInt64

  package init(high: UInt64, low: UInt64) {
    self.high = high
    self.low = low
  }

  /// One that no other disk has.
  package static func random() -> DiskID { DiskID(high: .random(in: 0...(.max)), low: .random(in: 0...(.max))) }

  /// 32 hex digits, as in the file `id`.
  package var description: String { Hexadecimal.digits(high, low) }

  /// By their bytes.
  package static func < (left: DiskID, right: DiskID) -> Bool { (left.high, left.low) < (right.high, right.low) }
}

/// What a cluster is called, for ever: 16 bytes, chosen with its first layout.
package struct ClusterID: Hashable, Sendable, CustomStringConvertible {
  package let high: UInt64
  package let low: UInt64

  package init(high: UInt64, low: UInt64) {
    self.high = high
    self.low = low
  }

  /// 32 hex digits.
  package var description: String { Hexadecimal.digits(high, low) }
}

extension Hexadecimal {
  fileprivate static func digits(_ high: UInt64, _ low: UInt64) -> String {
    digits(BigEndian.bytes(Int64(bitPattern: high)) + BigEndian.bytes(Int64(bitPattern: low)))
  }
}
