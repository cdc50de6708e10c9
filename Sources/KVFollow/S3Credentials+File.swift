import KVCore
import KVHTTP
import KVS3

/// The reason why a credentials file has no usable access key. The message never quotes the file, whose lines are
/// secrets.
package struct CredentialsError: Error, Equatable, CustomStringConvertible {
  package let description: String

  fileprivate init(_ description: String) { self.description = description }
}

/// Parsing of files in the format of AWS's `credentials`.
extension S3Credentials {
  private typealias Profile = (name: String, settings: [String: String])

  /// Reads the credentials of a profile. If `profile` is nil, uses the file's only profile, or else `default`.
  package init(parsing contents: [UInt8], profile wanted: String? = nil) throws(CredentialsError) {
    if let problem = TextFile.encodingProblem(of: contents) { throw CredentialsError(problem) }
    let profiles = try Self.profiles(in: contents)
    let name = wanted ?? (profiles.count == 1 ? profiles[0].name : "default")
    let named = profiles.filter { $0.name == name }
    guard named.count == 1 || profiles.isEmpty else {
      let shown = PrintableText.escape(Array(name.utf8))
      throw CredentialsError("expected one profile [\(shown)], and found \(named.count); name another with --profile")
    }
    func word(_ setting: String) throws(CredentialsError) -> String? {
      guard let text = named.first?.settings[setting], !text.isEmpty else { return nil }
      guard text.utf8.allSatisfy(HTTPByte.isVisible), !["\"", "'"].contains(text.first) else {
        throw CredentialsError("expected \(setting) without quotes, blanks or a comment in its line")
      }
      return text
    }
    guard let accessKey = try word("aws_access_key_id"), let secret = try word("aws_secret_access_key") else {
      throw CredentialsError("expected the lines aws_access_key_id = … and aws_secret_access_key = …")
    }
    self.init(accessKey: accessKey, secret: secret)
    (sessionToken, region) = (try word("aws_session_token"), try word("region") ?? region)
  }

  private static func profiles(in contents: [UInt8]) throws(CredentialsError) -> [Profile] {
    var profiles: [Profile] = []
    for (index, line) in TextFile.lines(of: contents).map(TextFile.trimmed).enumerated()
    where line.first.map({ !"#;".utf8.contains($0) }) == true {
      let words = line.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
        .map { String(decoding: TextFile.trimmed($0), as: UTF8.self) }
      if line.first == UInt8(ascii: "["), let end = line.firstIndex(of: UInt8(ascii: "]")) {
        let name = String(decoding: TextFile.trimmed(line[..<end].dropFirst()), as: UTF8.self)
        profiles.append((String(name.trimmingPrefix("profile ")), [:]))
      } else if words.count == 2 {
        if profiles.isEmpty { profiles = [("default", [:])] }
        profiles[profiles.count - 1].settings[words[0].lowercased()] = words[1]
      } else {
        throw CredentialsError("line \(index + 1): expected [PROFILE], or a line such as aws_access_key_id = …")
      }
    }
    return profiles
  }
}
