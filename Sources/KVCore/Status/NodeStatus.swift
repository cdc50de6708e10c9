import KVHTTP

/// The status that a node reports about itself: the response to `GET /?status`, as one flat JSON object.
package struct NodeStatus: Equatable, Sendable {
  /// The maximum size of a status.
  package static let bytesMax = 64 << 10
  package static let unreachableMax = 8
  private static let unreachablePrefix = "unreachable."

  package var node: String
  package var version: String
  /// The level of the node's release, and the level that is in force in its cluster.
  package var level = ProtocolLevel.unstated
  package var clusterLevel = ProtocolLevel.unstated
  /// A fingerprint of the peer list that the node uses.
  package var fingerprint: String
  package var peers: Int
  package var values: Int
  package var bytes: Int
  package var freeBytes: Int
  package var totalBytes: Int
  package var uptimeSeconds: Int
  package var connections: Int
  /// `ok`, or what is wrong.
  package var health: String
  /// The number of parts of the store that have not been counted yet. While it is nonzero, `values` and `bytes` are too
  /// low.
  package var uncountedParts = 0
  /// The number of bytes that compression saves, relative to `bytes`.
  package var savedBytes = 0
  /// How many of the values are old versions, and their bytes.
  package var oldVersions = 0
  package var oldVersionBytes = 0
  /// How many of the values are internal records, such as parts and buckets.
  package var internalRecords = 0
  /// The size of the cache, the number of GETs that it has served since the start, and the bytes of those GETs.
  package var cacheBytes = 0
  package var cacheHits = 0
  package var cacheSavedBytes = 0
  /// The number of damaged values in quarantine.
  package var quarantined = 0
  /// The number of values stored here that the peer list assigns to other nodes.
  package var strandedValueCount = 0
  /// Of the values that the host had before it joined the cluster: how many the cluster does not have yet, and how many
  /// it has refused.
  package var joiningValueCount = 0
  package var refusedJoiningValueCount = 0
  /// The version of the layout that the node uses; 0 where there is none.
  package var layout = 0
  /// A description of the progress of a layout change, while one is under way.
  package var progress: String?
  /// The number of keys with an owner that is known to be behind the others.
  package var staleKeyCount = 0
  /// A description of the progress of repair, while repair has work to do.
  package var repair: String?
  /// In how many days the disk will be full if its use grows as in the last month.
  package var fullInDays: Int?
  /// How many more bytes of values the whole cluster can store before this disk is full; nil if the disk receives no
  /// values or the node does not report the figure.
  package var remainingCapacityBytes: Int?
  /// How long ago the last complete `kvctl backup` of this host began; nil if there was none.
  package var backupAgeSeconds: Int?
  /// The target of that backup.
  package var backupTarget: String?
  /// Whether kvctl maintains the host's list of hosts, as after `kvctl init`.
  package var isManaged = false
  /// A description of the prefixes for which the cluster is a second site, and the time (in milliseconds since 1970) up
  /// to which all of them are complete.
  package var followedPrefixesText: String?
  /// The machines that run the followers, and the number of keys that they cannot copy.
  package var followerHostsText: String?
  package var skippedKeyCount = 0
  package var completeUpToMilliseconds: Int64?
  /// A description of the problems that an administrator should know about although the node is working.
  package var attention: String?
  /// Whether everything in `attention` is only a note that requires no action.
  package var isAttentionInformational = false
  /// The node's requirements for clients on other machines.
  package var access: AccessRule?
  /// The access that the rules grant to clients without an access key, if clients otherwise need one.
  package var publicAccess: String?
  /// A description of the prefixes that have used 90 % of their quotas.
  package var nearlyFullQuotasText: String?
  /// The settings that should be identical on all hosts.
  package var settings: AgreedSettings?
  /// The status of each disk; empty without `Disks=`. If there are disks, the figures above are their totals.
  package var disks: [DiskStatus] = []
  /// The hosts that do not respond to this host, each with the reason.
  package var unreachable: [String: String] = [:]
  /// The problems as the node reported them; empty if they did not fit into its status.
  private var reportedProblems: [Problem] = []

  package init(
    node: String, version: String, fingerprint: String, peers: Int, values: Int, bytes: Int, freeBytes: Int,
    totalBytes: Int, uptimeSeconds: Int, connections: Int, health: String
  ) {
    self.node = node
    self.version = version
    self.fingerprint = fingerprint
    self.peers = peers
    self.values = values
    self.bytes = bytes
    self.freeBytes = freeBytes
    self.totalBytes = totalBytes
    self.uptimeSeconds = uptimeSeconds
    self.connections = connections
    self.health = health
  }

  /// Parses the status of another node. Unknown members, which newer nodes may add, are ignored.
  package init(parsing text: [UInt8]) throws(NodeStatusError) {
    let object: FlatJSONObject
    do throws(JSONError) { object = try FlatJSONObject(parsing: text) } catch {
      throw NodeStatusError(reason: "\(error)")
    }
    node = try Self.string("node", of: object)
    version = try Self.string("version", of: object)
    fingerprint = try Self.string("fingerprint", of: object)
    peers = try Self.integer("peers", of: object)
    values = try Self.integer("values", of: object)
    bytes = try Self.integer("bytes", of: object)
    freeBytes = try Self.integer("free", of: object)
    totalBytes = try Self.integer("total", of: object)
    uptimeSeconds = try Self.integer("uptime", of: object)
    connections = try Self.integer("connections", of: object)
    health = try Self.string("health", of: object)
    level = object.integer("level").map(ProtocolLevel.init) ?? .unstated
    clusterLevel = object.integer("cluster_level").map(ProtocolLevel.init) ?? .unstated
    // These members are omitted when they have nothing to report.
    uncountedParts = object.integer("counting") ?? 0
    savedBytes = object.integer("saved") ?? 0
    (oldVersions, oldVersionBytes) = (object.integer("old_versions") ?? 0, object.integer("old_version_bytes") ?? 0)
    internalRecords = object.integer("internal_records") ?? 0
    cacheBytes = object.integer("cache_bytes") ?? 0
    cacheHits = object.integer("cache_hits") ?? 0
    cacheSavedBytes = object.integer("cache_saved") ?? 0
    quarantined = object.integer("quarantined") ?? 0
    strandedValueCount = object.integer("stranded") ?? 0
    joiningValueCount = object.integer("joining") ?? 0
    refusedJoiningValueCount = object.integer("refused") ?? 0
    layout = object.integer("layout") ?? 0
    progress = object.string("progress").map { PrintableText.sanitize($0.utf8) }
    staleKeyCount = object.integer("behind") ?? 0
    repair = object.string("repair").map { PrintableText.sanitize($0.utf8) }
    attention = object.string("attention").map { PrintableText.sanitize($0.utf8) }
    isAttentionInformational = object.integer("noted") == 1
    fullInDays = object.integer("full_in_days")
    remainingCapacityBytes = object.integer("room")
    backupAgeSeconds = object.integer("backup_age")
    backupTarget = object.string("backup_target").map { PrintableText.sanitize($0.utf8) }
    isManaged = object.integer("managed") == 1
    followerHostsText = object.string("followers").map { PrintableText.sanitize($0.utf8) }
    skippedKeyCount = min(max(object.integer("follow_skipped") ?? 0, 0), 1 << 48)
    followedPrefixesText = object.string("follows").map { PrintableText.sanitize($0.utf8) }
    completeUpToMilliseconds =
      object.string("complete_up_to").flatMap { HTTPDate(timestamp: Array($0.utf8)) }?.millisecondsSince1970
    access = object.string("access").flatMap(AccessRule.init)
    publicAccess = object.string("public").map { PrintableText.sanitize($0.utf8) }
    nearlyFullQuotasText = object.string("nearly_full").map { PrintableText.sanitize($0.utf8) }
    settings = object.string("settings").map(AgreedSettings.init(parsing:))
    disks = (0...MemberName.diskNumbers.upperBound).compactMap {
      object.string("disk.\($0)").flatMap(DiskStatus.init(parsing:))
    }
    for name in object.members.keys where name.hasPrefix(Self.unreachablePrefix) {
      unreachable[String(name.dropFirst(Self.unreachablePrefix.count))] = try? Self.string(name, of: object)
    }
    reportedProblems = [Problem](in: object, host: node)
  }

  /// The host's problems. If the host reports no problem codes, they are derived from the other members without
  /// interpreting their text.
  package var problems: [Problem] {
    guard reportedProblems.isEmpty else { return reportedProblems }
    let sickness = isHealthy ? nil : Problem(acceptsValues ? .starting : .unhealthy, health)
    let notice = attention.map { Problem(.other, $0, severity: isAttentionInformational ? .note : .warning) }
    return addingDerivedProblems([sickness, notice].compactMap(\.self))
  }

  /// Sets the problems, and the members that summarize them for scripts. Call this after setting all other
  /// properties.
  package mutating func report(_ problems: [Problem]) {
    reportedProblems = addingDerivedProblems(problems)
    (attention, isAttentionInformational) = (
      reportedProblems.attention?.text, reportedProblems.attention?.isOnlyNoted ?? false
    )
    // Drops the problems if the status is too long, because readers would then consider the host down.
    if !reportedProblems.isEmpty, json.bytes.count >= Self.bytesMax {
      reportedProblems = []
    }
  }

  /// Returns `problems` plus those that follow from the status's figures, each with this host's name.
  private func addingDerivedProblems(_ problems: [Problem]) -> [Problem] {
    var all = problems
    if staleKeyCount > 0 { all.append(Problem(.copiesMissing, repair ?? "", figures: ["count": staleKeyCount])) }
    // Checks only the data directory, because each additional disk reports its own free space.
    let (freeBytes, totalBytes) =
      disks.first.map { $0.number == 0 ? ($0.freeBytes, $0.totalBytes) : (0, 0) } ?? (freeBytes, totalBytes)
    if isHealthy, totalBytes > 0, freeBytes < totalBytes / 10 {
      all.append(Problem(.diskNearlyFull, figures: ["free": max(freeBytes, 0), "total": totalBytes]))
    }
    for index in all.indices { all[index].host = node }
    return all
  }

  /// The status in the form in which it is sent.
  package var json: JSONObject {
    var object = JSONObject()
    object.add("node", node)
    addFlatDetails(to: &object)
    // The status is a flat object, so each disk is one text.
    for disk in disks { object.add("disk.\(disk.number)", disk.json.description) }
    return object
  }

  func addFlatDetails(to object: inout JSONObject) {
    object.add("version", version)
    object.add("fingerprint", fingerprint)
    object.add("peers", peers)
    object.add("values", values)
    object.add("bytes", bytes)
    object.add("free", freeBytes)
    object.add("total", totalBytes)
    object.add("uptime", uptimeSeconds)
    object.add("connections", connections)
    object.add("health", health)
    if uncountedParts > 0 { object.add("counting", uncountedParts) }
    if savedBytes > 0 { object.add("saved", savedBytes) }
    if oldVersions > 0 { object.add("old_versions", oldVersions) }
    if oldVersionBytes > 0 { object.add("old_version_bytes", oldVersionBytes) }
    if internalRecords > 0 { object.add("internal_records", internalRecords) }
    if cacheBytes > 0 { object.add("cache_bytes", cacheBytes) }
    if cacheHits > 0 { object.add("cache_hits", cacheHits) }
    if cacheSavedBytes > 0 { object.add("cache_saved", cacheSavedBytes) }
    if quarantined > 0 { object.add("quarantined", quarantined) }
    if strandedValueCount > 0 { object.add("stranded", strandedValueCount) }
    if joiningValueCount > 0 { object.add("joining", joiningValueCount) }
    if refusedJoiningValueCount > 0 { object.add("refused", refusedJoiningValueCount) }
    if layout > 0 { object.add("layout", layout) }
    if let progress { object.add("progress", progress) }
    if staleKeyCount > 0 { object.add("behind", staleKeyCount) }
    if let repair { object.add("repair", repair) }
    if let attention { object.add("attention", attention) }
    if isAttentionInformational { object.add("noted", 1) }
    if let fullInDays { object.add("full_in_days", fullInDays) }
    if let remainingCapacityBytes { object.add("room", remainingCapacityBytes) }
    if let backupAgeSeconds { object.add("backup_age", backupAgeSeconds) }
    if let backupTarget { object.add("backup_target", backupTarget) }
    if isManaged { object.add("managed", 1) }
    if let followedPrefixesText { object.add("follows", followedPrefixesText) }
    if let followerHostsText { object.add("followers", followerHostsText) }
    if skippedKeyCount > 0 { object.add("follow_skipped", skippedKeyCount) }
    if let time = completeUpToMilliseconds {
      object.add("complete_up_to", HTTPDate(millisecondsSince1970: time).timestamp)
    }
    if let access { object.add("access", access.rawValue) }
    if let publicAccess { object.add("public", publicAccess) }
    if let nearlyFullQuotasText { object.add("nearly_full", nearlyFullQuotasText) }
    if let settings { object.add("settings", settings.description) }
    if level != .unstated { object.add("level", level.number) }
    if clusterLevel != .unstated { object.add("cluster_level", clusterLevel.number) }
    for (host, reason) in unreachable.sorted(by: <) { object.add(Self.unreachablePrefix + host, reason) }
    reportedProblems.add(to: &object)
  }

  /// Whether the values are still being counted, as after a start.
  package var isCountingValues: Bool { uncountedParts > 0 }

  /// Whether the node's self-check has found nothing wrong.
  package var isHealthy: Bool { health == "ok" }

  /// Whether clients can store values on the node. The health is `starting` until the node first checks its disk.
  package var acceptsValues: Bool { isHealthy || health == "starting" }

  private static func string(_ name: String, of object: FlatJSONObject) throws(NodeStatusError) -> String {
    guard let text = object.string(name) else { throw NodeStatusError(reason: "no text under '\(name)'") }
    // Sanitized because the text is printed to a terminal or included in this node's responses.
    return PrintableText.sanitize(text.utf8)
  }

  private static func integer(_ name: String, of object: FlatJSONObject) throws(NodeStatusError) -> Int {
    guard let number = object.integer(name) else { throw NodeStatusError(reason: "no number under '\(name)'") }
    return number
  }
}

/// The reason why a response is not a valid status.
package struct NodeStatusError: Error, Equatable {
  /// A description of the missing or invalid member.
  package let reason: String
}
