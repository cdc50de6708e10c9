import KVCore
import KVFollow
import KVHTTP

/// Lists what applications would miss at this site after a take-over. It needs no permission beyond those for
/// following; what the access key cannot see is listed as something to check at the first site.
struct TakeOverChecklist: Sendable {
  /// Limits the names in one line, so that a follower's report does not shorten the line.
  private static let namesCharactersMax = 160

  /// What the first site has and this site lacks.
  private var missing: [String] = []
  /// What the access key cannot see.
  private var unseen: [String] = []

  /// Compares the sites. `followed` has the prefixes that have a follower here, or are about to get one.
  init(
    _ context: ImportContext, _ site: SiteDescription?, followed: Set<[UInt8]>, _ connections: ConnectionCache
  ) async {
    var source = context.source
    source.retries = .none
    let buckets = try? await source.buckets(connections)
    if let site { compareRules(site.rules, context) } else { unseen.append("keep rules and quotas") }
    await compareAccessKeys(site?.accessKeyNames, context.nodes)
    add("buckets that no follower covers", (buckets ?? []).filter { !followed.contains(Array("\($0)/".utf8)) })
    guard let names = site?.topLevelNames, let folders = buckets.map({ Set($0.map { "\($0)/" }) }) else {
      unseen += ["keys outside buckets", "buckets that this access key may not list"]
      return
    }
    add("keys outside buckets", names.filter { !folders.contains($0) })
  }

  var lines: [String] {
    (unseen.isEmpty ? [] : ["check at the first site: \(unseen.joined(separator: "; "))"])
      + missing.map { "missing after a take-over: \($0)" }
  }

  private mutating func compareRules(_ theirs: PrefixRules, _ context: ImportContext) {
    let keeps = theirs.keepSecondsByPrefix.filter { prefix, seconds in
      let planned = prefix.starts(with: context.prefix) ? context.policy?.keepSeconds : nil
      return prefix.overlaps(prefix: context.prefix)
        && max(context.rules?.keepSeconds(of: prefix) ?? 0, planned ?? 0) < seconds
    }
    add("keep rules", keeps.map { "\(PrintableText.escape($0.key)) (\(Quantity.span(seconds: $0.value)))" }.sorted())
    let ours = context.rules?.quotaUsages.map(\.quota) ?? []
    let quotas = theirs.quotaUsages.map(\.quota).filter {
      $0.prefix.overlaps(prefix: context.prefix) && !ours.contains($0)
    }
    add("quotas", quotas.map { "\(PrintableText.escape($0.prefix)) (\(Quantity.bytes($0.bytes)))" })
  }

  private mutating func compareAccessKeys(_ names: [String]?, _ nodes: Nodes) async {
    guard let names, let rows = try? await SettingsClient(nodes).sendRequest(.listTokens).rows else {
      return unseen.append("access keys")
    }
    let ours = Set(rows.compactMap { $0["name"] })
    add("access keys", names.filter { !ours.contains($0) })
  }

  /// Adds all names, in as many lines as they need.
  private mutating func add(_ what: String, _ names: [String]) {
    var rows: [[String]] = []
    for name in names {
      if let row = rows.last, (row + [name]).listed.count <= Self.namesCharactersMax {
        rows[rows.count - 1].append(name)
      } else {
        rows.append([name])
      }
    }
    missing += rows.map { "\(what): \(PrintableText.sanitize($0.listed.utf8))" }
  }
}
