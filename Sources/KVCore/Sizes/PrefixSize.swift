import KVHTTP

/// The rule that the keys with a prefix take at most so many bytes together. docs/internals/sizes.md explains how it is kept.
package struct PrefixSize: Equatable, Sendable {
  /// The most such rules.
  package static let countMax = 256
  /// Other stores take 0 for no limit, so it is refused. A few of the largest can be added without overflow.
  package static let byteCounts = Charge.bytesMin...(1 << 60)

  package let prefix: [UInt8]
  package let bytes: Int

  package init(prefix: [UInt8], bytes: Int) { (self.prefix, self.bytes) = (prefix, bytes) }

  package static func bytes(in text: String) throws(SettingError) -> Int {
    let bytes = try ByteSize(parsing: text).bytes
    guard byteCounts.contains(bytes) else {
      throw SettingError(expected: "a size from 4K to 1048576T, such as 500G; for no limit, remove the rule")
    }
    return bytes
  }
}

/// A size, and how much of it is used.
package struct SizeUse: Equatable, Sendable {
  package let size: PrefixSize
  package let usedBytes: Int
  /// False if some disks could not count, so that the use may be higher.
  package let isComplete: Bool

  package init(_ size: PrefixSize, usedBytes: Int, isComplete: Bool = true) {
    (self.size, self.usedBytes, self.isComplete) = (size, usedBytes, isComplete)
  }

  /// Negative if the size is exceeded.
  package var roomBytes: Int { size.bytes - usedBytes }
  package var isNearlyFull: Bool { roomBytes <= size.bytes / 10 }
  package var name: String { PrintableText.shortened(PrintableText.escape(size.prefix), to: 100) }

  var usedText: String { (isComplete ? "" : "at least ") + Quantity.bytes(usedBytes) }

  /// `team/ uses 612 GiB of its size of 1.0 TiB`.
  package var text: String { "\(name) uses \(usedText) of its size of \(Quantity.bytes(size.bytes))" }

  package func refusal(ofBytes byteCount: Int, about subject: String) -> Failure {
    let remedy = "delete values, old versions or uploads there, or have the size raised (kvctl rule set --size)"
    return Failure(
      .diskFull, "\(subject): no room for \(Quantity.bytes(byteCount)) more: \(text); \(remedy)",
      outcome: WriteOutcome.none, s3Code: "QuotaExceeded")
  }
}

extension [SizeUse] {
  /// The first few in words, as a status has limited room; nil if there are none.
  package var summary: String? {
    isEmpty ? nil : prefix(4).map(\.text).joined(separator: "; ") + (count > 4 ? "; and \(count - 4) more" : "")
  }
}

extension PrefixRule {
  package var size: PrefixSize? {
    if case .size(let bytes) = effect { PrefixSize(prefix: prefix, bytes: bytes) } else { nil }
  }
}

extension SharedSettings {
  package var sizes: [PrefixSize] { rules.compactMap(\.size) }

  /// Refuses a change of the sizes that is beyond their limit, or by an access key that manages only some prefixes.
  package func checkSizes(after earlier: SharedSettings, isConfined: Bool, _ subject: String) throws(Failure) {
    guard sizes != earlier.sizes else { return }
    guard !isConfined else {
      let reason = "changing or removing a size needs manage for all keys; name only other kinds of rules"
      throw Failure(.forbidden, "\(subject): \(reason); nothing was done")
    }
    guard sizes.count > PrefixSize.countMax else { return }
    throw Failure(.badRequest, "\(subject): at most \(PrefixSize.countMax) prefixes have a size; remove one first")
  }
}
