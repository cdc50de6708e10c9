import ArgumentParser
import KVCore
import KVLinux

/// `kvctl access-key`.
struct TokenCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "access-key", abstract: "Create, list and revoke access keys.",
    subcommands: [NewToken.self, List.self, Revoke.self])

  /// `kvctl access-key list`.
  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "List the access keys, with their permissions, who created them and when each was last used.",
      discussion: "The list includes the access keys in the tokens file of the host that answers.")

    @OptionGroup var nodeOptions: NodeOptions
    @OptionGroup(visibility: .private) var progress: ProgressOption
    @OptionGroup var json: JSONOption

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        let client = SettingsClient(try nodeOptions.load())
        let absent = try client.show(.listTokens, isJSON: json.isOn, table: Self.table).unreached
        guard !absent.isEmpty else { return }
        Process.writeError("kvctl: warning: no answer from \(absent.listed), so a last use may be missing\n")
      }
    }

    private static func table(_ answer: SettingsResponse) -> String {
      guard !answer.rows.isEmpty else { return "no access keys\n" }
      let rows = answer.rows.map { row in
        [
          row["name"], row["source"], row["s3"] == nil ? "no" : "yes", row["until"], row["used"] ?? "never",
          row["allow"], row["made_by"],
        ]
        .map { $0 ?? "-" }
      }
      let table = [["NAME", "KEPT IN", "S3", "UNTIL", "LAST USED", "ALLOWS", "MADE BY"]] + rows
      // Omit the last column in a pipe: scripts read the rest of the line as the permissions, which may contain blanks.
      return TableText.text(Terminal.isStandardOutput ? table : table.map { $0.dropLast() })
    }
  }

  /// `kvctl access-key revoke`.
  struct Revoke: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Revoke an access key on all hosts.",
      discussion: "To revoke an access key in a tokens file, remove its line on every host and reload.")

    @Argument(help: "The access key's name.")
    var name: String

    @OptionGroup var nodeOptions: NodeOptions
    @OptionGroup(visibility: .private) var progress: ProgressOption

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        let name = try CommandError.parsingArgument("the name", name, AccessKeyName.parse)
        let client = SettingsClient(try nodeOptions.load())
        try Runtime.run { () async throws(CommandError) in
          try await client.change(.revokeToken(name: name))
          try StandardOutput().write("revoked \(name)\n")
        }
      }
    }
  }
}
