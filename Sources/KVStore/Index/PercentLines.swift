import KVCore
import KVHTTP

/// The format of the files that list keys: one percent-encoded entry a line.
enum PercentLines {
  static let newline = UInt8(ascii: "\n")

  static func encode(_ entries: some Sequence<[UInt8]>) -> [UInt8] {
    entries.flatMap { PercentCoding.encode($0) + [newline] }
  }

  /// Decodes the entries of a file, skipping empty and malformed lines.
  static func decode(_ bytes: [UInt8]) -> [[UInt8]] {
    bytes.split(separator: newline).map(Array.init).compactMap { try? PercentCoding.decode($0.span) }
  }
}
