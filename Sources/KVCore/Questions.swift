import KVHTTP

extension HTTPTarget {
  /// The parameters by which a client of plain HTTP asks for something other than a value.
  package static let questions = ["cluster", "health", "history", "layout", "list", "owners", "parts", "status"]
}
