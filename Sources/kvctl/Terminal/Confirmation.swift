import KVLinux

/// A question that a person answers at the terminal.
enum Confirmation {
  /// Throws unless the answer is yes. `refusal` says what was not done.
  static func ask(_ question: String, orElse refusal: String) throws(CommandError) {
    Process.writeError("\(question) [y/N] ")
    guard let answer = readLine(), ["y", "yes"].contains(answer.lowercased()) else {
      throw CommandError(.failure, refusal)
    }
  }
}
