import ArgumentParser
import KVCore
import KVLinux

/// `kvctl history`.
struct HistoryCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "history",
    abstract: "Show the latest changes of access keys and rules, and who made them.",
    discussion:
      "The cluster keeps up to \(SettingsHistory.entriesMax) changes. Every host's journal records all changes.")

  @Flag(help: "First discard the part of the history that cannot be read, if there is one.")
  var discardUnreadable = false

  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup(visibility: .private) var progress: ProgressOption
  @OptionGroup var json: JSONOption

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let client = SettingsClient(try nodeOptions.load())
      if discardUnreadable {
        try Runtime.run { () async throws(CommandError) in try await client.change(.discardUnreadableHistory) }
      }
      guard try client.show(.listChanges, isJSON: json.isOn, table: Self.table).hasUnreadableHistory else { return }
      Process.writeError(
        "kvctl: warning: earlier changes cannot be read; --json shows their bytes, "
          + "and --discard-unreadable removes them\n")
    }
  }

  private static func table(_ answer: SettingsResponse) -> String {
    guard !answer.rows.isEmpty else { return "no changes\n" }
    let rows = answer.rows.map { row in
      ["time", "token", "client", "what"].map { row[$0] ?? "-" } + ["\(row["before"] ?? "-") -> \(row["after"] ?? "-")"]
    }
    return TableText.text([["TIME", "BY", "FROM", "WHAT", "CHANGE"]] + rows)
  }
}
