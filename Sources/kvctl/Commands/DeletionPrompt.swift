import KVCore
import KVHTTP
import KVLinux

/// The confirmation prompt of `kvctl del -r`.
struct DeletionPrompt: Sendable {
  /// The prefix of the keys to delete. An empty prefix means all keys.
  let prefix: [UInt8]

  /// Shows the number and size of the values, and throws unless the user confirms.
  func ask(_ nodes: Nodes, showsProgress: Bool) async throws(CommandError) {
    let progress = ProgressBar("LIST", isWanted: showsProgress)
    let listing = KeyListing(ListRequest(prefix: prefix), nodes)
    defer { progress.end() }
    let sum = try await listing.total(progress)
    progress.end()
    guard sum.values > 0 else { throw .noKeys("DEL", below: prefix) }
    try Confirmation.ask(
      "delete \(Quantity.values(sum.values)) (\(Quantity.bytes(sum.bytes))) \(scopeText)?",
      orElse: "nothing was deleted")
  }

  private var scopeText: String { prefix.isEmpty ? "in the whole cluster" : "below \(PrintableText.escape(prefix))" }
}
