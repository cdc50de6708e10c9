import ArgumentParser
import KVCore
import KVHTTP
import KVLinux

/// `kvctl stat`.
struct Stat: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Show a value's size, ETag, time, type and owner without fetching it.")

  @OptionGroup var keyArgument: KeyArgument
  @OptionGroup var versionOption: VersionOption
  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup(visibility: .private) var progress: ProgressOption
  @OptionGroup var json: JSONOption

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let (key, version) = (try keyArgument.parse(), try versionOption.parse())
      let nodes = try nodeOptions.load()
      let isJSON = json.isOn
      try Runtime.run { () async throws(CommandError) in
        let connection = try await NodeConnection.open(
          nodes.candidates(for: key), nodes.configuration.limits, subject: "STAT \(key)")
        let value = try await ValueQuery(key: key, version: version).run(over: connection)
        let owner = await KeyOwner.find(key, at: connection.endpoint, nodes)
        try StandardOutput().write(isJSON ? Stat.json(key, value, owner) : Stat.text(key, value, owner))
      }
    }
  }

  private static func text(_ key: Key, _ value: ValueDescription, _ owner: KeyOwner?) -> String {
    """
    key       \(key)
    bytes     \(value.byteCount.map(String.init) ?? "unknown")
    etag      \(value.entityTag?.digits ?? "none, the value is unverified")
    modified  \(value.modified ?? "unknown")
    type      \(value.contentType.map { PrintableText.escape(HTTPFields.bytes($0)) } ?? "unknown")
    slot      \(key.slot.number)
    owner     \(owner.map(\.description) ?? "unknown: the node has no layout yet, and there are no [Peers] in the configuration")

    """
  }

  private static func json(_ key: Key, _ value: ValueDescription, _ owner: KeyOwner?) -> String {
    var object = JSONObject()
    object.add("key", key.encodedText)
    if let byteCount = value.byteCount { object.add("bytes", byteCount) }
    if let entityTag = value.entityTag { entityTag.add(to: &object) }
    if let modified = value.modified { object.add("modified", modified) }
    if let contentType = value.contentType { object.add("type", contentType) }
    object.add("slot", key.slot.number)
    if let owner { object.add("owner", owner.name) }
    return "\(object)\n"
  }
}

/// A request for a value's metadata, without its bytes.
struct ValueQuery {
  let key: Key
  var version: VersionName?

  private var subject: String { "STAT \(key)" }

  /// Returns the value's metadata, or throws if there is no value. The connection remains usable.
  func run(over connection: NodeConnection) async throws(CommandError) -> ValueDescription {
    connection.subject = subject
    let answer = try await connection.sendRequest(.readRequest(.head, key, version))
    switch answer.status {
    case 200: return ValueDescription(answer)
    case 404:
      throw version == nil ? .absent(subject) : CommandError(.noSuchKey, "\(subject): no such version with a value")
    default: throw try await connection.failure(answer, method: "HEAD")
    }
  }
}
