import ArgumentParser
import KVCore

/// `kvctl history`.
struct HistoryCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "history",
    abstract: "Show the latest changes of access keys and rules, and who made them.",
    discussion:
      "The cluster keeps up to \(SettingsHistory.entriesMax) changes. Every host's journal records all changes.")

  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup(visibility: .private) var progress: ProgressOption
  @OptionGroup var json: JSONOption

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      _ = try SettingsClient(try nodeOptions.load()).show(.listChanges, isJSON: json.isOn, table: Self.table)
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
