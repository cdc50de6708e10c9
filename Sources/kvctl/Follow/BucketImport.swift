import KVCore
import KVFollow
import KVHTTP
import KVLinux
import KVS3

/// The import of a bucket, or of a prefix in one: first its plan, and then the work.
struct BucketImport: Sendable {
  /// After so many passes that have all changed something, the source's writers are taken to be still at work.
  private static let passesMax = 4

  let order: ImportOrder
  /// What the work would change.
  let survey: ImportTally
  private let settings: BucketSettings
  private let changes: (made: [BucketSettings.Kind], differing: [BucketSettings.Kind])
  private let isNew: Bool
  /// Whether an earlier run has left its rule.
  private let wasBegun: Bool
  /// Whether some keys could not be planned.
  private let isIncomplete: Bool
  private let named = ImportPass.NamedKeys()

  /// Looks at both stores, and changes nothing.
  init(surveying wanted: ImportOrder) async throws(CommandError) {
    var order = wanted
    let (bucket, connections) = (order.listing.bucket, ConnectionCache(order.nodes))
    do throws(S3Error) { try S3BucketName.check(bucket) } catch {
      throw CommandError(.failure, "BUCKET \(PrintableText.escape(Array(bucket.utf8))): \(error.message)")
    }
    try await order.source.learnRegion(
      at: HTTPTarget(s3: Array(bucket.utf8), ["versioning": []]), connections, subject: "BUCKET \(bucket)")
    var settings = try await order.source.settings(of: bucket, connections)
    order.listing = SourceListRequest(
      bucket: bucket, prefix: order.listing.prefix, isOfVersions: settings.versioning != nil)
    (order.rules, wasBegun) = try await Self.presentRules(order)
    let pass = ImportPass(order, .survey, named: named)
    survey = await pass.run()
    if let obstacle = pass.report.counts.obstacle { throw obstacle }
    if let sample = survey.sample { try await order.source.checkMayReadDetails(of: sample, &settings, connections) }
    isNew = await BucketQuestion(nodes: order.nodes).lacks(bucket)
    changes = settings.plan(for: try await Self.presentSettings(order), isEmpty: try await Self.isEmpty(order))
    (self.order, self.settings, isIncomplete) = (order, settings, pass.report.counts.failed > 0)
  }

  /// Fails if an import from another store is under way there.
  private static func presentRules(_ order: ImportOrder) async throws(CommandError) -> (KeepRules, wasBegun: Bool) {
    let rules = try await order.source.retries.run { () async throws(CommandError) in
      try await KeepRules.read(order.nodes)
    }
    for (prefix, source) in rules.sources
    where source != order.source.address.description
      && (prefix.starts(with: order.prefix) || order.prefix.starts(with: prefix))
    {
      let name = PrintableText.escape(prefix)
      let remedy = "end that one, or run kvctl rule remove \(ShellWord(name)) --follow"
      throw CommandError(
        .failure, "FOLLOW \(order.name): the import of \(name) from \(source) has not ended; \(remedy)")
    }
    return (rules, rules.sources[order.prefix] != nil)
  }

  private static func presentSettings(_ order: ImportOrder) async throws(CommandError) -> BucketSettings {
    var settings = BucketSettings(of: order.listing.bucket)
    for kind in BucketSettings.Kind.allCases {
      do throws(CommandError) {
        let text = try await ask("GET", kind, order)
        try? settings.add(kind, text, try? XMLDocument.parse(text))
      } catch {
        guard error.status == .noSuchKey else { throw error }
      }
    }
    return settings
  }

  private static func isEmpty(_ order: ImportOrder) async throws(CommandError) -> Bool {
    let request = VersionListRequest(prefix: Array("\(order.listing.bucket)/".utf8))
    return try await VersionListing([request], order.nodes, retries: order.source.retries).reader.nextKey() == nil
  }

  /// Without a kind, about the bucket itself.
  private static func ask(
    _ method: String, _ kind: BucketSettings.Kind?, _ order: ImportOrder, _ document: [UInt8] = []
  )
    async throws(CommandError) -> [UInt8]
  {
    let bucket = order.listing.bucket
    let target = HTTPTarget(s3: Array(bucket.utf8), kind.map { [$0.rawValue: []] } ?? [:])
    return try await order.source.retries.run { () async throws(CommandError) in
      try await BucketQuestion(nodes: order.nodes).ask(method, target, [:], document, subject: "BUCKET \(bucket)")
    }
  }

  var hasWork: Bool { isNew || !changes.made.isEmpty || survey.hasChanges || isIncomplete }

