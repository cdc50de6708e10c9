import ArgumentParser
import KVCore
import KVFollow
import KVLinux
import KVS3

/// The options that specify the source store and how to connect to it.
struct SourceOptions: ParsableArguments {
  private static let fileBytesMax = 1 << 20

  @Option(help: ArgumentHelp("The other store, such as https://minio:9000.", valueName: "url"))
  var from: String

  @Option(
    help: ArgumentHelp(
      """
      Read the other store's access key from FILE, which has the format of an AWS credentials file and must be \
      private to its owner.
      """,
      valueName: "file"),
    completion: .file())
  var keyFile: String?

  @Option(
    help: ArgumentHelp(
      "Use this profile of --key-file (default: the file's only profile, else 'default').", valueName: "name"))
  var profile: String?

  @Option(
    name: .customLong("from-ca"),
    help: ArgumentHelp("For the other store, trust the certificate authorities in this PEM file.", valueName: "file"),
    completion: .file())
  var sourceAuthorities: String?

  @Flag(help: "Skip the settings, versions, tags and locks that the access key may not read.")
  var skipDenied = false

  @Option(
    help: ArgumentHelp(
      "How many times to retry if either store is unavailable; 8 retries take about a minute.", valueName: "count"))
  var retries = 8

  func validate() throws {
    guard (0...Retries.limit).contains(retries) else {
      throw ValidationError("--retries must be from 0 to \(Retries.limit)")
    }
    guard profile == nil || keyFile != nil else { throw ValidationError("--profile needs --key-file") }
  }

  func load() throws(CommandError) -> SourceStore {
    let address = try CommandError.parsingArgument("--from", from, SourceAddress.init(parsing:))
    guard address.isEncrypted || sourceAuthorities == nil else {
      throw CommandError(.usage, "--from-ca needs a --from that begins with https://")
    }
    var connectionOptions = Endpoint.ConnectionOptions(authorityAdvice: "name its authority with --from-ca FILE")
    do throws(TLSError) {
      if address.isEncrypted { connectionOptions.tls = try TLSContext(connectingTo: sourceAuthorities) }
    } catch { throw CommandError(.configuration, "\(error)") }
    return SourceStore(
      address: address, endpoint: Endpoint(address.address, connectionOptions),
      credentials: try keyFile.map(credentials),
      retries: Retries(retriesMax: retries), skipsDenied: skipDenied)
  }

  /// These options as arguments for a follower, except those that name files.
  var arguments: [String] {
    ["--from=\(from)", "--retries=\(retries)", profile.map { "--profile=\($0)" }, skipDenied ? "--skip-denied" : nil]
      .compactMap(\.self)
  }

  /// Returns the contents of the files named by `--key-file` and `--from-ca`.
  func files() throws(CommandError) -> [FollowerDirectory.Name: [UInt8]] {
    var files: [FollowerDirectory.Name: [UInt8]] = [:]
    files[.key] = try keyFile.map(Self.secret)
    files[.authorities] = try sourceAuthorities.map { path throws(CommandError) in
      try CommandError.wrappingFileError(path) { () throws(SystemError) in
        try File(path: path).contents(bytesMax: Self.fileBytesMax)
      }
    }
    return files
  }

  private static func secret(in path: String) throws(CommandError) -> [UInt8] {
    let file = try SecretFile.open(path, with: "access key")
    return try CommandError.wrappingFileError(path) { () throws(SystemError) in
      try file.contents(bytesMax: fileBytesMax)
    }
  }

  private func credentials(in path: String) throws(CommandError) -> S3Credentials {
    let contents = try Self.secret(in: path)
    do throws(CredentialsError) { return try S3Credentials(parsing: contents, profile: profile) } catch {
      throw CommandError(.configuration, "\(path): \(error)")
    }
  }
}
