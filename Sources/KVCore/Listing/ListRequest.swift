import KVHTTP

/// A request from a client or another node to list values: `GET /<prefix>?list[&start=][&from=][&limit=][&delimiter=]`.
package struct ListRequest: Equatable, Sendable {
  /// The encoding of a page.
  package enum Format: String, Equatable, Sendable {
    case json
    /// One line per entry, for shell scripts and between nodes.
    case lines
    /// JSON with the keys alone.
    case keysAlone = "keys"
  }

  /// The maximum number of entries in a page.
  package static let entriesMax = 100_000
  /// The number of entries in a page if the client specifies no limit.
  package static let entriesDefault = 1000
  /// The longest delimiter, in bytes.
  package static let delimiterBytesMax = 64

  /// The bytes that the keys begin with; empty for all.
  package var prefix: [UInt8]
  /// The key at which the listing starts, in byte order; it need not exist. Empty to start at the first key.
  package var from: [UInt8] = []
  /// The most entries to list.
  package var limit = entriesDefault
  /// Keys that contain the delimiter after the prefix are listed as one group, whose name ends with the delimiter.
  package var delimiter: [UInt8] = []
  package var format = Format.json
  /// Whether unresponsive nodes are skipped and named in the page, instead of failing the listing.
  package var isPartial = false
  /// Whether to list only the values on the node that receives the request.
  package var listsLocalValuesOnly = false
  /// Whether to list only the requesting disk instead of its whole host. Never sent to other nodes.
  package var listsOneDiskOnly = false
  /// Whether to list only part lists, and values without a checksum, which might be part lists. Never sent to other
  /// nodes.
  package var listsPartListsOnly = false
  /// Whether to list stranded values, which are stored on one node but owned by another.
  package var listsStrandedValues = false
  /// Set if the request comes from another node. Only this node's values are then listed.
  package var relayMark: RelayMark?

  /// A listing of all values with the prefix.
  package init(prefix: [UInt8]) { self.prefix = prefix }

  /// Whether the listing is of reserved keys, which other listings omit.
  package var listsReservedKeys: Bool { Key.isReserved(prefix) }

  /// Returns the group that `key` belongs to, or nil if the key is listed individually.
  package func group(of key: [UInt8]) -> [UInt8]? {
    guard !delimiter.isEmpty else { return nil }
    // The ID of an old version is not part of its key.
    let end = prefix.starts(with: Key.oldVersionsPrefix) ? key.dropFirst().firstIndex(of: 0) ?? key.count : key.count
    guard end >= prefix.count + delimiter.count else { return nil }
    for start in prefix.count...(end - delimiter.count)
    where key[start] == delimiter[0] && key[start...].starts(with: delimiter) {
      return Array(key[..<(start + delimiter.count)])
    }
    return nil
  }
}

/// The continuation token of a listing: returned as `next` and passed back as `start=`. The encoding is one that no
/// client library alters.
package enum ListToken {
  private static let mark = "at-"

  /// Returns the token for a page that starts at `key`.
  package static func encode(_ key: [UInt8]) -> String { mark + Hexadecimal.digits(key) }

  /// Returns the key that a token encodes, or nil if the text is not a token.
  package static func decode(_ text: [UInt8]) -> [UInt8]? {
    guard text.starts(with: mark.utf8), text.count <= mark.utf8.count + 2 * Key.bytesMax else { return nil }
    return Hexadecimal.bytes(text.dropFirst(mark.utf8.count))
  }
}