  var plan: String {
    let effects = { (kind: BucketSettings.Kind) in
      (settings.settings[kind]?.effects ?? []).map { "\(kind.words): \($0)" }
    }
    var lines = isNew ? ["to create: the bucket \(order.listing.bucket)"] : []
    lines += changes.made.flatMap(effects).map { "to set: \($0)" }
    if !survey.copied.isEmpty { lines.append("to copy: \(survey.copied.text("value"))") }
    if survey.deletedCount > 0 {
      lines.append("to delete: \(Quantity.values(survey.deletedCount)) that the source no longer has")
    }
    lines += changes.differing.flatMap(effects).map { "not set, as the bucket here is in use: \($0)" }
    let (leftCount, hasIDs) = (
      survey.impossibleCount + survey.writtenHereCount, order.listing.isOfVersions && survey.hasChanges
    )
    if leftCount > 0 { lines.append("not kept: \(Counted(leftCount, "key")), as named above") }
    lines += ((hasIDs ? ["the ids of versions: they get new ones"] : []) + settings.losses).map { "not kept: \($0)" }
    return "\(order.name) at \(order.source.address) has \(survey.sourceText)\n" + lines.map { "  \($0)\n" }.joined()
  }

  /// Returns only if all is there. Other clients can write there again once no further run could bring more.
  func run(verifies: Bool) async throws(CommandError) {
    var tally = survey
    if hasWork || verifies {
      try await changeRule(
        .setRules(prefix: order.prefix, [.following(Following(source: order.source.address.description))]))
      do throws(CommandError) { tally = try await work(verifies: verifies) } catch {
        let remedy =
          "run the same command again once that is mended, or give up by kvctl rule remove \(ShellWord(order.name)) --follow"
        throw CommandError(
          error.status, "\(error.message)\n\(order.name) is incomplete, and other clients cannot write there: \(remedy)"
        )
      }
    }
    do throws(CommandError) {
      if hasWork || verifies || wasBegun { try await changeRule(.removeRules(prefix: order.prefix, [.following])) }
    } catch {
      guard error.status == .noSuchKey else { throw error }
    }
    let leftCount = tally.impossibleCount + tally.writtenHereCount
    guard leftCount == 0 else {
      let message = "\(order.name): all is there but \(Counted(leftCount, "key")), named above; clients can write there"
      throw CommandError(tally.impossibleCount == 0 ? .preconditionFailed : .failure, message)
    }
    try StandardOutput().write("\(order.name): all is there: \(tally.sourceText)\n")
  }

  private func changeRule(_ request: SettingsRequest) async throws(CommandError) {
    try await order.source.retries.run { () async throws(CommandError) in
      try await SettingsQuestion(order.nodes).change(request)
    }
  }

  /// The last pass is the comparison: one that finds nothing to change.
  private func work(verifies: Bool) async throws(CommandError) -> ImportTally {
    if isNew { _ = try await Self.ask("PUT", nil, order) }
    for kind in changes.made { _ = try await Self.ask("PUT", kind, order, settings.settings[kind]?.document ?? []) }
    var total = ImportTally()
    defer { Self.tell(total, order) }
    for number in 1...Self.passesMax {
      let hasChanges = try await pass(.copy, isFirst: number == 1, &total)
      if hasChanges { continue }
      let compared = total
      guard verifies, try await pass(.verify, &total) else { return compared }
      break
    }
    throw CommandError(.failure, "FOLLOW \(order.name): \(order.source.address) keeps changing; stop its writers")
  }

  /// Returns whether the pass has found changes at the source.
  private func pass(_ mode: ImportPass.Mode, isFirst: Bool = false, _ total: inout ImportTally)
    async throws(CommandError) -> Bool
  {
    let pass = ImportPass(order, mode, named: named)
    if isFirst { pass.report.isPlanned(survey.changedKeyCount) }
    var tally = await pass.run()
    let (hasChanges, counts) = (tally.hasChanges, pass.report.counts)
    tally.add(changesOf: total)
    total = tally
    if let obstacle = counts.obstacle { throw obstacle }
    guard let status = ManyReport.status(counts) else { return hasChanges }
    throw CommandError(status, "FOLLOW \(order.name): \(Counted(counts.failed, "key")) failed")
  }

  private static func tell(_ total: ImportTally, _ order: ImportOrder) {
    let parts = [
      total.copied.isEmpty ? nil : "copied \(total.copied.text("value"))",
      total.deletedCount == 0 ? nil : "deleted \(Quantity.values(total.deletedCount))",
      total.amendedCount == 0 ? nil : "changed the tags or locks of \(Quantity.values(total.amendedCount))",
      total.unverifiedCount == 0
        ? nil : "no ETag proves the bytes of \(Quantity.values(total.unverifiedCount)) (--verify reads them again)",
    ].compactMap(\.self)
    if !parts.isEmpty { Process.writeOutput("\(order.name): \(parts.joined(separator: "; "))\n") }
  }
}
