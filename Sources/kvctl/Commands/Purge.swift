import ArgumentParser
import KVCore
import KVDialect
import KVHTTP
import KVLinux

/// `kvctl purge`.
struct Purge: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "purge", abstract: "Free the space used by unfinished uploads and by parts of old values.",
    discussion: """
      The command aborts idle uploads and deletes the parts of values that were overwritten or deleted. Downloads of \
      those old values that are still running will fail. Current values and old versions are not affected. It first \
      shows how much it would free and asks for confirmation; if standard input is not a terminal, --yes is required.
      """)

  @OptionGroup var prefix: PrefixArgument

  @Option(
    help: ArgumentHelp(
      "Abort only uploads that have been idle for this long, such as 0, 10min or 2d.", valueName: "time"))
  var idle = "1h"

  @Flag(help: "Do not ask for confirmation.")
  var yes = false

  @Flag(help: "Show what would be freed; change nothing.")
  var dryRun = false

  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup(visibility: .private) var progress: ProgressOption
  @OptionGroup var json: JSONOption

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let (prefix, idleSeconds) = (try prefix.parse(), try idleSeconds())
      let (asks, dryRun, isJSON) = (!yes && !dryRun, dryRun, json.isOn)
      guard !asks || Terminal.isStandardInput else {
        throw CommandError(.usage, "PURGE: standard input is not a terminal, so add --yes; nothing was freed")
      }
      let nodes = try nodeOptions.load()
      try Runtime.run { () async throws(CommandError) in
        if asks {
          let found = try await LeftoversRequest(below: prefix, freesSpace: false, idleSeconds: idleSeconds).send(nodes)
          if !found.isEmpty { try Confirmation.ask("free \(found.text)?", orElse: "nothing was freed") }
        }
        let freed = try await LeftoversRequest(below: prefix, freesSpace: !dryRun, idleSeconds: idleSeconds).send(nodes)
        try StandardOutput().write(isJSON ? "\(freed.json)\n" : "\(dryRun ? "would free" : "freed") \(freed.text)\n")
      }
    }
  }

  private func idleSeconds() throws(CommandError) -> Int {
    do throws(SettingError) { return Int(try TimeSpan(parsing: idle).duration.components.seconds) } catch {
      throw CommandError(.usage, "--idle \(PrintableText.escape(Array(idle.utf8))): expected \(error.expected)")
    }
  }
}

extension LeftoversRequest {
  /// Sends the request to the first reachable node and returns its response.
  func send(_ nodes: Nodes) async throws(CommandError) -> Leftovers {
    let connection = try await NodeConnection.open(nodes.candidates, nodes.configuration.limits, subject: "LEFTOVERS")
    let answer = try await connection.sendRequest(head)
    guard answer.status == 200 else { throw try await connection.failure(answer, method: head.method) }
    let text = try await connection.receiveText(answer, bytesMax: Leftovers.encodedBytesMax)
    guard let leftovers = Leftovers(parsing: text) else {
      throw CommandError(.failure, "LEFTOVERS: the answer of \(connection.endpoint) cannot be read")
    }
    return leftovers
  }
}

extension Leftovers {
  /// A human-readable summary.
  var text: String {
    let kinds = [
      (unfinishedUploads, "unfinished upload", unfinishedBytes), (retainedParts, "retained part", retainedBytes),
    ]
    let texts = kinds.filter { $0.0 > 0 }.map { "\(Counted($0, $1)) (\(Quantity.bytes($2)))" }
    return texts.isEmpty ? "nothing" : texts.joined(separator: " and ")
  }
}
