import ArgumentParser
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVStore

/// `kvctl where`.
struct Where: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Show which hosts store a key, and the path of its file.",
    discussion: """
      The key need not exist. The owner comes from the running cluster, or from [Peers] if no host answers or the \
      hosts have not agreed yet. With several copies, the other hosts follow in the order in which they are asked. The \
      path uses DataDirectory= of the local configuration. With Disks=, the disk of each copy follows.

      For a value in parts, that file is the list of parts. Each part follows with its offset, length, name and hosts.

      A stranded value is stored on a host that does not own its key, so no GET finds it.
      """)

  @Flag(help: "Search all hosts for stranded values of the key.")
  var find = false

  @OptionGroup var keyArgument: KeyArgument
  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup(visibility: .private) var progress: ProgressOption
  @OptionGroup var json: JSONOption

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let key = try keyArgument.parse()
      let nodes = try nodeOptions.load()
      let path = ValuePath(key: key, slot: key.slot)
      let file = ([StoreName.values] + path.directories + [path.fileName]).joined(separator: "/")
      let (finds, isJSON) = (find, json.isOn)
      try Runtime.run { () async throws(CommandError) in
        guard let owner = await KeyOwner.find(key, nodes) else {
          throw CommandError(
            .failure, "WHERE \(key): the owner is unknown: it needs a configuration with [Peers] (--config)")
        }
        let files = await Files(file, of: owner, nodes)
        let limits = nodes.configuration.limits
        let places = finds ? await nodes.mapConcurrently { await Where.findStrandedCopy(of: key, at: $0, limits) } : nil
        let map = owner.version == nil ? nil : await PartMap.find(key, nodes)
        try StandardOutput().write(
          isJSON ? Where.json(key, owner, files, map, places) : Where.text(key, owner, files, map, places))
        guard (places ?? []).allSatisfy({ $0.unknownBecause == nil }) else {
          throw CommandError(.unreachable, "WHERE \(key): not all nodes answered")
        }
      }
    }
  }

  /// The locations of a key's copies on disk.
  private struct Files {
    /// The path on the first owner.
    let first: String
    /// The disk of each copy, with its status if its host responds.
    let disks: [(name: String, status: DiskStatus?)]

    init(_ file: String, of owner: KeyOwner, _ nodes: Nodes) async {
      let hosts =
        owner.disks.isEmpty ? [] : await ClusterStatusClient(nodes: nodes).report().entries.compactMap(\.status)
      disks = owner.disks.map { name in
        (
          name,
          hosts.first { $0.node == MemberName.host(of: name) }?.disks.first { $0.number == MemberName.disk(of: name) }
        )
      }
      let disk = disks.first.flatMap { MemberName.disk(of: $0.name) > 0 ? $0.status?.path ?? "<\($0.name)>" : nil }
      first = "\(disk.map(DiskFiles.storePath(on:)) ?? nodes.configuration.dataDirectory)/\(file)"
    }
  }

  /// The result of asking one node whether it has a stranded value of the key.
  private struct StrandedSearchResult: Sendable {
    let endpoint: Endpoint
    var isThere = false
    /// The reason why the node could not be checked, if any.
    var unknownBecause: String?
  }

  private static func findStrandedCopy(of key: Key, at endpoint: Endpoint, _ limits: Limits) async
    -> StrandedSearchResult
  {
    var place = StrandedSearchResult(endpoint: endpoint)
    var request = ListRequest(prefix: key.bytes)
    (request.listsStrandedValues, request.listsLocalValuesOnly, request.limit, request.format) = (true, true, 1, .lines)
    do throws(CommandError) {
      let connection = try await NodeConnection.open([endpoint], limits, subject: "WHERE")
      place.isThere = try await connection.page(request).entries.first?.name == key.bytes
    } catch {
      place.unknownBecause = error.message
    }
    return place
  }

  private static func text(
    _ key: Key, _ owner: KeyOwner, _ files: Files, _ map: PartMap?, _ places: [StrandedSearchResult]?
  ) -> String {
    var lines = ["key    \(key)", "slot   \(key.slot.number)", "owner  \(owner.description)"]
    lines += owner.others.map { "copy   \($0.description)" } + ["path   \(files.first)"]
    lines += files.disks.map { disk in
      "disk   \(disk.name)" + (disk.status.map { " (\($0.state.words)): \($0.locationText)" } ?? "")
    }
    if let map {
      lines.append("upload \(map.list.upload)")
      lines += map.list.parts.map { part in
        let owners = map.layout.coordinators(of: part.name.key.slot).map(\.name).joined(separator: " ")
        return "part   \(part.offsets.lowerBound) \(part.offsets.count) \(part.name.digits) \(owners)"
      }
    }
    lines += (places ?? []).compactMap { place in
      if let reason = place.unknownBecause { return "unknown \(reason)" }
      return place.isThere ? "also   on \(place.endpoint), where no GET finds it" : nil
    }
    return lines.map { "\($0)\n" }.joined()
  }

  private static func json(_ part: ValuePart, _ map: PartMap) -> JSONObject {
    var object = JSONObject()
    object.add("offset", part.offsets.lowerBound)
    object.add("bytes", part.offsets.count)
    object.add("name", part.name.digits)
    object.add("owners", map.owners(of: part))
    return object
  }

  private static func json(
    _ key: Key, _ owner: KeyOwner, _ files: Files, _ map: PartMap?, _ places: [StrandedSearchResult]?
  ) -> String {
    var object = JSONObject()
    object.add("key", key.encodedText)
    object.add("slot", key.slot.number)
    object.add("owner", owner.name)
    if let address = owner.address { object.add("address", address) }
    if !owner.others.isEmpty { object.add("owners", [owner.name] + owner.others.map(\.name)) }
    if let version = owner.version { object.add("layout", Int(version)) }
    object.add("path", files.first)
    let disks = files.disks.map { disk in
      var object = disk.status?.json ?? JSONObject()
      object.add("name", disk.name)
      return object
    }
    if !disks.isEmpty { object.add("disks", disks) }
    if let map {
      object.add("upload", map.list.upload.description)
      object.add("parts", map.list.parts.map { json($0, map) })
    }
    if let places {
      object.add("stranded", places.filter(\.isThere).map { $0.endpoint.name ?? "\($0.endpoint.address)" })
      object.add("unknown", places.compactMap(\.unknownBecause))
    }
    return "\(object)\n"
  }
}
