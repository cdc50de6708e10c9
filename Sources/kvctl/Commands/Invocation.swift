import ArgumentParser
import KVCore

/// Analyses the raw command line in the cases that ArgumentParser misinterprets.
enum Invocation {
  /// The options that make ArgumentParser print a text and exit successfully.
  private static let informationalOptions: Set<String> = [
    "-h", "--help", "--help-hidden", "--version", "--generate-completion-script", "--experimental-dump-help",
    "---completion",
  ]

  /// Returns whether the command line really asks for help or a similar text, which an empty command line does too.
  /// ArgumentParser would also mistake the `h` in `-hash` for such a request.
  static func requestsInformationalOutput(_ arguments: [String]) -> Bool {
    arguments.isEmpty || arguments.first == "help"
      || options(in: arguments).contains { informationalOptions.contains(String($0.prefix { $0 != "=" })) }
  }

  /// The options with a value that may precede the subcommand.
  private static let optionsWithValue: Set<String> = ["--config", "--node", "--token-file", "--ca", "--cert", "--key"]
  private static let optionsWithoutValue: Set<String> = ["--no-progress"]

  /// Returns the name of the subcommand, or of the subcommand that follows `help`. Returns nil if there is none or it
  /// cannot be identified.
  static func command(in arguments: [String]) -> String? {
    var words = arguments[...]
    while let word = words.popFirst() {
      if word == "help" { return words.first { !$0.hasPrefix("-") } ?? word }
      guard word.hasPrefix("-") else { return word }
      if optionsWithValue.contains(word) {
        _ = words.popFirst()
      } else if !optionsWithoutValue.contains(word), !optionsWithValue.contains(where: { word.hasPrefix("\($0)=") }) {
        return nil
      }
    }
    return nil
  }

  /// Rewrites `--version ID` to its alternative name. Otherwise ArgumentParser would respond to any mistake in such a
  /// command line by printing the release number and exiting with 0.
  static func renamingVersion(in arguments: [String]) -> [String] {
    let commands: [any ParsableCommand.Type] = [Get.self, Cat.self, Stat.self, Delete.self]
    guard let name = command(in: arguments), let start = arguments.firstIndex(of: name),
      commands.contains(where: { $0._commandName == name || $0.configuration.aliases.contains(name) })
    else { return arguments }
    var renamed = arguments
    for index in arguments[start...].prefix(while: { $0 != "--" }).indices
    where arguments[index].prefix(while: { $0 != "=" }) == "--version" && arguments.count > 2 {
      renamed[index] = "--\(VersionOption.otherName)\(arguments[index].dropFirst("--version".count))"
    }
    return renamed
  }

  /// Returns the name closest to a misspelt word, if one differs by at most two letters.
  static func nearest(to word: String, among names: [String]) -> String? {
    Spelling.nearest(to: word, among: names) { min($0.count - 1, 2) }
  }

  /// Returns a one-line error for a command line that was rejected or that triggered the help by accident. `reason` is
  /// ArgumentParser's message.
  static func usageErrorMessage(_ arguments: [String], reason: String) -> String {
    guard let word = firstSingleHyphenWord(in: arguments) else { return firstLine(reason) }
    return "'\(word)' is not an option; a key or file that begins with a hyphen comes last, after --"
  }

  /// Returns the first word that has one hyphen and several letters and is not a number.
  private static func firstSingleHyphenWord(in arguments: [String]) -> String? {
    options(in: arguments).first { $0.count > 2 && !$0.hasPrefix("--") && Int($0) == nil }
  }

  /// Returns the words that ArgumentParser may interpret as options.
  private static func options(in arguments: [String]) -> [String] {
    arguments.prefix { $0 != "--" }.filter { $0.hasPrefix("-") }
  }

  private static func firstLine(_ text: String) -> String {
    let line = String(text.prefix { $0 != "\n" })
    return line.isEmpty ? "the command line cannot be understood" : line
  }
}
