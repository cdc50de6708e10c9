import KVCore
import KVHTTP
import KVLinux

/// What `kvctl del -r` asks before it deletes.
struct DeletionQuestion: Sendable {
  /// What the keys begin with; empty for all.
  let prefix: [UInt8]

  /// Says how much it is, and throws unless the answer is yes.
  func ask(_ nodes: Nodes, showsProgress: Bool) async throws(CommandError) {
    let progress = ProgressBar("LIST", isWanted: showsProgress)
    let listing = KeyListing(ListRequest(prefix: prefix), nodes)
    defer { progress.end() }
    let sum = try await listing.total(progress)
    progress.end()
    guard sum.values > 0 else { throw .noKeys("DEL", below: prefix) }
    try Confirmation.ask(
      "delete \(Quantity.values(sum.values)) (\(Quantity.bytes(sum.bytes))) \(place)?", orElse: "nothing was deleted")
  }

  private var place: String { prefix.isEmpty ? "in the whole cluster" : "below \(PrintableText.escape(prefix))" }
}
