import ArgumentParser
import KVCore
import KVLinux

/// `kvctl get`.
struct Get: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Fetch a value, or with -r all values below a prefix.",
    usage: """
      kvctl get [<options>] <key> [-o <file>]
      kvctl get -r [<options>] <prefix> <directory>
      """,
    discussion: """
      With --output, the value is written to FILE.part, which is renamed to FILE once it is complete and verified. \
      Running the command again resumes an interrupted download, unless the value has changed.

      With -r, the key prefix/a/b becomes the file a/b in the directory. Files that are already up to date are \
      skipped.

      A binary value is written to a terminal only with -o -.
      """,
    aliases: ["download"])

  @OptionGroup var keyArgument: KeyArgument

  @Argument(help: "With -r, the directory to fetch to.", completion: .directory)
  var directory: String?

  @Flag(name: [.customShort("r"), .customLong("recursive")], help: "Fetch all values below a prefix.")
  var isRecursive = false

  @Option(
    name: .shortAndLong, help: ArgumentHelp("Where to write the value; - is standard output.", valueName: "file"),
    completion: .file())
  var output: String?

  @OptionGroup var versionOption: VersionOption
  @OptionGroup var manyOptions: BulkOptions
  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup var progress: ProgressOption

  func validate() throws {
    guard !isRecursive || versionOption.id == nil else { throw ValidationError("--version cannot be combined with -r") }
  }

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      if isRecursive { return try getAll() }
      if let directory { throw CommandError(.usage, "unexpected argument '\(directory)': use -o to name a file") }
      let (key, version) = (try keyArgument.parse(), try versionOption.parse())
      let nodes = try nodeOptions.load()
      let (path, showsProgress, retries) = (output, !progress.isOff, manyOptions.singleValueRetries)
      try Runtime.run { () async throws(CommandError) in
        try await Get.get(key, version, path, nodes, retries, showsProgress: showsProgress)
      }
    }
  }

  private func getAll() throws(CommandError) {
    guard let directory, output == nil || output == "-" else {
      throw CommandError(.usage, "get -r takes a prefix and a directory, and no -o")
    }
    var trees = try TreeCommand(
      directory: directory,
      prefix: KeyText.bytes(keyArgument.key, isEncoded: keyArgument.isEncoded, what: "the prefix"), direction: .down,
      manyOptions, nodeOptions, progress)
    // A backup that is restored from a misspelt prefix must not seem to have succeeded.
    trees.failsIfNoValues = true
    try trees.run("GET", isJSON: false)
  }

  /// Downloads one value to `path`. Both `-` and nil mean standard output, but with nil only text is written to a
  /// terminal.
  static func get(
    _ key: Key, _ version: VersionName?, _ path: String?, _ nodes: Nodes, _ retries: Retries, showsProgress: Bool
  ) async throws(CommandError) {
    let destination = try Destination(path ?? "-")
    let write: (Download) async throws(CommandError) -> Download.Verdict
    switch destination {
    case .stream(let name):
      let stream = try StreamedValue(to: name, allowsOnlyText: path == nil && Terminal.isStandardOutput)
      write = { (download) async throws(CommandError) in try await download.run(into: stream) }
    case .file(let finalPath):
      write = { (download) async throws(CommandError) in try await fetch(download, nodes, toFile: finalPath) }
    }
    let verdict = try await retries.run { () async throws(CommandError) -> Download.Verdict in
      let connection = try await NodeConnection.open(
        nodes.candidates(for: key), nodes.configuration.limits, subject: "GET \(key)")
      // A progress bar would garble a value that is written to the same terminal.
      let mingles = path ?? "-" == "-" && Terminal.isStandardOutput
      let progress = ProgressBar("GET \(key)", isWanted: showsProgress && !mingles)
      defer { progress.end() }
      return try await write(Download(key: key, connection: connection, progress: progress, version: version))
    }
    if verdict == .unverified {
      Process.writeError("kvctl: GET \(key): warning: the node has no checksum of the value, so it is not verified\n")
    }
  }

  private static func fetch(_ download: Download, _ nodes: Nodes, toFile finalPath: String) async throws(CommandError)
    -> Download.Verdict
  {
    var partial = try PartialFile.open(for: finalPath)
    let verdict: Download.Verdict
    do throws(CommandError) {
      verdict = try await download.run(into: &partial, from: nodes)
    } catch {
      if error.status == .checksumMismatch {
        partial.markNotResumable()
      } else {
        partial.abandon()
      }
      throw error
    }
    try partial.complete()
    return verdict
  }
}
