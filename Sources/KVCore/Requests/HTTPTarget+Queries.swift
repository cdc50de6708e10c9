import KVHTTP

extension HTTPTarget {
  /// The query parameters with which a plain HTTP client requests something other than a value.
  package static let reservedParameters = [
    "cluster", "health", "history", "layout", "list", "owners", "parts", "status",
  ]
}
