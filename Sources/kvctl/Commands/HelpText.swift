/// Adjusts the help that ArgumentParser generates, so that it appears in the order in which a new user needs it.
enum HelpText {
  /// Removes ArgumentParser's own `--version` from the help of a command that has `--version ID`. Returns nil for any
  /// other text.
  static func withOneVersionOption(_ text: String) -> String? {
    guard text.contains("--\(VersionOption.otherName) <id>") else { return nil }
    return text.split(separator: "\n", omittingEmptySubsequences: false).filter { !$0.hasPrefix("  --version  ") }
      .joined(separator: "\n")
  }

  /// Reorders the help of a command with subcommands: overview, usage, all groups of subcommands, options, discussion.
  /// Returns nil for any other text.
  static func commandsFirst(_ text: String) -> String? {
    let paragraphs = text.split(separator: "\n\n").map { $0.hasSuffix("\n") ? $0.dropLast() : $0 }
    guard let usage = paragraphs.firstIndex(where: { $0.hasPrefix("USAGE:") }), usage > 0,
      let commands = paragraphs.firstIndex(where: { $0.prefix { $0 != "\n" }.hasSuffix("SUBCOMMANDS:") }),
      commands > usage
    else { return nil }
    let ordered = [0, usage] + Array(commands..<paragraphs.count) + Array(usage + 1..<commands) + Array(1..<usage)
    return ordered.map { paragraphs[$0] }.joined(separator: "\n\n")
  }
}
