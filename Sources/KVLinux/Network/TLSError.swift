import CCrypto
import Glibc
import KVCore

/// Why something about TLS did not work, in OpenSSL's words.
package struct TLSError: Error, Equatable, Sendable, CustomStringConvertible {
  /// What it is about: a file, or a call.
  package let subject: String
  /// What was wrong.
  package let reason: String
  /// Whether all that was sent has come, as far as it did, and only the word that it is all is missing.
  package var isUnannouncedEnd = false
  /// Whether the other side's certificate is from none of the trusted authorities.
  package var isOfUnknownAuthority = false
  /// Whether that certificate, or its authority's, has expired or is not valid yet.
  package var isOutOfDate = false
  /// What the system has said, where the connection failed and not its encryption.
  package private(set) var systemError: SystemError?

  /// Both, for people.
  package var description: String { "\(subject): \(reason)" }

  /// What is wrong with what.
  package init(subject: String, reason: String, isUnannouncedEnd: Bool = false) {
    (self.subject, self.reason, self.isUnannouncedEnd) = (subject, reason, isUnannouncedEnd)
  }

  /// What the system has said of a call or a file.
  init(_ error: SystemError) { (subject, reason, systemError) = (error.call, error.reason, error) }

  /// What OpenSSL said last on this thread (ERR_get_error(3)); the first of several errors says most.
  static func last(_ subject: String) -> TLSError {
    let code = ERR_get_error()
    ERR_clear_error()
    let systemCode = ccrypto_system_error(code)
    if systemCode != 0 { return TLSError(SystemError(call: subject, code: systemCode)) }
    return TLSError(subject: subject, reason: ERR_reason_error_string(code).map { String(cString: $0) } ?? "no reason")
  }

  /// The same after a file in PEM could not be loaded. OpenSSL only says that it found nothing, so the file is asked why.
  static func last(reading path: String) -> TLSError {
    let error = last(path)
    guard error.systemError == nil, let contents = try? File(path: path).contents(bytesMax: 1 << 16) else {
      return error
    }
    return TLSError(subject: path, reason: flaw(ofPEM: contents) ?? error.reason)
  }

  /// Why contents cannot be PEM; nil if they may be.
  static func flaw(ofPEM contents: [UInt8]) -> String? {
    if let problem = TextFile.encodingProblem(of: contents) { return problem }
    if contents.isEmpty { return "the file is empty; expected PEM" }
    if contents.starts(with: [0x30, 0x82]) || contents.starts(with: [0x30, 0x81]) {
      return "the file is in DER or PKCS #12; convert it to PEM"
    }
    guard !contents.contains(UInt8(ascii: "\n")), contents.starts(with: "-----BEGIN".utf8) else { return nil }
    return "the file has no line feeds; save it with LF or CR LF"
  }
}
