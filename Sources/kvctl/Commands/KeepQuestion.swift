import KVCore
import KVHTTP
import KVLinux

/// What `kvctl rule` asks before it removes or shortens a keep rule.
struct KeepQuestion: Sendable {
  let prefix: [UInt8]
  /// The new time span; nil if the rule is removed.
  let seconds: Int?
  /// False if it only reports.
  let asks: Bool

  /// Says how much would be destroyed, and throws unless the answer is yes. It does nothing if no version is kept for less time.
  func ask(_ nodes: Nodes) async throws(CommandError) {
    var rules = try await PrefixRules.read(nodes)
    guard let before = rules.seconds[prefix], seconds ?? 0 < before else { return }
    rules.seconds[prefix] = seconds
    let text: String
    do throws(CommandError) { text = try await loss(by: rules, nodes) } catch {
      // A key that may set rules need not be allowed to list.
      if asks { throw CommandError(error.status, "\(error.message); add --yes to change the rule without a count") }
      text = "the old versions that would be destroyed cannot be counted: \(error.message)"
    }
    try Confirmation.announce(
      "until now old versions stay for \(Quantity.spanInWords(seconds: before)); \(text)", asks: asks,
      "\(seconds == nil ? "Remove" : "Shorten") the rule?", orElse: "nothing was changed")
  }

  private func loss(by rules: PrefixRules, _ nodes: Nodes) async throws(CommandError) -> String {
    let sum = try await VersionListing([VersionListRequest(prefix: prefix)], nodes).total {
      $0.isOldValue && rules.releases($0)
    }
    // A listing does not show which of them S3's versioning keeps.
    let isBound = sum.count > 0 && rules.versioning.keys.contains { $0.overlaps(prefix: prefix) }
    return "\(isBound ? "up to " : "")\(Counted(sum.count, "old version")) (\(Quantity.bytes(sum.bytes))) "
      + "below \(PrintableText.escape(prefix)) would be destroyed at once"
  }
}
