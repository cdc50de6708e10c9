import KVHTTP
import KVLinux

/// The relative file path that corresponds to a key, with one name for each part between slashes.
struct TreePath: Equatable, Sendable, CustomStringConvertible {
  /// The prefix of the file names of incomplete downloads.
  private static let partialFilePrefix = ".kvctl-part-"

  let names: [FileName]

  init(_ names: [FileName]) { self.names = names }

  /// Returns the path for a key without its prefix, or the reason why the key cannot be a file path.
  static func parse(_ key: ArraySlice<UInt8>) -> Result<TreePath, Refusal> {
    var names: [FileName] = []
    for part in key.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false) {
      if part.isEmpty { return .failure(Refusal("a part of it between slashes is empty")) }
      guard let name = FileName(part) else { return .failure(Refusal(reason(part))) }
      if isPartial(name) { return .failure(Refusal("its name is that of an incomplete download")) }
      names.append(name)
    }
    return .success(TreePath(names))
  }

  private static func reason(_ part: ArraySlice<UInt8>) -> String {
    if part.contains(0) { return "it has a NUL byte, which no file name can have" }
    if part.count > FileName.bytesMax { return "a part of it has \(part.count) bytes, a file name at most 255" }
    return "'\(PrintableText.escape(Array(part)))' would lead out of its directory"
  }

  /// Returns whether `name` is that of an incomplete download.
  static func isPartial(_ name: FileName) -> Bool { name.bytes.starts(with: Self.partialFilePrefix.utf8) }

  /// Returns the temporary name that a download to `name` has until it is complete.
  static func partial(of name: FileName) -> FileName? {
    FileName(Array(partialFilePrefix.utf8) + Array(Hexadecimal.digits(MD5.digest(name.bytes)).utf8))
  }

  /// The key, without the prefix.
  var key: [UInt8] { Array(names.map(\.bytes).joined(separator: [UInt8(ascii: "/")])) }

  var description: String { PrintableText.escape(key) }
}

/// The reason why a key cannot be a file path, phrased as the end of a message.
struct Refusal: Error, Equatable, Sendable {
  let reason: String

  init(_ reason: String) { self.reason = reason }
}

/// Detects keys that would need another key's file to be a directory, such as `a/b` after `a`. Keys must be passed in
/// byte order.
struct KeyNesting {
  private var prefixKeys: [[UInt8]] = []

  /// Returns the earlier key whose file would have to be a parent directory of `key`, if any.
  mutating func conflictingAncestor(to key: [UInt8]) -> [UInt8]? {
    while let last = prefixKeys.last, !key.starts(with: last) { prefixKeys.removeLast() }
    if let obstacle = prefixKeys.first(where: { key.count > $0.count && key[$0.count] == UInt8(ascii: "/") }) {
      return obstacle
    }
    prefixKeys.append(key)
    return nil
  }
}

/// Normalizes a key prefix so that it corresponds to a directory: it ends in a slash, or is empty.
enum TreePrefix {
  static func bytes(_ prefix: [UInt8]) -> [UInt8] {
    prefix.isEmpty || prefix.last == UInt8(ascii: "/") ? prefix : prefix + [UInt8(ascii: "/")]
  }
}
