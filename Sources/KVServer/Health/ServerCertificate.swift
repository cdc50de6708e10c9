import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVWire
import Logging
import Synchronization

/// The certificate that the node presents to clients. It is read again on a reload and when its files change. If the
/// new certificate is unusable, the old one stays in force.
final class ServerCertificate: Worker {
  /// The loaded certificate, and the settings and files that it was loaded from.
  fileprivate struct State {
    var settings: TLSSettings
    var contexts: TLSContexts
    var seen: [File.Status?] = []
    var problem: String?
    /// The problems that have already been logged, such as an approaching expiry.
    var loggedProblems: [Problem] = []
  }

  /// The interval at which the files are checked for changes.
  let pace = Duration.seconds(10)

  private let logger: Logger
  private let state: Mutex<State>

  /// Loads the certificate. Throws if one is configured but unusable.
  init(_ settings: TLSSettings, _ logger: Logger) throws(TLSError) {
    self.logger = logger
    let seen = Self.fileStatuses(settings)
    state = Mutex(State(settings: settings, contexts: try TLSContexts(settings), seen: seen))
    warnIfKernelLacksTLS()
  }

  /// The authority of the certificate, or nil if TLS is off or the host does not know the authority.
  var authority: ServerAuthority? { state.withLock { $0.contexts.authority } }

  /// The TLS context for newly accepted connections, or nil if TLS is off.
  var context: TLSContext? { state.withLock { $0.contexts.accepting } }

  /// The TLS context for connections to other nodes, or nil if they are not encrypted.
  var peerContext: TLSContext? { state.withLock { $0.contexts.connecting } }

  /// Returns whether a connection was established with a certificate or authorities that have since been replaced. Such
  /// a connection serves one more request. The peer then reconnects and presents its current certificate.
  func isOutdated(_ stream: borrowing Stream) -> Bool { stream.isEncrypted && !stream.isEncrypted(with: context) }

  /// The earliest expiry among the certificates that the node presents, and the expiry of their authority, in seconds
  /// since 1970.
  var expiryTimes: (certificate: Int?, authority: Int?) {
    state.withLock { state in
      let sites = state.contexts.accepting?.siteCertificates.map(\.endSeconds) ?? []
      return (
        state.contexts.accepting?.expiresAtSeconds.map { sites.reduce($0, min) }, state.contexts.authorityEndSeconds
      )
    }
  }

  /// The certificate's problems that an administrator should know about. Empty if there are none.
  var problems: [Problem] {
    let unloaded = state.withLock { $0.problem }.map {
      "the certificate cannot be reloaded, and the old one stays: \($0)"
    }
    return [unloaded.map { Problem(.certificate, $0) }].compactMap(\.self) + problemsInForce
  }

  private var problemsInForce: [Problem] { state.withLock { $0.contexts }.problems(atSeconds: TLSContext.wallClock()) }

  private var expiresAtSeconds: Int? { context?.expiresAtSeconds }

  /// Adopts the TLS settings of a reloaded configuration. Refuses the reload if the settings have changed and are
  /// unusable. If the settings are unchanged and only the files have become invalid, the old certificate stays in
  /// force.
  func adopt(_ reload: Reload) -> Reload {
    guard case .loaded(let configuration) = reload else { return reload }
    do throws(TLSError) { _ = try read(configuration.tls, isReload: true) } catch {
      logger.error(
        "the new configuration is refused, the old one stays in force", metadata: ["problem": "[TLS]: \(error)"])
      return .refused(reason: "[TLS]: \(error)")
    }
    warnIfKernelLacksTLS()
    return reload
  }

  private func warnIfKernelLacksTLS() {
    guard state.withLock({ $0.contexts.lacksKernel }) else { return }
    logger.warning("KernelEncryption=yes has no effect: the kernel's module tls is not loaded, or there is none")
  }

  /// Reloads the certificate if one of its files has changed, and logs a warning when its expiry is near.
  func step() async {
    let (settings, seen) = state.withLock { ($0.settings, $0.seen) }
    if Self.fileStatuses(settings) != seen, (try? read(settings, isReload: false)) == true, let end = expiresAtSeconds {
      logger.info(
        "the certificate was reloaded", metadata: ["expires": "\(HTTPDate(secondsSince1970: end).timestamp)"])
    }
    logNewProblems()
  }

  /// Logs each problem once, and an approaching expiry again whenever the remaining time has decreased.
  private func logNewProblems() {
    let problems = problemsInForce
    let reported = state.withLock { exchange(&$0.loggedProblems, with: problems) }
    for problem in problems where !reported.contains(problem) { logger.warning("\(problem.line)") }
  }

  /// Reads the files and puts them in force, unless a reload has changed the settings in the meantime. Returns whether
  /// they are in force. Throws if `settings` differ from those in force and are unusable.
  private func read(_ settings: TLSSettings, isReload: Bool) throws(TLSError) -> Bool {
    let seen = Self.fileStatuses(settings)
    // Keep the contexts if nothing has changed, because replacing them would end all encrypted connections.
    if state.withLock({ $0.isInForce(settings, seen) }) { return true }
    do throws(TLSError) {
      let contexts = try TLSContexts(settings)
      try checkExpiry(of: contexts, settings)
      if let refusal = contexts.refusalByPeers { throw refusal }
      return state.withLock { state in
        guard isReload || state.settings == settings else { return false }
        state = State(settings: settings, contexts: contexts, seen: seen)
        return true
      }
    } catch {
      let isInForce = state.withLock { state in
        guard state.settings == settings else { return false }
        // The certificate is not read again until one of its files changes again.
        (state.seen, state.problem) = (seen, "\(error)")
        return true
      }
      guard isInForce else { throw error }
      logger.error("the certificate cannot be reloaded, and the old one stays", metadata: ["reason": "\(error)"])
      return false
    }
  }

  /// Throws if an expired certificate would replace one that is still valid.
  private func checkExpiry(of contexts: TLSContexts, _ settings: TLSSettings) throws(TLSError) {
    let now = Int(Instant.wallNanoseconds / 1_000_000_000)
    guard let file = settings.certificateFile, let end = contexts.accepting?.expiresAtSeconds, end < now,
      let present = expiresAtSeconds, present >= now
    else { return }
    throw TLSError(
      subject: file, reason: "the certificate expired at \(HTTPDate(secondsSince1970: end).timestamp)")
  }

  private static func fileStatuses(_ settings: TLSSettings) -> [File.Status?] {
    [
      settings.certificateFile, settings.privateKeyFile, settings.peerAuthoritiesFile, settings.clientAuthoritiesFile,
      settings.sitesFile,
    ].map { path in
      path.flatMap { (try? File.status(ofPath: $0)) ?? nil }
    }
  }
}

extension ServerCertificate.State {
  /// Returns whether this state was loaded from the given settings and files, and so need not be loaded again. The
  /// system's trust store and the kernel's support for encryption are always checked again.
  fileprivate func isInForce(_ settings: TLSSettings, _ seen: [File.Status?]) -> Bool {
    let trustsSystem = settings.betweenNodes != .no && settings.peerAuthoritiesFile == nil
    return self.settings == settings && self.seen == seen && problem == nil && !contexts.lacksKernel && !trustsSystem
  }
}
