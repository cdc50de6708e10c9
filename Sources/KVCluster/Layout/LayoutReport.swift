import KVCore

/// The response to `GET /?layout`: the layout that a node uses, and the members that each host's configuration asks
/// for.
package struct LayoutReport: Hashable, Sendable {
  /// The latest state that the node has received from a host, or its own state.
  package struct Host: Hashable, Sendable {
    package let name: String
    package let disk: DiskID
    /// The version of the layout that the host uses; 0 for none.
    package let version: UInt64
    package let desired: DesiredMembers
    package let valueCount: UInt64?
    /// The time since the host's last heartbeat.
    package let ageSeconds: UInt32

    package init(_ hello: Hello, ageSeconds: UInt32) {
      (name, disk, version, desired) = (hello.name, hello.disk, hello.version, hello.desired)
      (valueCount, self.ageSeconds) = (hello.valueCount, ageSeconds)
    }
  }

  /// The name of the reporting node.
  package let node: String
  package let layout: Layout?
  package let addresses: [HostAddress]
  package let hosts: [Host]
  /// The progress of a change, or what the change is waiting for.
  package let progress: String?

  /// The prefix of `progress` while a restored host waits to regain its vote.
  package static let restoredPrefix = "this host was restored from a backup and waits for "

  /// Whether the reporting host was restored from a backup and is waiting to regain its vote.
  package var isRestored: Bool { progress?.hasPrefix(Self.restoredPrefix) ?? false }

  package init(node: String, layout: Layout?, addresses: [HostAddress], hosts: [Host], progress: String?) {
    (self.node, self.layout, self.addresses) = (node, layout, addresses)
    (self.hosts, self.progress) = (hosts, progress)
  }

  /// A disk cannot be given up for this long after its last heartbeat.
  package static let recentHeartbeatSeconds: UInt32 = 15

  /// The disks whose last heartbeat is too recent for them to be given up.
  package var recentlySeenHosts: [Host] { hosts.filter { $0.ageSeconds < Self.recentHeartbeatSeconds } }

  /// Returns the members that giving up `name` would affect.
  package func members(meantBy name: String) -> [LayoutMember] {
    layout?.members(meantBy: name, answering: recentlySeenHosts.map(\.name)) ?? []
  }

  /// Returns the address of the named member's host, as far as the node knows it.
  package func address(of name: String) -> String? { addresses.first { $0.name == MemberName.host(of: name) }?.address }
}

/// The binary encoding, which is meant only for this project's own programs.
extension LayoutReport {
  private static let heading = "kvnode layout report 1"
  /// The maximum size of an encoded report.
  package static let writtenBytesMax = 8 << 20
  private static let hostsMax = 4 * Layout.membersMax
  /// The maximum number of distinct desired member lists in a report. Hosts with any further list are omitted.
  private static let desiredListsMax = 32

  package var bytes: [UInt8] {
    var writer = ByteWriter()
    writer.write(Self.heading)
    writer.write(node)
    writer.write(layout) { $1.write(to: &$0) }
    HostAddress.write(addresses, to: &writer)
    // Write each desired list only once, since most hosts have the same one and it names all hosts.
    let desiredLists = Array(Set(hosts.map(\.desired)).prefix(Self.desiredListsMax))
    writer.write(desiredLists) { $1.write(to: &$0) }
    writer.write(hosts.filter { desiredLists.contains($0.desired) }) { writer, host in
      writer.write(host.name)
      writer.write(host.disk)
      writer.write(host.version)
      writer.write(UInt16(desiredLists.firstIndex(of: host.desired) ?? 0))
      writer.write(host.valueCount) { $0.write($1) }
      writer.write(host.ageSeconds)
    }
    writer.write(progress) { $0.write($1) }
    return writer.bytes
  }

  package init(_ bytes: [UInt8]) throws(ByteReader.Malformed) {
    var reader = ByteReader(bytes)
    guard try reader.text(max: Self.heading.utf8.count) == Self.heading else {
      throw ByteReader.Malformed("it is not a report on a layout")
    }
    node = try reader.hostName()
    layout = try reader.optional { reader throws(ByteReader.Malformed) in try Layout(reading: &reader) }
    addresses = try HostAddress.read(&reader)
    let desiredLists = try reader.list(max: Self.desiredListsMax) { reader throws(ByteReader.Malformed) in
      try DesiredMembers(reading: &reader)
    }
    hosts = try reader.list(max: Self.hostsMax) { reader throws(ByteReader.Malformed) in
      let (name, disk, version) = (try reader.memberName(), try reader.disk(), try reader.integer64())
      let index = Int(try reader.integer16())
      guard desiredLists.indices.contains(index) else { throw ByteReader.Malformed("a wish that is not there") }
      let count = try reader.optional { reader throws(ByteReader.Malformed) in try reader.integer64() }
      let hello = Hello(name: name, disk: disk, version: version, desired: desiredLists[index], valueCount: count)
      return Host(hello, ageSeconds: try reader.integer32())
    }
    progress = try reader.optional { reader throws(ByteReader.Malformed) in try reader.text(max: 4096) }
    try reader.end()
  }
}

/// The JSON encoding, for other programs.
extension LayoutReport {
  package var json: JSONObject {
    var object = JSONObject()
    object.add("node", node)
    if let layout { add(layout, to: &object) }
    if let progress { object.add("progress", progress) }
    object.add("hosts", hosts.map(Self.json))
    return object
  }

  private func add(_ layout: Layout, to object: inout JSONObject) {
    object.add("cluster", "\(layout.cluster)")
    object.add("version", Int(layout.version))
    object.add("current", json(layout.current, layout))
    if let next = layout.next {
      object.add("next", json(next, layout))
      object.add("groups", layout.groups.count)
      object.add("moving", layout.groups.count { $0.phase == .moving })
      object.add("moved", layout.movedGroupCount)
    }
    if let refused = layout.refused { object.add("refused", Self.json(refused)) }
  }

  private func json(_ list: MemberList, _ layout: Layout) -> JSONObject {
    var object = JSONObject()
    object.add("placement", list.rule.rawValue)
    object.add("replicas", list.copies)
    object.add(
      "members",
      list.members.map { member in
        var object = JSONObject()
        object.add("name", member.name)
        object.add("member", Int(member.member.number))
        object.add("disk", "\(member.disk)")
        if let address = address(of: member.name) { object.add("address", address) }
        object.add("weight", member.weight)
        if let zone = member.zone { object.add("zone", zone) }
        if let size = member.size { object.add("size", size.mebibytes << 20) }
        if layout.lost.contains(member.member) { object.add("lost", true) }
        return object
      })
    return object
  }

  private static func json(_ host: Host) -> JSONObject {
    var object = JSONObject()
    object.add("name", host.name)
    object.add("disk", "\(host.disk)")
    object.add("version", Int(clamping: host.version))
    if let count = host.valueCount { object.add("values", Int(clamping: count)) }
    object.add("heard_seconds_ago", Int(host.ageSeconds))
    object.add("wish", json(host.desired))
    return object
  }

  private static func json(_ desired: DesiredMembers) -> JSONObject {
    var object = JSONObject()
    object.add("placement", desired.rule.rawValue)
    object.add("replicas", desired.copies)
    object.add(
      "hosts",
      desired.hosts.map { host in
        var object = JSONObject()
        object.add("name", host.name)
        object.add("weight", host.weight)
        if let zone = host.zone { object.add("zone", zone) }
        return object
      })
    return object
  }
}
