import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVWire
import Logging
import Synchronization

/// The certificate that clients are shown. It is read anew at a reload and where its files have changed; one that cannot be
/// used leaves the old one in force.
final class ServerCertificate: Worker {
  fileprivate struct State {
    var settings: TLSSettings
    var contexts: TLSContexts
    var seen: [File.Status?] = []
    var problem: String?
    /// What the log has said of its end.
    var told: [Problem] = []
  }

  /// How long a change of a file may go unseen.
  let pace = Duration.seconds(10)

  private let logger: Logger
  private let state: Mutex<State>

  /// Fails if there is one that cannot be used.
  init(_ settings: TLSSettings, _ logger: Logger) throws(TLSError) {
    self.logger = logger
    let seen = Self.look(settings)
    state = Mutex(State(settings: settings, contexts: try TLSContexts(settings), seen: seen))
    tellOfKernel()
  }

  /// What new connections are encrypted with; nil if they are not.
  var context: TLSContext? { state.withLock { $0.contexts.accepting } }

  /// What connections to other nodes are encrypted with; nil if they are not.
  var peerContext: TLSContext? { state.withLock { $0.contexts.connecting } }

  /// Whether a connection has begun with a certificate, or authorities, that others have replaced since. It serves one more
  /// request: the node that is at the other end connects again, and shows what counts now.
  func isOutdated(_ stream: borrowing Stream) -> Bool { stream.isEncrypted && !stream.isEncrypted(with: context) }

  /// When the first of the certificates that it shows expires, and when their authority does, in seconds since 1970.
  var ends: (certificate: Int?, authority: Int?) {
    state.withLock { state in
      let sites = state.contexts.accepting?.sites.map(\.endSeconds) ?? []
      return (
        state.contexts.accepting?.expiresAtSeconds.map { sites.reduce($0, min) }, state.contexts.authorityEndSeconds
      )
    }
  }

  /// What an administrator has to know of it; none if all is well.
  var problems: [Problem] {
    let unloaded = state.withLock { $0.problem }.map {
      "the certificate cannot be reloaded, and the old one stays: \($0)"
    }
    return [unloaded.map { Problem(.certificate, $0) }].compactMap(\.self) + problemsInForce
  }

  private var problemsInForce: [Problem] { state.withLock { $0.contexts }.problems(atSeconds: TLSContext.wallClock()) }

  private var expiresAtSeconds: Int? { context?.expiresAtSeconds }

  /// Adopts the settings of a configuration that was read. Refuses it where they are others and cannot be used; files that have
  /// become bad by themselves leave the old certificate in force.
  func take(_ reload: Reload) -> Reload {
    guard case .loaded(let configuration) = reload else { return reload }
    do throws(TLSError) { _ = try read(configuration.tls, isReload: true) } catch {
      logger.error(
        "the new configuration is refused, the old one stays in force", metadata: ["problem": "[TLS]: \(error)"])
      return .refused(reason: "[TLS]: \(error)")
    }
    tellOfKernel()
    return reload
  }

  private func tellOfKernel() {
    guard state.withLock({ $0.contexts.lacksKernel }) else { return }
    logger.warning("KernelEncryption=yes has no effect: the kernel's module tls is not loaded, or there is none")
  }

  /// Reads it again if one of its files is another one by now, and tells when its end is near.
  func step() async {
    let (settings, seen) = state.withLock { ($0.settings, $0.seen) }
    if Self.look(settings) != seen, (try? read(settings, isReload: false)) == true, let end = expiresAtSeconds {
      logger.info(
        "the certificate was reloaded", metadata: ["expires": "\(HTTPDate(secondsSince1970: end).timestamp)"])
    }
    tellOfEnd()
  }

  /// Once, and again whenever fewer days are left.
  private func tellOfEnd() {
    let problems = problemsInForce
    let told = state.withLock { exchange(&$0.told, with: problems) }
    for problem in problems where !told.contains(problem) { logger.warning("\(problem.line)") }
  }

  /// Reads the files, and uses them unless a reload has brought other settings meanwhile. Whether it does. Fails if
  /// those in force are others and these cannot be used.
  private func read(_ settings: TLSSettings, isReload: Bool) throws(TLSError) -> Bool {
    let seen = Self.look(settings)
    // Others would end all encrypted connections.
    if state.withLock({ $0.isInForce(settings, seen) }) { return true }
    do throws(TLSError) {
      let contexts = try TLSContexts(settings)
      try checkEnd(of: contexts, settings)
      if let refusal = contexts.refusalByPeers { throw refusal }
      return state.withLock { state in
        guard isReload || state.settings == settings else { return false }
        state = State(settings: settings, contexts: contexts, seen: seen)
        return true
      }
    } catch {
      let isInForce = state.withLock { state in
        guard state.settings == settings else { return false }
        // It is not read again before a file has changed once more.
        (state.seen, state.problem) = (seen, "\(error)")
        return true
      }
      guard isInForce else { throw error }
      logger.error("the certificate cannot be reloaded, and the old one stays", metadata: ["reason": "\(error)"])
      return false
    }
  }

  /// One that has ended takes no place of one that has not.
  private func checkEnd(of contexts: TLSContexts, _ settings: TLSSettings) throws(TLSError) {
    let now = Int(Instant.wallNanoseconds / 1_000_000_000)
    guard let file = settings.certificateFile, let end = contexts.accepting?.expiresAtSeconds, end < now,
      let present = expiresAtSeconds, present >= now
    else { return }
    throw TLSError(
      subject: file, reason: "the certificate expired at \(HTTPDate(secondsSince1970: end).timestamp)")
  }

  private static func look(_ settings: TLSSettings) -> [File.Status?] {
    [
      settings.certificateFile, settings.privateKeyFile, settings.peerAuthoritiesFile, settings.clientAuthoritiesFile,
      settings.sitesFile,
    ].map { path in
      path.flatMap { (try? File.status(ofPath: $0)) ?? nil }
    }
  }
}

extension ServerCertificate.State {
  /// Whether it was made of these settings and files. What the system trusts, and whether the kernel can encrypt, is found out
  /// anew.
  fileprivate func isInForce(_ settings: TLSSettings, _ seen: [File.Status?]) -> Bool {
    let trustsSystem = settings.betweenNodes != .no && settings.peerAuthoritiesFile == nil
    return self.settings == settings && self.seen == seen && problem == nil && !contexts.lacksKernel && !trustsSystem
  }
}
