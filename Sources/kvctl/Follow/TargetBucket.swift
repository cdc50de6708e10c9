import KVCore
import KVFollow
import KVHTTP
import KVLinux

/// The bucket that an import fills in this cluster: its settings and its rules.
struct TargetBucket: Sendable {
  let order: ImportOrder

  private var name: String { order.listing.bucket }
  private var retries: Retries { order.source.retries }

  func isAbsent() async -> Bool { await BucketQuestion(nodes: order.nodes).lacks(name) }

  func isEmpty() async throws(CommandError) -> Bool {
    let request = VersionListRequest(prefix: Array("\(name)/".utf8))
    return try await VersionListing([request], order.nodes, retries: retries).reader.nextKey() == nil
  }

  func settings() async throws(CommandError) -> BucketSettings {
    var settings = BucketSettings(of: name)
    for kind in BucketSettings.Kind.allCases {
      do throws(CommandError) {
        let text = try await ask("GET", [kind.rawValue: []])
        try? settings.add(kind, text, try? XMLDocument.parse(text))
      } catch {
        guard error.status == .noSuchKey else { throw error }
      }
    }
    return settings
  }

  /// Fails if an import from another store is under way there.
  func rules() async throws(CommandError) -> KeepRules {
    let rules = try await retries.run { () async throws(CommandError) in try await KeepRules.read(order.nodes) }
    for (prefix, source) in rules.sources where source != order.source.address.description {
      guard prefix.starts(with: order.prefix) || order.prefix.starts(with: prefix) else { continue }
      let shown = PrintableText.escape(prefix)
      let reason = "the import of \(shown) from \(source) has not ended"
      let remedy = "end that one, or run kvctl rule remove \(ShellWord(shown)) --follow"
      throw CommandError(.failure, "FOLLOW \(order.name): \(reason); \(remedy)")
    }
    return rules
  }

  func create() async throws(CommandError) { _ = try await ask("PUT", [:]) }

  func set(_ kind: BucketSettings.Kind, to document: [UInt8]) async throws(CommandError) {
    _ = try await ask("PUT", [kind.rawValue: []], document)
  }

  /// From now on only the follower writes below the prefix.
  func beginFollowing() async throws(CommandError) {
    try await change(.setRules(prefix: order.prefix, [.following(Following(source: order.source.address.description))]))
  }

  func endFollowing() async throws(CommandError) {
    do throws(CommandError) { try await change(.removeRules(prefix: order.prefix, [.following])) } catch {
      guard error.status == .noSuchKey else { throw error }
    }
  }

  private func change(_ request: SettingsRequest) async throws(CommandError) {
    let retries = Retries(retriesMax: retries.retriesMax, isTold: true)
    try await retries.run { () async throws(CommandError) in try await SettingsQuestion(order.nodes).change(request) }
  }

  private func ask(_ method: String, _ query: [String: [UInt8]], _ document: [UInt8] = []) async throws(CommandError)
    -> [UInt8]
  {
    let (question, target) = (BucketQuestion(nodes: order.nodes), HTTPTarget(s3: Array(name.utf8), query))
    return try await retries.run { () async throws(CommandError) in
      try await question.ask(method, target, [:], document, subject: "BUCKET \(name)")
    }
  }
}
