import KVLinux

/// Asks the user for confirmation at the terminal.
enum Confirmation {
  /// Prints `loss`, which describes what a change to the rules would destroy. If `asks` is true, throws unless the user
  /// confirms.
  static func announce(_ loss: String, asks: Bool, _ prompt: String, orElse refusal: String) throws(CommandError) {
    guard asks else { return Process.writeError("kvctl: \(loss)\n") }
    guard Terminal.isStandardInput else {
      throw CommandError(.usage, "RULES: \(loss); standard input is not a terminal, so add --yes; \(refusal)")
    }
    try ask("\(loss). \(prompt)", orElse: refusal)
  }

  /// Asks `prompt`, and throws unless the user answers yes. `refusal` is the error message, which says what was not
  /// done.
  static func ask(_ prompt: String, orElse refusal: String) throws(CommandError) {
    Process.writeError("\(prompt) [y/N] ")
    guard let answer = readLine(), ["y", "yes"].contains(answer.lowercased()) else {
      throw CommandError(.failure, refusal)
    }
  }

  /// Throws unless the user agrees to the plan that was shown.
  static func askAboutPlan() throws(CommandError) {
    guard Terminal.isStandardInput else {
      throw CommandError(.usage, "standard input is not a terminal: --yes is needed; nothing was changed")
    }
    try ask("Go on?", orElse: "nothing was changed")
  }
}
