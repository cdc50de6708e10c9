import KVCore
import KVHTTP

/// The space on an owner's disk. An owner reports it when it agrees to stage a blob of unknown length, so that the
/// coordinator knows where to split the value.
package struct DiskSpaceReport: Equatable, Sendable {
  private static let fieldName = "Kvnode-Space"

  /// The number of bytes that values may still use.
  package let availableBytes: Int
  package let totalBytes: Int

  package init(availableBytes: Int, totalBytes: Int) {
    (self.availableBytes, self.totalBytes) = (availableBytes, totalBytes)
  }

  /// Returns nil if the fields contain no valid report.
  package init?(_ fields: HTTPFields) {
    let numbers = fields[Self.fieldName]?.utf8.split(separator: HTTPByte.space).map { Int(decimalDigits: $0) } ?? []
    guard numbers.count == 2, let available = numbers[0], let total = numbers[1], available <= total else { return nil }
    self.init(availableBytes: available, totalBytes: total)
  }

  package var fields: HTTPFields { [Self.fieldName: "\(availableBytes) \(totalBytes)"] }
}
