import ArgumentParser
import KVCore
import KVDialect
import KVHTTP
import KVLinux

/// `kvctl ls`.
struct List: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "ls",
    abstract: "List the keys in the cluster, in byte order.",
    discussion: """
      On a terminal, the command lists one level, and shows common prefixes with a trailing slash. With -r, or in a \
      pipe, it lists all keys. Control characters, backslashes and bytes that are not UTF-8 are printed as \\xNN; in \
      scripts, use --null or --encoded.
      """,
    helpNames: .long, aliases: ["list"])

  @OptionGroup var prefix: PrefixArgument

  @Flag(name: [.customShort("r"), .customLong("recursive")], help: "List all keys, even on a terminal.")
  var isRecursive = false

  @Option(help: ArgumentHelp("Start at this key, which need not exist.", valueName: "key"))
  var start: String?

  @Option(name: .customLong("limit"), help: ArgumentHelp("List at most this many keys.", valueName: "count"))
  var keysMax: Int?

  @Flag(name: [.customShort("l"), .customLong("long")], help: "Also show the size and time of each value.")
  var isLong = false

  @Flag(name: .shortAndLong, help: "Show sizes with units, such as 1.5 MiB.")
  var humanReadable = false

  @Flag(help: "Show the number and total size of the values at the end.")
  var total = false

  @Flag(name: [.customShort("0"), .customLong("null")], help: "End each key with a NUL byte, and escape nothing.")
  var endsInNull = false

  @Flag(help: "If hosts are down, list the keys of the other hosts, name the missing hosts, and exit with 4.")
  var partial = false

  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup(visibility: .private) var progress: ProgressOption
  @OptionGroup var json: JSONOption

  func validate() throws {
    guard keysMax.map({ $0 >= 0 }) ?? true else { throw ValidationError("--limit must not be negative") }
    guard !(endsInNull && (json.isOn || prefix.isEncoded || total)) else {
      throw ValidationError("--null cannot be combined with --json, --encoded or --total")
    }
  }

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      var query = ListRequest(prefix: try prefix.parse())
      query.isPartial = partial
      if let start { query.from = try prefix.bytes(of: start, what: "the key") }
      if showsOneLevel { query.delimiter = [KeyCompletion.delimiter] }
      let nodes = try nodeOptions.load()
      let valuesMax = keysMax ?? .max
      var text = ListingText(
        style: json.isOn ? .json : prefix.isEncoded ? .encoded : endsInNull ? .null : .plain, isLong: isLong)
      text.isHumanReadable = humanReadable
      text.hasTotal = total
      try Runtime.run { [query, text] () async throws(CommandError) in
        try await List.list(query, nodes, valuesMax: valuesMax, text)
      }
    }
  }

  /// Whether to list only one level. This applies only to plain output on a terminal, so that scripts always get all
  /// keys.
  private var showsOneLevel: Bool {
    Terminal.isStandardOutput && !isRecursive && !json.isOn && !endsInNull && !total
  }

  /// Prints the keys as they arrive. If a node is down, the command fails, with `--partial` only at the end, so a
  /// listing is never silently incomplete.
  private static func list(
    _ query: ListRequest, _ nodes: Nodes, valuesMax: Int, _ text: ListingText
  ) async throws(CommandError) {
    let output = try StandardOutput()
    let listing = KeyListing(query, nodes, valuesMax: valuesMax, allowsIncomplete: true)
    var (text, isEmpty) = (text, true)
    try output.write(text.opening)
    while let page = try await listing.next() {
      // `photos` lists the contents of `photos/`, unless other keys also start with `photos`.
      let level = query.prefix + query.delimiter
      if isEmpty, page.values.isEmpty, page.prefixes == [level], level != query.prefix {
        var below = query
        below.prefix = level
        return try await list(below, nodes, valuesMax: valuesMax, text)
      }
      isEmpty = isEmpty && page.values.isEmpty && page.prefixes.isEmpty
      try output.write(text.entries(page))
    }
    if isEmpty, !query.prefix.isEmpty, valuesMax > 0, Terminal.isStandardOutput, text.style != .json {
      throw .noKeys("LIST", below: query.prefix)
    }
    try output.write(text.closing)
    if let warning = text.warning { Process.writeError("kvctl: \(warning)\n") }
    try listing.checkComplete()
  }
}

/// The argument that names a key prefix.
struct PrefixArgument: ParsableArguments {
  @Argument(help: "Only keys that begin with this prefix.", completion: .keys)
  var prefix = ""

  @Flag(
    name: [.customShort("e"), .customLong("encoded")],
    help: "Read and print keys percent-encoded, as in a URL.")
  var isEncoded = false

  /// Returns the prefix's bytes, or throws a usage error.
  func parse() throws(CommandError) -> [UInt8] { try bytes(of: prefix, what: "the prefix") }

  func bytes(of text: String, what: String) throws(CommandError) -> [UInt8] {
    try KeyText.bytes(text, isEncoded: isEncoded, what: what)
  }
}
