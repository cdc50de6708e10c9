import KVHTTP

/// A quota with its prefix: the maximum number of bytes that the keys with the prefix may use together.
/// docs/internals/sizes.md explains how it is enforced.
package struct PrefixQuota: Equatable, Sendable {
  /// The maximum number of quotas.
  package static let countMax = 256
  /// The valid quotas. Zero is refused because other stores read it as no limit. A few maximal quotas can be added
  /// without overflow.
  package static let byteCounts = Charge.bytesMin...(1 << 60)

  package let prefix: [UInt8]
  package let bytes: Int

  package init(prefix: [UInt8], bytes: Int) { (self.prefix, self.bytes) = (prefix, bytes) }
}

/// A quota, and how much of it is used.
package struct QuotaUsage: Equatable, Sendable {
  package let quota: PrefixQuota
  package let usedBytes: Int
  /// False if some disks could not count, so that the use may be higher.
  package let isComplete: Bool

  package init(_ size: PrefixQuota, usedBytes: Int, isComplete: Bool = true) {
    (self.quota, self.usedBytes, self.isComplete) = (size, usedBytes, isComplete)
  }

  /// Negative if the quota is exceeded.
  package var remainingBytes: Int { quota.bytes - usedBytes }
  package var isNearlyFull: Bool { remainingBytes <= quota.bytes / 10 }
  package var name: String { PrintableText.shortened(PrintableText.escape(quota.prefix), to: 100) }

  var usedText: String { (isComplete ? "" : "at least ") + Quantity.bytes(usedBytes) }

  /// A sentence such as `team/ uses 612 GiB of its quota of 1.0 TiB`.
  package var text: String { "\(name) uses \(usedText) of its quota of \(Quantity.bytes(quota.bytes))" }

  package func refusal(ofBytes byteCount: Int, about subject: String) -> Failure {
    let remedy = "delete values, old versions or uploads there, or raise the quota (kvctl rule set PREFIX --quota SIZE)"
    return Failure(
      .diskFull, "\(subject): no free space for \(Quantity.bytes(byteCount)) more: \(text); \(remedy)",
      outcome: WriteOutcome.none, s3Code: "QuotaExceeded")
  }
}

extension [QuotaUsage] {
  /// Describes the first few quotas, because the length of a status is limited; nil if there are none.
  package var summary: String? {
    isEmpty ? nil : prefix(4).map(\.text).joined(separator: "; ") + (count > 4 ? "; and \(count - 4) more" : "")
  }
}

extension SharedSettings {
  package var quotas: [PrefixQuota] { rules.compactMap(\.quota) }

  /// Refuses a change of the quotas that exceeds their maximum number, or that is made by an access key that manages
  /// only some prefixes.
  package func checkQuotas(after earlier: SharedSettings, isConfined: Bool, _ subject: String) throws(Failure) {
    guard quotas != earlier.quotas else { return }
    guard !isConfined else {
      let reason = "changing or removing a quota needs manage for all keys; name only other kinds of rules"
      throw Failure(.forbidden, "\(subject): \(reason); nothing was done")
    }
    guard quotas.count > PrefixQuota.countMax else { return }
    throw Failure(
      .badRequest, "\(subject): at most \(PrefixQuota.countMax) prefixes can have a quota; remove one first")
  }
}
