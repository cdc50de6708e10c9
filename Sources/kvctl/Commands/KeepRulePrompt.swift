import KVCore
import KVHTTP
import KVLinux

/// The confirmation prompt that `kvctl rule` shows before it removes or shortens a keep rule.
struct KeepRulePrompt: Sendable {
  let prefix: [UInt8]
  /// The new time span; nil if the rule is removed.
  let seconds: Int?
  /// Whether to ask for confirmation. If false, the loss is only reported.
  let asksForConfirmation: Bool

  /// Shows how many old versions would be destroyed, and throws unless the user confirms. Does nothing unless an
  /// existing keep rule is shortened or removed.
  func ask(_ nodes: Nodes) async throws(CommandError) {
    var rules = try await PrefixRules.read(nodes)
    // A removal takes the temporary keep rule with it.
    let temporary = seconds == nil ? rules.temporaryKeeps.removeValue(forKey: prefix) : nil
    guard let before = rules.keepSecondsByPrefix[prefix] ?? temporary?.seconds, seconds ?? 0 < before else { return }
    rules.keepSecondsByPrefix[prefix] = seconds
    let text: String
    do throws(CommandError) { text = try await lossDescription(by: rules, nodes) } catch {
      // An access key that may set rules need not be allowed to list.
      if asksForConfirmation {
        throw CommandError(error.status, "\(error.message); add --yes to change the rule without a count")
      }
      text = "the old versions that would be destroyed cannot be counted: \(error.message)"
    }
    try Confirmation.announce(
      "until now old versions stay for \(Quantity.spanInWords(seconds: before)); \(text)", asks: asksForConfirmation,
      "\(seconds == nil ? "Remove" : "Shorten") the rule?", orElse: "nothing was changed")
  }

  private func lossDescription(by rules: PrefixRules, _ nodes: Nodes) async throws(CommandError) -> String {
    let sum = try await VersionListing([VersionListRequest(prefix: prefix)], nodes).total {
      $0.isOldValue && rules.allowsRemoval($0)
    }
    // The count is only an upper bound, because a listing does not show which versions S3 versioning keeps.
    let isBound = sum.count > 0 && rules.versioning.keys.contains { $0.overlaps(prefix: prefix) }
    return "\(isBound ? "up to " : "")\(Counted(sum.count, "old version")) (\(Quantity.bytes(sum.bytes))) "
      + "below \(PrintableText.escape(prefix)) would be destroyed at once"
  }
}
