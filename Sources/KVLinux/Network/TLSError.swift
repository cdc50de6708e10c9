import CCrypto
import Glibc
import KVCore

/// A failure of a TLS connection or of loading certificates, usually with OpenSSL's error text.
package struct TLSError: Error, Equatable, Sendable, CustomStringConvertible {
  /// The file or call that failed.
  package let subject: String
  package let reason: String
  /// Whether the connection ended without a close_notify alert. The bytes received before that are intact.
  package var isMissingCloseNotify = false
  /// Whether the other side's certificate was not issued by a trusted authority.
  package var hasUntrustedIssuer = false
  /// Whether the other side's certificate, or its issuer's, has expired or is not yet valid.
  package var isOutsideValidityPeriod = false
  /// Whether the other side sent bytes that are not TLS records, as a server for plain HTTP does.
  package private(set) var isPeerUnencrypted = false
  /// The underlying system error, if a system call failed and not TLS itself.
  package private(set) var systemError: SystemError?

  package var description: String { "\(subject): \(reason)" }

  package init(subject: String, reason: String, isMissingCloseNotify: Bool = false) {
    (self.subject, self.reason, self.isMissingCloseNotify) = (subject, reason, isMissingCloseNotify)
  }

  /// Wraps the error of a system call.
  init(_ error: SystemError) { (subject, reason, systemError) = (error.call, error.reason, error) }

  /// Returns the first error in this thread's OpenSSL error queue, which is the most specific, and clears the queue
  /// (ERR_get_error(3)).
  static func last(_ subject: String) -> TLSError {
    let code = ERR_get_error()
    ERR_clear_error()
    let systemCode = ccrypto_system_error(code)
    if systemCode != 0 { return TLSError(SystemError(call: subject, code: systemCode)) }
    let reason = ERR_reason_error_string(code).map { String(cString: $0) } ?? "no reason"
    var error = TLSError(subject: subject, reason: reason)
    error.isPeerUnencrypted = ERR_GET_LIB(code) == ERR_LIB_SSL && ERR_GET_REASON(code) == SSL_R_WRONG_VERSION_NUMBER
    return error
  }

  /// Returns the error after a PEM file failed to load. OpenSSL only reports that it found nothing, so the file is
  /// inspected for a more helpful reason.
  static func last(reading path: String) -> TLSError {
    let error = last(path)
    guard error.systemError == nil, let contents = try? File(path: path).contents(bytesMax: 1 << 16) else {
      return error
    }
    return TLSError(subject: path, reason: flaw(ofPEM: contents) ?? error.reason)
  }

  /// Returns why `contents` cannot be PEM, or nil if they might be.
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
