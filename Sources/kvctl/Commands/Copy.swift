import ArgumentParser
import KVCore
import KVLinux

/// `kvctl cp`.
struct Copy: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "cp", abstract: "Copy a value to another key.",
    discussion: "The bytes pass through this machine. They are stored only if their checksum is correct.")

  @OptionGroup var arguments: CopyArguments

  func run() throws { try exitingOnError { () throws(CommandError) in try arguments.run(deletesSource: false) } }
}

/// `kvctl mv`.
struct Move: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "mv", abstract: "Move a value to another key.",
    discussion: """
      The command copies the value and then deletes the old key. If the old key was overwritten in the meantime, both \
      keys are kept and the exit status is 5.
      """)

  @OptionGroup var arguments: CopyArguments

  func run() throws { try exitingOnError { () throws(CommandError) in try arguments.run(deletesSource: true) } }
}

/// The arguments and the implementation shared by `kvctl cp` and `kvctl mv`.
struct CopyArguments: ParsableArguments {
  @Argument(help: "The key to copy from.", completion: .keys)
  var source: String

  @Argument(help: "The key to copy to, or a prefix that ends in a slash.", completion: .keys)
  var target: String

  @Flag(name: [.customShort("e"), .customLong("encoded")], help: "The keys are percent-encoded, as in a URL.")
  var isEncoded = false

  @Flag(
    name: [.customShort("n"), .customLong("no-clobber"), .customLong("if-absent")],
    help: "Copy only if the target key does not exist.")
  var ifAbsent = false

  @OptionGroup var retryOptions: RetryOptions
  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup var progress: ProgressOption

  func run(deletesSource: Bool) throws(CommandError) {
    let source = try KeyText.key(source, isEncoded: isEncoded)
    let target = try target(for: source)
    guard source != target else { throw CommandError(.usage, "the two keys are the same: \(source)") }
    let (nodes, showsProgress, ifAbsent) = (try nodeOptions.load(), !progress.isOff, ifAbsent)
    let retries = retryOptions.singleValueRetries
    try Runtime.run { () async throws(CommandError) in
      // With `--no-clobber`, a retry would fail if an earlier attempt succeeded but its response was lost.
      let tag = try await retries.run(isRepeatable: !ifAbsent) { () async throws(CommandError) -> EntityTag? in
        let progress = ProgressBar("COPY \(source)", isWanted: showsProgress)
        defer { progress.end() }
        return try await ValueCopy(
          source: source, target: target, requiresAbsentTarget: ifAbsent, nodes: nodes, progress: progress
        ).run()
      }
      guard deletesSource else { return }
      guard let tag else {
        throw CommandError(.failure, "MV \(source): copied, but not deleted: the node has no checksum to tell it by")
      }
      try await retries.run { () async throws(CommandError) in try await Self.delete(source, tag, nodes) }
    }
  }

  /// Returns the target key. An argument that ends in a slash is a prefix, to which the last component of the source
  /// key is appended.
  private func target(for source: Key) throws(CommandError) -> Key {
    var bytes = try KeyText.bytes(target, isEncoded: isEncoded, what: "the key")
    let slash = UInt8(ascii: "/")
    if bytes.last == slash { bytes += source.bytes.split(separator: slash).last ?? [] }
    do throws(KeyError) { return try Key(bytes) } catch { throw CommandError(.usage, "\(error)") }
  }

  /// Deletes the source key if it still has the copied value. A key that is already gone counts as success, because an
  /// earlier attempt or another client has deleted it, so the call can be retried.
  private static func delete(_ source: Key, _ tag: EntityTag, _ nodes: Nodes) async throws(CommandError) {
    do throws(CommandError) {
      _ = try await Deletion(key: source, entityTag: tag).run(nodes, ConnectionCache(nodes))
    } catch {
      guard error.status == .preconditionFailed else { throw error }
      throw CommandError(
        error.status, "MV \(source): copied, but not deleted: another value has been stored under it meanwhile")
    }
  }
}
