import KVHTTP

/// What a node tells of itself: the answer to `GET /?status`, one flat JSON object.
package struct NodeStatus: Equatable, Sendable {
  /// The most bytes that such an answer has; and of a host without `Disks=`, which is what earlier releases read.
  package static let bytesMax = 64 << 10
  static let plainBytesMax = 16 << 10
  package static let unreachableMax = 8
  private static let unreachablePrefix = "unreachable."

  package var node: String
  package var version: String
  package var level = ProtocolLevel.current
  /// Stands for the peer list that the node uses.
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
  /// How many parts of the store are still to be counted; until there is none, `values` and `bytes` are too few.
  package var uncountedParts = 0
  /// How much less than `bytes` the values take because they are packed.
  package var savedBytes = 0
  /// How many of the values are old versions, and their bytes.
  package var oldVersions = 0
  package var oldVersionBytes = 0
  /// How many bytes the cache has; how many GETs it has answered since the start, and with how many bytes.
  package var cacheBytes = 0
  package var cacheHits = 0
  package var cacheSavedBytes = 0
  /// How many damaged values lie in quarantine.
  package var quarantined = 0
  /// How many values lie here that the peer list gives to other nodes.
  package var stranded = 0
  /// How many values from before the host joined the cluster does not have yet, and how many it has not taken.
  package var joining = 0
  package var refused = 0
  /// The version of the layout that the node uses; 0 where there is none.
  package var layout = 0
  /// How a change of the layout gets on, while there is one.
  package var progress: String?
  /// How many keys have an owner that is known to hold less than the others.
  package var behind = 0
  /// How repair gets on, while it has something to do.
  package var repair: String?
  /// In how many days the disk will be full if its use grows as in the last month.
  package var fullInDays: Int?
  /// How many more bytes of values the whole cluster can take until this disk is full; nil if it gets none, or does not say.
  package var roomBytes: Int?
  /// How long ago the last complete `kvctl backup` of this host began; nil if there was none.
  package var backupAgeSeconds: Int?
  /// The target of that backup.
  package var backupTarget: String?
  /// Whether kvctl maintains the host's list of hosts, as after `kvctl init`.
  package var isManaged = false
  /// The prefixes of which the cluster is a second site, in words; and up to when all of them are complete, since 1970.
  package var follows: String?
  package var completeMilliseconds: Int64?
  /// What an administrator has to know of although the node does its work.
  package var attention: String?
  /// Whether nothing of that waits for the operator.
  package var isOnlyNoted = false
  /// What clients on other machines need; nil for a node of an earlier release, which does not tell.
  package var access: AccessRule?
  /// What the rules allow clients without a key, if these need one otherwise.
  package var publicAccess: String?
  /// The prefixes that have used 90 % of their sizes, in words.
  package var nearlyFull: String?
  /// What should be the same on all hosts; nil for a node of an earlier release.
  package var settings: AgreedSettings?
  /// Empty without `Disks=`. The figures above are then the sums of theirs.
  package var disks: [DiskStatus] = []
  /// The hosts that do not answer this one, each with the reason.
  package var unreachable: [String: String] = [:]
  /// Empty for a node of an earlier release.
  private var reported: [Problem] = []

  /// A status to be told.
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

  /// Reads a status that another node told. Members that are not known here are a newer node's, and left out.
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
    level = object.integer("level").map(ProtocolLevel.init) ?? ProtocolLevel(guessedFrom: object)
    // Absent where there is nothing to tell.
    uncountedParts = object.integer("counting") ?? 0
    savedBytes = object.integer("saved") ?? 0
    (oldVersions, oldVersionBytes) = (object.integer("old_versions") ?? 0, object.integer("old_version_bytes") ?? 0)
    cacheBytes = object.integer("cache_bytes") ?? 0
    cacheHits = object.integer("cache_hits") ?? 0
    cacheSavedBytes = object.integer("cache_saved") ?? 0
    quarantined = object.integer("quarantined") ?? 0
    stranded = object.integer("stranded") ?? 0
    joining = object.integer("joining") ?? 0
    refused = object.integer("refused") ?? 0
    layout = object.integer("layout") ?? 0
    progress = object.string("progress").map { PrintableText.sanitize($0.utf8) }
    behind = object.integer("behind") ?? 0
    repair = object.string("repair").map { PrintableText.sanitize($0.utf8) }
    attention = object.string("attention").map { PrintableText.sanitize($0.utf8) }
    isOnlyNoted = object.integer("noted") == 1
    fullInDays = object.integer("full_in_days")
    roomBytes = object.integer("room")
    backupAgeSeconds = object.integer("backup_age")
    backupTarget = object.string("backup_target").map { PrintableText.sanitize($0.utf8) }
    isManaged = object.integer("managed") == 1
    follows = object.string("follows").map { PrintableText.sanitize($0.utf8) }
    completeMilliseconds =
      object.string("complete_up_to").flatMap { HTTPDate(timestamp: Array($0.utf8)) }?.millisecondsSince1970
    access = object.string("access").flatMap(AccessRule.init)
    publicAccess = object.string("public").map { PrintableText.sanitize($0.utf8) }
    nearlyFull = object.string("nearly_full").map { PrintableText.sanitize($0.utf8) }
    settings = object.string("settings").map(AgreedSettings.init(parsing:))
    disks = (0...MemberName.diskNumbers.upperBound).compactMap {
      object.string("disk.\($0)").flatMap(DiskStatus.init(parsing:))
    }
    for name in object.members.keys where name.hasPrefix(Self.unreachablePrefix) {
      unreachable[String(name.dropFirst(Self.unreachablePrefix.count))] = try? Self.string(name, of: object)
    }
    reported = [Problem](in: object, host: node)
  }

  /// What is wrong with the host. If it reports no codes, its other members are used, without interpreting their text.
  package var problems: [Problem] {
    guard reported.isEmpty else { return reported }
    let sickness = isHealthy ? nil : Problem(takesValues ? .starting : .unhealthy, health)
    let notice = attention.map { Problem(.other, $0, severity: isOnlyNoted ? .note : .warning) }
    return completing([sickness, notice].compactMap(\.self))
  }

  /// Sets the problems, and the members from which earlier releases learn of them. Call it after setting all others.
  package mutating func report(_ problems: [Problem]) {
    reported = completing(problems)
    (attention, isOnlyNoted) = (reported.attention?.text, reported.attention?.isOnlyNoted ?? false)
    // Readers would take a host with a longer status for one that is down.
    if !reported.isEmpty, json.bytes.count >= (disks.isEmpty ? Self.plainBytesMax : Self.bytesMax) { reported = [] }
  }

  /// Adds the host's name, and the problems that follow from the status's figures.
  private func completing(_ problems: [Problem]) -> [Problem] {
    var all = problems
    if behind > 0 { all.append(Problem(.copiesMissing, repair ?? "", figures: ["count": behind])) }
    // Each further disk says so itself.
    let (freeBytes, totalBytes) =
      disks.first.map { $0.number == 0 ? ($0.freeBytes, $0.totalBytes) : (0, 0) } ?? (freeBytes, totalBytes)
    if isHealthy, totalBytes > 0, freeBytes < totalBytes / 10 {
      all.append(Problem(.diskNearlyFull, figures: ["free": max(freeBytes, 0), "total": totalBytes]))
    }
    for index in all.indices { all[index].host = node }
    return all
  }

  /// The status as it is told.
  package var json: JSONObject {
    var object = JSONObject()
    object.add("node", node)
    addFlatDetails(to: &object)
    // Earlier releases refuse nested values, and more than a few members for each disk.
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
    if cacheBytes > 0 { object.add("cache_bytes", cacheBytes) }
    if cacheHits > 0 { object.add("cache_hits", cacheHits) }
    if cacheSavedBytes > 0 { object.add("cache_saved", cacheSavedBytes) }
    if quarantined > 0 { object.add("quarantined", quarantined) }
    if stranded > 0 { object.add("stranded", stranded) }
    if joining > 0 { object.add("joining", joining) }
    if refused > 0 { object.add("refused", refused) }
    if layout > 0 { object.add("layout", layout) }
    if let progress { object.add("progress", progress) }
    if behind > 0 { object.add("behind", behind) }
    if let repair { object.add("repair", repair) }
    if let attention { object.add("attention", attention) }
    if isOnlyNoted { object.add("noted", 1) }
    if let fullInDays { object.add("full_in_days", fullInDays) }
    if let roomBytes { object.add("room", roomBytes) }
    if let backupAgeSeconds { object.add("backup_age", backupAgeSeconds) }
    if let backupTarget { object.add("backup_target", backupTarget) }
    if isManaged { object.add("managed", 1) }
    if let follows { object.add("follows", follows) }
    if let time = completeMilliseconds { object.add("complete_up_to", HTTPDate(millisecondsSince1970: time).timestamp) }
    if let access { object.add("access", access.rawValue) }
    if let publicAccess { object.add("public", publicAccess) }
    if let nearlyFull { object.add("nearly_full", nearlyFull) }
    if let settings { object.add("settings", settings.description) }
    if !level.isGuessed { object.add("level", level.number) }
    for (host, reason) in unreachable.sorted(by: <) { object.add(Self.unreachablePrefix + host, reason) }
    reported.add(to: &object)
  }

  /// Whether the values are still being counted, as after a start.
  package var isCounting: Bool { uncountedParts > 0 }

  /// Whether the node finds nothing wrong with itself.
  package var isHealthy: Bool { health == "ok" }

  /// Whether clients can store values on the node. It says that it starts until its first look at the disk.
  package var takesValues: Bool { isHealthy || health == "starting" }

  private static func string(_ name: String, of object: FlatJSONObject) throws(NodeStatusError) -> String {
    guard let text = object.string(name) else { throw NodeStatusError(reason: "no text under '\(name)'") }
    // It goes to a terminal, or into what this node says.
    return PrintableText.sanitize(text.utf8)
  }

  private static func integer(_ name: String, of object: FlatJSONObject) throws(NodeStatusError) -> Int {
    guard let number = object.integer(name) else { throw NodeStatusError(reason: "no number under '\(name)'") }
    return number
  }
}

/// Why an answer is no status.
package struct NodeStatusError: Error, Equatable {
  /// What is missing or wrong.
  package let reason: String
}
