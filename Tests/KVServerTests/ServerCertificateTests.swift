import Glibc
import KVCore
import KVLinux
import Logging
import Synchronization
import Testing
import TestSupport

@testable import KVServer

@Suite(.hangLimit) struct ServerCertificateTests {
  private let certificates: Certificates
  private let settings: TLSSettings

  init() throws {
    certificates = try Certificates()
    try certificates.make("hosts", [("server", [.name("server")])])
    var settings = TLSSettings()
    settings.certificateFile = certificates.path("server.pem")
    settings.privateKeyFile = certificates.path("server.key")
    self.settings = settings
  }

  private static func quiet() -> Logger { Logger(label: "test") { _ in SwiftLogNoOpLogHandler() } }

  @Test func withoutAFileNothingIsEncrypted() throws {
    let certificate = try ServerCertificate(TLSSettings(), Self.quiet())
    #expect(certificate.context == nil)
    #expect(certificate.expiryTimes.certificate == nil)
    #expect(certificate.problems.first?.line == nil)
  }

  @Test func aFileThatStaysIsNotReadAgain() async throws {
    let certificate = try ServerCertificate(settings, Self.quiet())
    let before = certificate.context
    await certificate.step()
    #expect(certificate.context === before)
  }

  @Test func anotherPairIsTakenUp() async throws {
    let certificate = try ServerCertificate(settings, Self.quiet())
    let before = certificate.context
    try certificates.make("hosts", [("server", [.name("server")])])
    await certificate.step()
    #expect(certificate.context !== before)
  }

  @Test func oneThatCannotBeUsedLeavesTheOldOneAndIsTold() async throws {
    let certificate = try ServerCertificate(settings, Self.quiet())
    let before = certificate.context
    try certificates.write(Array("nonsense".utf8), "server.pem")
    await certificate.step()
    #expect(certificate.context === before)
    let opening = "the certificate cannot be reloaded, and the old one stays: "
    #expect(certificate.problems.first?.line.hasPrefix(opening) == true)
    try certificates.make("hosts", [("server", [.name("server")])])
    await certificate.step()
    #expect(certificate.context !== before)
    #expect(certificate.problems.isEmpty)
  }

  @Test func oneThatHasExpiredTakesNoPlaceOfOneThatHasNot() async throws {
    let certificate = try ServerCertificate(settings, Self.quiet())
    let before = certificate.context
    try certificates.make("hosts", [("server", [.name("server")])], days: -1)
    await certificate.step()
    #expect(certificate.context === before)
    let reason = "the old one stays: \(certificates.path("server.pem")): the certificate expired at "
    #expect(certificate.problems.first?.line.contains(reason) == true)
    // A node that starts with the expired certificate reports it.
    #expect(try ServerCertificate(settings, Self.quiet()).problems.first?.line == "the certificate has expired")
  }

  /// All who are connected would have to connect again.
  @Test func aReloadThatChangesNothingKeepsIt() throws {
    let certificate = try ServerCertificate(settings, Self.quiet())
    let before = certificate.context
    var configuration = Configuration(nodeName: "node1")
    configuration.tls = settings
    _ = certificate.adopt(.loaded(configuration))
    #expect(certificate.context === before)
    configuration.tls.minimumVersion = .tls13
    _ = certificate.adopt(.loaded(configuration))
    #expect(certificate.context !== before)
  }

  @Test func theLogReportsItsEndOnce() async throws {
    let lines = Lines()
    let logger = Logger(label: "test") { _ in lines }
    try certificates.make("hosts", [("server", [.name("server")])], days: -1)
    let certificate = try ServerCertificate(settings, logger)
    for _ in 0..<3 { await certificate.step() }
    #expect(lines.texts.withLock { $0 } == ["the certificate has expired"])
  }

  @Test(arguments: [
    (825, 15 * 24, nil), (825, 13 * 24, "expires in 13 days"), (90, 15 * 24, nil), (45, 12 * 24, nil),
    (45, 11 * 24, "expires in 11 days"), (6, 48, nil), (6, 35, "expires in 35 hours"), (6, -1, "has expired"),
  ])
  func theWarningScalesWithTheLifetime(validDays: Int, hoursLeft: Int, warning: String?) {
    let end = validDays * 86_400
    #expect(TLSContexts.expiry(end, since: 0, daysMax: 14, now: end - hoursLeft * 3600) == warning)
  }

  /// What was logged.
  private final class Lines: LogHandler {
    let texts = Mutex<[String]>([])
    var logLevel: Logger.Level {
      get { .trace }
      set {}
    }
    var metadata: Logger.Metadata {
      get { [:] }
      set {}
    }
    subscript(metadataKey _: String) -> Logger.Metadata.Value? {
      get { nil }
      set {}
    }

    func log(event: LogEvent) { texts.withLock { $0.append("\(event.message)") } }
  }

  @Test func atTheStartItMustBeUsable() throws {
    var settings = settings
    settings.privateKeyFile = certificates.path("hosts.key")
    #expect(throws: TLSError.self) { _ = try ServerCertificate(settings, Self.quiet()) }
  }

  @Test func otherSettingsThatCannotBeUsedAreRefusedAsAWhole() throws {
    let certificate = try ServerCertificate(settings, Self.quiet())
    let before = certificate.context
    var configuration = Configuration(nodeName: "node1")
    configuration.tls = settings
    configuration.tls.betweenNodes = .required
    configuration.tls.peerAuthoritiesFile = certificates.path("absent")
    guard case .refused(let reason) = certificate.adopt(.loaded(configuration)) else {
      Issue.record("what cannot be used was taken")
      return
    }
    #expect(reason == "[TLS]: \(certificates.path("absent")): No such file or directory")
    #expect(certificate.context === before)
    #expect(certificate.problems.isEmpty)
  }

  /// A file that is read again blocks until it is written; meanwhile other settings come in.
  @Test func readingAgainUndoesNoReload() async throws {
    let certificate = try ServerCertificate(settings, Self.quiet())
    let path = certificates.path("server.pem")
    let contents = try File(path: path).contents(bytesMax: 1 << 16)
    try Process.remove(path)
    try #require(mkfifo(path, 0o600) == 0)
    try await withThrowingTaskGroup { group in
      group.addTask(executorPreference: Wire.executor) { await certificate.step() }
      var writing = open(path, O_WRONLY | O_NONBLOCK)
      while writing < 0 {
        await Task.yield()
        writing = open(path, O_WRONLY | O_NONBLOCK)
      }
      _ = certificate.adopt(.loaded(Configuration(nodeName: "node1")))
      #expect(write(writing, contents, contents.count) == contents.count)
      close(writing)
      try await group.waitForAll()
    }
    #expect(certificate.context == nil)
  }
}
