import KVHTTP

/// The status that a host with `Disks=` reports for one of its disks.
package struct DiskStatus: Equatable, Sendable {
  /// The condition of a disk. Other programs rely on the raw values.
  package enum State: String, CaseIterable, Sendable {
    case ok, filling, draining, slow, full, starting, missing, failed, hanging, removed
    case givenUp = "given_up"

    /// Whether the disk's values can be read.
    package var serves: Bool { [.ok, .filling, .draining, .slow, .full].contains(self) }

    package var words: String { self == .givenUp ? "given up" : rawValue }

    /// Returns the state adjusted for the disk's problems. `slow` replaces only `ok`, because a slow disk counts as
    /// settled and would otherwise hide that values still have to move.
    package func adjustedForProblems(_ problems: [Problem.Code]) -> State {
      guard serves else { return self }
      if problems.contains(.diskFailed) { return .failed }
      if problems.contains(.diskFull) { return .full }
      return self == .ok && problems.contains(.slowDisk) ? .slow : self
    }
  }

  /// The disk's number; 0 for the data directory.
  package let number: Int
  package var state: State
  /// The disk's path, device and serial number when it was last seen. Each is empty if unknown.
  package let path: String
  package let device: String
  package let serialNumber: String
  package var values = 0
  /// How many of the values no listing shows, because they are old versions or internal records.
  package var unlistedValues = 0
  package var bytes = 0
  package var freeBytes = 0
  package var totalBytes = 0
  /// How long a sync usually takes.
  package var syncMicroseconds = 0
  /// How often the disk has gone out of service or had a damaged value since the node started.
  package var errorCount = 0

  package init(number: Int, state: State, path: String, device: String, serialNumber: String) {
    (self.number, self.state, self.path, self.device, self.serialNumber) = (number, state, path, device, serialNumber)
  }

  private static var numericFields: [(String, WritableKeyPath<DiskStatus, Int>)] {
    [
      ("values", \.values), ("bytes", \.bytes), ("free", \.freeBytes), ("total", \.totalBytes),
      ("sync_us", \.syncMicroseconds), ("errors", \.errorCount),
    ]
  }

  /// Returns nil unless `text` is a flat JSON object with a disk number. A state that only a later release knows is
  /// read as `failed`.
  init?(parsing text: String) {
    guard let object = try? FlatJSONObject(parsing: Array(text.utf8)), let number = object.integer("disk") else {
      return nil
    }
    // Sanitized because the strings are printed to a terminal.
    let text = { (name: String) in PrintableText.sanitize((object.string(name) ?? "").utf8) }
    self.init(
      number: number, state: State(rawValue: text("state")) ?? .failed, path: text("path"), device: text("device"),
      serialNumber: text("serial"))
    for (name, field) in Self.numericFields { self[keyPath: field] = object.integer(name) ?? 0 }
    unlistedValues = object.integer("unlisted") ?? 0
  }

  package var json: JSONObject {
    var object = JSONObject()
    object.add("disk", number)
    object.add("state", state.rawValue)
    for (name, text) in [("path", path), ("device", device), ("serial", serialNumber)] where !text.isEmpty {
      object.add(name, text)
    }
    for (name, field) in Self.numericFields { object.add(name, self[keyPath: field]) }
    if unlistedValues > 0 { object.add("unlisted", unlistedValues) }
    return object
  }

  /// Identifies the drive for the administrator: `/mnt/disk2, /dev/sdc, serial number ZL2A7`.
  package var locationText: String {
    [path, device, serialNumber.isEmpty ? "" : "serial number \(serialNumber)"].filter { !$0.isEmpty }.joined(
      separator: ", ")
  }
}

extension NodeStatus {
  /// The host's readable stores, each named by its `MemberName`.
  package var stores: [(name: String, freeBytes: Int, takesValues: Bool)] {
    guard !disks.isEmpty else { return [(node, freeBytes, acceptsValues)] }
    return disks.filter(\.state.serves).map { (MemberName.of(node, disk: $0.number), $0.freeBytes, $0.state != .full) }
  }

  /// Merges the status of one of the host's disks into this status.
  package mutating func add(_ disk: NodeStatus) {
    let sums: [WritableKeyPath<NodeStatus, Int>] = [
      \.values, \.bytes, \.freeBytes, \.totalBytes, \.uncountedParts, \.savedBytes, \.oldVersions, \.oldVersionBytes,
      \.internalRecords, \.quarantined, \.strandedValueCount,
      \.joiningValueCount, \.refusedJoiningValueCount, \.staleKeyCount,
    ]
    for field in sums { self[keyPath: field] += disk[keyPath: field] }
    for field in [\NodeStatus.remainingCapacityBytes, \.fullInDays] {
      self[keyPath: field] = [self[keyPath: field], disk[keyPath: field]].compactMap(\.self).min()
    }
    (progress, repair) = (
      progress ?? disk.progress, repair ?? disk.repair.map { "disk \(MemberName.disk(of: disk.node)): \($0)" }
    )
  }
}

extension NodeStatus {
  /// Adds all fields except the node's name, as kvctl prints them.
  package func addDetails(to object: inout JSONObject) {
    addFlatDetails(to: &object)
    if !disks.isEmpty { object.add("disks", disks.map(\.json)) }
  }
}
