import ArgumentParser
import KVCore
import KVLinux
import KVStore

/// `kvctl put`.
struct Put: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Store a value, or with -r all files below a directory.",
    usage: """
      kvctl put [<options>] <key> [<file>|-]
      kvctl put [<options>] <file> ... <prefix>/
      kvctl put -r [<options>] <directory> <prefix>
      """,
    discussion: """
      The checksum of the stored value is compared with that of the bytes sent. Without --content-type, the type \
      follows from the extension, such as image/jpeg for .jpg, so that browsers can display the value.

      A file above 64 MiB becomes a resumable upload if it would take more than about 30 seconds, or if its first \
      attempt breaks. Running the command again resumes such an upload.

      With -r, the file a/b in the directory becomes the key prefix/a/b. Values that are already up to date are \
      skipped.
      """,
    aliases: ["upload"])

  @OptionGroup var keyArgument: KeyArgument

  @Argument(help: "The file to store, or - for standard input; with -r, the prefix.", completion: .file())
  var file: String?

  @Argument(help: "More files, followed by the prefix for their keys.", completion: .file())
  var more: [String] = []

  @Flag(name: [.customShort("r"), .customLong("recursive")], help: "Store all files below a directory.")
  var isRecursive = false

  @OptionGroup var contentType: ContentTypeOption

  @Option(help: ArgumentHelp("Store only if the current value has this ETag.", valueName: "etag"))
  var ifMatch: EntityTag?

  @Flag(
    name: [.customShort("n"), .customLong("no-clobber"), .customLong("if-absent")],
    help: "Store only if the key does not exist; with -r, skip existing keys.")
  var ifAbsent = false

  @OptionGroup var manyOptions: BulkOptions
  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup var progress: ProgressOption
  @OptionGroup var json: JSONOption

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      if isRecursive { return try putAll() }
      let words = [keyArgument.key] + [file].compactMap(\.self) + more
      let values = try PutArguments(words: words, isEncoded: keyArgument.isEncoded).values()
      guard ifMatch == nil || values.count == 1 else { throw CommandError(.usage, "--if-match needs exactly one key") }
      let terms = try writeOptions()
      let nodes = try nodeOptions.load()
      let (showsProgress, isJSON, retries) = (!progress.isOff, json.isOn, manyOptions.singleValueRetries)
      let firstBytes =
        file == nil ? try ImplicitStandardInput(argument: keyArgument.key, key: values[0].key).firstBytes() : []
      if file == "-", Terminal.isStandardInput {
        Process.writeError("kvctl: type the value; Ctrl-D on a line of its own ends it\n")
      }
      try Runtime.run { () async throws(CommandError) in
        if values.count > 1, let refusal = await PermissionCheck(nodes).refusal(of: .store, values[0].key) {
          throw refusal
        }
        var isKept = false
        let lastRate = LastUploadRate()
        for value in values {
          var terms = terms
          terms.contentType = terms.contentType ?? ContentTypeGuess.type(of: value.key, from: value.path)
          terms.idempotencyKey = .random()
          // Only a regular file can be read again. If an attempt succeeded but its response was lost, the nodes
          // recognise the retry by its idempotency key.
          let isRepeatable = value.path != "-" && PutArguments.isFile(value.path)
          do throws(CommandError) {
            try await retries.run(isRepeatable: isRepeatable) { () async throws(CommandError) in
              try await Put.put(
                value.key, value.path, firstBytes, terms, nodes, lastRate, showsProgress: showsProgress, isJSON: isJSON)
            }
          } catch {
            guard terms.isNew, values.count > 1, error.status == .preconditionFailed else { throw error }
            // Continue with the remaining files.
            Process.writeError("kvctl: PUT \(value.key): it has a value, which was kept\n")
            isKept = true
          }
        }
        if isKept { throw CommandError(.preconditionFailed, "PUT: not all files were stored") }
      }
    }
  }

  private func putAll() throws(CommandError) {
    guard let prefix = file, more.isEmpty else {
      throw CommandError(.usage, "put -r takes a directory and a prefix")
    }
    guard ifMatch == nil else { throw CommandError(.usage, "-r cannot be combined with --if-match") }
    var trees = try TreeCommand(
      directory: keyArgument.key,
      prefix: KeyText.bytes(prefix, isEncoded: keyArgument.isEncoded, what: "the prefix"), direction: .up, manyOptions,
      nodeOptions, progress)
    trees.contentType = try contentType.parse()
    trees.skipsExistingValues = ifAbsent
    try trees.run("PUT", isJSON: json.isOn)
  }

  private func writeOptions() throws(CommandError) -> Upload.WriteOptions {
    guard ifMatch == nil || !ifAbsent else {
      throw CommandError(.usage, "--if-match and --if-absent cannot be combined")
    }
    return Upload.WriteOptions(contentType: try contentType.parse(), entityTag: ifMatch, isNew: ifAbsent)
  }

  /// Uploads one file. `firstBytes` are the bytes that have already been read from it.
  private static func put(
    _ key: Key, _ path: String, _ firstBytes: [UInt8], _ terms: Upload.WriteOptions, _ nodes: Nodes,
    _ lastRate: LastUploadRate, showsProgress: Bool, isJSON: Bool
  ) async throws(CommandError) {
    let name = path == "-" ? "standard input" : path
    let file = try CommandError.wrappingFileError(name) { () throws(SystemError) in
      path == "-" ? try File.standardInput() : try File(path: path, waiting: true)
    }
    let status = try CommandError.wrappingFileError(name) { () throws(SystemError) in try file.status() }
    guard !status.isDirectory else { throw CommandError(.failure, "\(name): Is a directory") }
    // Only a regular file has a known length, and its read position may not be at the start.
    let byteCount = status.isRegular ? max(status.byteCount - (file.position() ?? 0), 0) : nil
    let progress = ProgressBar("PUT \(key)", isWanted: showsProgress)
    progress.begin("PUT \(key)", totalBytes: byteCount)
    defer { progress.end() }
    let checksum: ValueChecksum
    if byteCount == status.byteCount, status.byteCount >= LargeFileUpload.bytesMin {
      checksum = try await LargeFileUpload(
        try SharedFile(sharing: file, name: name), status, to: key, terms, nodes, lastRate: lastRate,
        onBytesSent: progress.addTransferredBytes
      ).run()
    } else {
      let connection = try await NodeConnection.open(
        nodes.candidates(for: key), nodes.configuration.limits, subject: "PUT \(key)")
      progress.begin("PUT \(key)", totalBytes: byteCount)
      let upload = Upload(key: key, writeOptions: terms, connection: connection, progress: progress)
      checksum = try await send(firstBytes, then: file, name, byteCount, by: upload)
    }
    guard isJSON else { return }
    var object = JSONObject()
    object.add("key", key.encodedText)
    object.add("bytes", progress.doneBytes)
    EntityTag(checksum).add(to: &object)
    try StandardOutput().write("\(object)\n")
  }

  private static func send(
    _ firstBytes: [UInt8], then file: borrowing File, _ name: String, _ byteCount: Int?, by upload: Upload
  ) async throws(CommandError) -> ValueChecksum {
    var ahead = firstBytes[...]
    return try await upload.run(byteCount: byteCount) { bytes, bytesMax throws(CommandError) in
      guard ahead.isEmpty else {
        let count = ahead.withBytes { bytes.copy($0) }
        ahead = ahead.dropFirst(count)
        return count
      }
      return try CommandError.wrappingFileError(name) { () throws(SystemError) in
        try file.readNext(into: &bytes, bytesMax: bytesMax)
      }
    }
  }
}
