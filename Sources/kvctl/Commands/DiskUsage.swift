import ArgumentParser
import KVCore
import KVHTTP
import KVLinux

/// `kvctl du`.
struct DiskUsage: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "du",
    abstract: "Show the total size of the values under each prefix.",
    discussion: """
      Keys are grouped up to the next slash after the prefix. The last line is the total. If unfinished uploads or \
      parts of old values use additional space, a line on standard error reports how much; kvctl purge frees it. \
      Another line there reports the size of old versions.
      """,
    helpNames: .long)

  @OptionGroup var prefix: PrefixArgument

  @Flag(name: .shortAndLong, help: "Show only the total.")
  var summarize = false

  @Flag(name: .shortAndLong, help: "Show sizes with units, such as 1.5 MiB.")
  var humanReadable = false

  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup(visibility: .private) var progress: ProgressOption
  @OptionGroup var json: JSONOption

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let query = ListRequest(prefix: try prefix.parse())
      let nodes = try nodeOptions.load()
      let usage = PrefixUsage(prefix: query.prefix, isHumanReadable: humanReadable)
      let (showsGroups, isJSON) = (!summarize, json.isOn)
      try Runtime.run { () async throws(CommandError) in
        let output = try StandardOutput()
        let listing = KeyListing(query, nodes)
        var (usage, groups) = (usage, [JSONObject]())
        func show(_ group: PrefixUsage.Sum?) throws(CommandError) {
          guard let group, showsGroups else { return }
          if isJSON { groups.append(group.json) } else { try output.write(usage.line(group)) }
        }
        while let page = try await listing.next() {
          for value in page.values { try show(usage.add(value)) }
        }
        try show(usage.endGroup())
        if !isJSON { try output.write(usage.line(usage.total)) }
        let leftovers = await Self.leftovers(below: query.prefix, nodes)
        let old = await Self.oldVersions(below: query.prefix, nodes)
        guard isJSON else {
          if let old {
            Process.writeError("besides: \(Counted(old.count, "old version")) (\(Quantity.bytes(old.bytes)))\n")
          }
          if let leftovers { Process.writeError("besides: \(leftovers.text); kvctl purge frees the space\n") }
          return
        }
        var object = usage.total.json
        if showsGroups { object.add("groups", groups) }
        if let leftovers { object.add("leftovers", leftovers.json) }
        if let old {
          object.add("old_versions", old.count)
          object.add("old_version_bytes", old.bytes)
        }
        try output.write("\(object)\n")
      }
    }
  }

  /// Returns the number and size of old versions, or nil if there are none or they cannot be counted.
  private static func oldVersions(below prefix: [UInt8], _ nodes: Nodes) async -> (count: Int, bytes: Int)? {
    guard let rules = try? await PrefixRules.read(nodes) else { return nil }
    do throws(CommandError) {
      let sum = try await VersionListing(rules.versionedSubrequests(of: VersionListRequest(prefix: prefix)), nodes)
        .total(
          where: \.isOldValue)
      return sum.count > 0 ? sum : nil
    } catch {
      Process.writeError("kvctl: old versions are not counted: \(error.message)\n")
      return nil
    }
  }

  /// Returns the unfinished uploads and retained parts, or nil if there are none or they cannot be counted. The totals
  /// of the values are correct either way.
  private static func leftovers(below prefix: [UInt8], _ nodes: Nodes) async -> Leftovers? {
    do throws(CommandError) {
      let found = try await LeftoversRequest(below: prefix, freesSpace: false, idleSeconds: 0).send(nodes)
      return found.isEmpty ? nil : found
    } catch {
      Process.writeError("kvctl: unfinished uploads and retained parts are not counted: \(error.message)\n")
      return nil
    }
  }
}

/// Sums the sizes of values, in total and for each group up to the next slash. Values must be added in key order.
struct PrefixUsage: Sendable {
  /// The number and total size of the values whose keys start with `prefix`.
  struct Sum: Equatable, Sendable {
    let prefix: [UInt8]
    var values = 0
    var bytes = 0

    mutating func add(_ value: ListedValue) {
      values += 1
      bytes += value.byteCount ?? 0
    }

    var json: JSONObject {
      var object = JSONObject()
      object.add("prefix", String(decoding: PercentCoding.encode(prefix), as: UTF8.self))
      object.add("values", values)
      object.add("bytes", bytes)
      return object
    }
  }

  private static let sizeCharacters = 14

  let isHumanReadable: Bool
  /// The sum of all values added so far.
  private(set) var total: Sum
  private var group: Sum?

  init(prefix: [UInt8], isHumanReadable: Bool) {
    total = Sum(prefix: prefix)
    self.isHumanReadable = isHumanReadable
  }

  /// Adds a value. If the value ends the previous group, returns that group's sum.
  mutating func add(_ value: ListedValue) -> Sum? {
    total.add(value)
    let slash = value.key[total.prefix.count...].firstIndex(of: UInt8(ascii: "/"))
    let next = slash.map { Array(value.key[...$0]) }
    let ended = next == group?.prefix ? nil : endGroup()
    if let next { group = group ?? Sum(prefix: next) }
    group?.add(value)
    return ended
  }

  /// Ends the current group and returns its sum, or nil if there is no current group.
  mutating func endGroup() -> Sum? {
    defer { group = nil }
    return group
  }

  /// Formats a sum as a line of output.
  func line(_ sum: Sum) -> String {
    let size = isHumanReadable ? Quantity.bytes(sum.bytes) : "\(sum.bytes)"
    let before = String(repeating: " ", count: max(Self.sizeCharacters - size.count, 0))
    let name = sum.prefix.isEmpty ? "all" : PrintableText.escape(sum.prefix)
    return "\(before)\(size)  \(Quantity.values(sum.values))  \(name)\n"
  }
}
