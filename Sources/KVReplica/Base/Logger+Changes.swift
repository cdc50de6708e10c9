import KVCore
import Logging

extension Logger {
  /// Logs an administrative change. `isCertain` is false if the request failed but may have taken effect.
  package func record(_ change: AdministrativeChange, by author: AdministrativeChange.Author, isCertain: Bool = true) {
    var fields: Logger.Metadata = isCertain ? [:] : ["outcome": "unknown"]
    for (name, text) in [("token", author.tokenName), ("client", author.address), ("host", author.host)]
    where !text.isEmpty {
      fields[name] = "\(text)"
    }
    if !author.sessionName.isEmpty { fields["session"] = "\(Token.masked(author.sessionName))" }
    notice("\(Token.masked(change.line))", metadata: fields)
  }

  /// Runs a request, and logs the change that it made or may have made. `change` receives the request's result, or nil
  /// if the outcome is unknown.
  package nonisolated(nonsending) func recording<Outcome>(
    by author: AdministrativeChange.Author, _ change: (Outcome?) -> AdministrativeChange?,
    _ request: nonisolated(nonsending) () async throws(ExchangeError) -> Outcome
  ) async throws(ExchangeError) -> Outcome {
    do throws(ExchangeError) {
      let outcome = try await request()
      if let change = change(outcome) { record(change, by: author) }
      return outcome
    } catch {
      let isRefused = if case .refused(let failure) = error { !failure.isServerError } else { false }
      if !isRefused, let change = change(nil) { record(change, by: author, isCertain: false) }
      throw error
    }
  }
}
