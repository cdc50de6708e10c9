import KVCore
import KVFollow
import KVHTTP
import KVLinux

/// The files of one follower. docs/internals/following.md describes them.
struct FollowerDirectory: Sendable {
  /// The names of the files in the directory.
  enum Name: String, CaseIterable {
    /// The arguments of `kvctl follow`, one per line, percent-encoded. This file is written last and removed first.
    case order
    /// Copies of the source's access key and certificate authorities, because the service cannot read users' files.
    case key, authorities
    /// The time at which the user confirmed a plan, and the plan's numbers of deletions and values.
    case confirmed
    /// Exists while the removal of old versions is paused.
    case holding
    case notes
    /// The identity of the first site that the administrator has accepted.
    case source
    /// The bucket settings that came from the source, and that the follower may therefore remove.
    case copied
    /// The keys that cannot be copied, each with the reason, and the keys that are accepted as missing.
    case skipped, accepted
  }

  /// The default parent directory, which must match kvnode-follow@.service.
  static let standardParent = "/var/lib/kvnode-follow"
  private static let bytesMax = 64 << 20

  let path: String

  /// Returns the name of a prefix's directory, which is also the instance name of its service.
  static func name(of listing: SourceListRequest) -> String {
    listing.bucket
      + (listing.prefix.isEmpty ? "" : "_\(Hexadecimal.digits(Array(SHA256.digest(listing.prefix).prefix(4))))")
  }

  func path(of name: Name) -> String { "\(path)/\(name.rawValue)" }

  var missingVersions: MissingVersions { MissingVersions(path: "\(path)/missing") }

  /// Locks the directory against other followers for as long as the returned file stays open.
  func lock() throws(CommandError) -> File {
    let file = try CommandError.wrappingFileError(path) { () throws(SystemError) in try File(path: path) }
    guard try CommandError.wrappingFileError(path, { () throws(SystemError) in try file.lock() }) else {
      throw CommandError(.failure, "a follower is at work in \(path); stop it first")
    }
    return file
  }

  func read(_ name: Name) throws(CommandError) -> [UInt8]? {
    try CommandError.wrappingFileError(path(of: name)) { () throws(SystemError) in
      try Directory(path: path).contents(of: name.rawValue, bytesMax: Self.bytesMax)
    }
  }

  /// Writes a file durably, or removes it if `contents` is nil.
  func write(_ name: Name, _ contents: [UInt8]?) throws(CommandError) {
    if let contents { return try HostDirectory.write(contents, as: name.rawValue, in: path, for: .root) }
    try CommandError.wrappingFileError(path(of: name)) { () throws(SystemError) in
      let directory = try Directory(path: path)
      if try directory.removeFile(name.rawValue) { try directory.sync() }
    }
  }

  func writeWords(_ name: Name, _ words: [String]) throws(CommandError) {
    try write(name, words.flatMap { PercentCoding.encode(component: $0.utf8) + [HTTPByte.lineFeed] })
  }

  func readWords(_ name: Name) throws(CommandError) -> [String]? {
    try read(name)?.split(separator: HTTPByte.lineFeed).map { line throws(CommandError) in
      let encoded = Array(line)
      guard let word = try? PercentCoding.decode(encoded.span) else {
        throw CommandError(.configuration, "\(path(of: name)) is damaged; run kvctl follow again")
      }
      return String(decoding: word, as: UTF8.self)
    }
  }

  func readAcceptedSite() throws(CommandError) -> SiteIdentity? {
    guard var reader = try read(.source).map(ByteReader.init) else { return nil }
    do throws(ByteReader.Malformed) { return try SiteIdentity(reading: &reader) } catch {
      throw CommandError(.configuration, "\(path(of: .source)) is damaged; run kvctl follow again")
    }
  }

  func writeAcceptedSite(_ identity: SiteIdentity?) throws(CommandError) {
    var writer = ByteWriter()
    identity?.write(to: &writer)
    try write(.source, identity == nil ? nil : writer.bytes)
  }

  /// Reads the percent-encoded keys with which the lines of a file begin.
  func readKeys(_ name: Name) throws(CommandError) -> Set<[UInt8]> {
    let lines = try read(name)?.split(separator: HTTPByte.lineFeed) ?? []
    return Set(
      lines.compactMap { line in
        let encoded = Array(line.prefix { $0 != HTTPByte.space })
        return try? PercentCoding.decode(encoded.span)
      })
  }

  /// Writes a line for each key: the percent-encoded key, a blank, and a text for people.
  func writeKeys(_ name: Name, _ texts: [[UInt8]: String]) throws(CommandError) {
    let lines = texts.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map {
      PercentCoding.encode($0.key) + " \($0.value)\n".utf8
    }
    try write(name, lines.isEmpty ? nil : Array(lines.joined()))
  }

  /// Saves the notes of one group. Notes are a cache, so nothing is synced, and a failure only causes extra listings
  /// after the next start.
  func save(_ notes: SlotDigestCache, ofGroup group: Int) {
    let bytes = notes.bytes(ofGroup: group)
    try? bytes.withBytes { span throws(SystemError) in
      try Directory(path: path).openOrCreateFile(Name.notes.rawValue).write(span, at: group * bytes.count)
    }
  }
}
