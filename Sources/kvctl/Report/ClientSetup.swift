import KVCore

/// Everything that an application needs in order to use an access key, and the texts that configure common tools with
/// it. The page produces the same texts in `setup.js`.
struct ClientSetup: Equatable {
  /// A format of the settings.
  enum Format: CaseIterable {
    case environment, aws, rclone
  }

  let name: String
  let secret: String
  let signsS3: Bool
  /// The URL of a host.
  let endpoint: String
  let region: String
  /// The absolute path of the authority's certificate, or nil if clients need none.
  let authorityFile: String?

  /// The formats that the access key can be used with.
  var formats: [Format] { signsS3 ? Format.allCases : [.environment] }

  /// Lists all settings except the secret.
  var summary: String {
    let rows: [(String, String?)] = [
      ("endpoint", endpoint), (signsS3 ? "key ID" : "name", name), ("region", signsS3 ? region : nil),
      ("authority", authorityFile.map { "\($0) (clients need a copy)" }),
    ]
    return rows.compactMap { label, value in
      value.map { "  \(label)\(String(repeating: " ", count: 11 - label.count))\($0)\n" }
    }.joined()
  }

  /// Returns the contents of a file in that format, which include the secret.
  func text(_ format: Format) -> String {
    let lines =
      switch format {
      case .environment: environmentLines
      case .aws: awsLines
      case .rclone: rcloneLines
      }
    return lines.compactMap { $0.map { "\($0)\n" } }.joined()
  }

  /// The name of the AWS profile and of rclone's remote. Neither may contain all the signs that a key's name may.
  private var profile: String { "kvnode-" + name.map { $0.isLetter || $0.isNumber || $0 == "_" ? $0 : "-" } }

  private var environmentLines: [String?] {
    let variables: [(String, String?)] =
      signsS3
      ? [
        ("AWS_ACCESS_KEY_ID", name), ("AWS_SECRET_ACCESS_KEY", secret), ("AWS_REGION", region),
        ("AWS_DEFAULT_REGION", region), ("AWS_ENDPOINT_URL", endpoint), ("AWS_CA_BUNDLE", authorityFile),
      ] : [("KVNODE_NODES", endpoint), ("KVNODE_TOKEN", secret), ("KVNODE_CA", authorityFile)]
    return variables.map { variable, value in value.map { "export \(variable)=\(ShellWord($0))" } }
  }

  /// The AWS CLI reads values literally. Before version 2.13 it ignores `endpoint_url`, so the example repeats it.
  private var awsLines: [String?] {
    [
      "# For ~/.aws/config. Try: " + ["aws", "--profile", profile, "--endpoint-url", endpoint, "s3", "ls"].commandLine,
      "[profile \(profile)]", "aws_access_key_id = \(name)", "aws_secret_access_key = \(secret)", "region = \(region)",
      "endpoint_url = \(endpoint)", authorityFile.map { "ca_bundle = \($0)" },
    ]
  }

  /// rclone removes quotes and expands `%(name)s` in its file, and has no escape for the latter. A secret that it would
  /// change is therefore passed in the environment.
  private var rcloneLines: [String?] {
    let isLiteral = !secret.hasPrefix("`") && !secret.hasPrefix("\"") && !secret.contains("%(")
    let variable = isLiteral ? "" : "RCLONE_S3_SECRET_ACCESS_KEY=\(ShellWord(secret)) "
    let command = ["rclone"] + (authorityFile.map { ["--ca-cert", $0] } ?? []) + ["lsd", "\(profile):"]
    return [
      "# For ~/.config/rclone/rclone.conf. Try: \(variable)\(command.commandLine)", "[\(profile)]", "type = s3",
      "provider = Other", "access_key_id = \(name)", isLiteral ? "secret_access_key = \(secret)" : nil,
      "region = \(region)", "endpoint = \(endpoint)",
    ]
  }
}
