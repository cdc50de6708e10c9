import KVHTTP

/// What a host with `Disks=` tells of one of its disks.
package struct DiskStatus: Equatable, Sendable {
  /// Programs rely on the raw values.
  package enum State: String, CaseIterable, Sendable {
    case ok, filling, draining, slow, full, starting, missing, failed, hanging, removed
    case givenUp = "given_up"

    /// Whether its values can be read.
    package var serves: Bool { [.ok, .filling, .draining, .slow, .full].contains(self) }

    package var words: String { self == .givenUp ? "given up" : rawValue }

    /// The state of a disk with these problems. A slow disk counts as settled, so that must not hide that values are yet to move.
    package func considering(_ problems: [Problem.Code]) -> State {
      guard serves else { return self }
      if problems.contains(.diskFailed) { return .failed }
      if problems.contains(.diskFull) { return .full }
      return self == .ok && problems.contains(.slowDisk) ? .slow : self
    }
  }

  /// 0 for the data directory.
  package let number: Int
  package var state: State
  /// Where and what it was when it was last seen; empty if that is not known.
  package let path: String
  package let device: String
  package let serialNumber: String
  package var values = 0
  package var bytes = 0
  package var freeBytes = 0
  package var totalBytes = 0
  /// How long a sync usually takes.
  package var syncMicroseconds = 0
  /// How often it has gone out of service, or had a damaged value, since the node started.
  package var errorCount = 0

  package init(number: Int, state: State, path: String, device: String, serialNumber: String) {
    (self.number, self.state, self.path, self.device, self.serialNumber) = (number, state, path, device, serialNumber)
  }

  private static var figures: [(String, WritableKeyPath<DiskStatus, Int>)] {
    [
      ("values", \.values), ("bytes", \.bytes), ("free", \.freeBytes), ("total", \.totalBytes),
      ("sync_us", \.syncMicroseconds), ("errors", \.errorCount),
    ]
  }

  /// Nil if it is no flat object with a number. A state of a later release is taken for a failure.
  init?(parsing text: String) {
    guard let object = try? FlatJSONObject(parsing: Array(text.utf8)), let number = object.integer("disk") else {
      return nil
    }
    // The texts go to a terminal.
    let text = { (name: String) in PrintableText.sanitize((object.string(name) ?? "").utf8) }
    self.init(
      number: number, state: State(rawValue: text("state")) ?? .failed, path: text("path"), device: text("device"),
      serialNumber: text("serial"))
    for (name, field) in Self.figures { self[keyPath: field] = object.integer(name) ?? 0 }
  }

  package var json: JSONObject {
    var object = JSONObject()
    object.add("disk", number)
    object.add("state", state.rawValue)
    for (name, text) in [("path", path), ("device", device), ("serial", serialNumber)] where !text.isEmpty {
      object.add(name, text)
    }
    for (name, field) in Self.figures { object.add(name, self[keyPath: field]) }
    return object
  }

  /// What tells the administrator which drive it is: `/mnt/disk2, /dev/sdc, serial number ZL2A7`.
  package var whereabouts: String {
    [path, device, serialNumber.isEmpty ? "" : "serial number \(serialNumber)"].filter { !$0.isEmpty }.joined(
      separator: ", ")
  }
}

extension NodeStatus {
  /// The host's members of the layout that can be read, by `MemberName`.
  package var stores: [(name: String, freeBytes: Int, takesValues: Bool)] {
    guard !disks.isEmpty else { return [(node, freeBytes, takesValues)] }
    return disks.filter(\.state.serves).map { (MemberName.of(node, disk: $0.number), $0.freeBytes, $0.state != .full) }
  }

  /// Counts in the status of one of the host's disks.
  package mutating func add(_ disk: NodeStatus) {
    let sums: [WritableKeyPath<NodeStatus, Int>] = [
      \.values, \.bytes, \.freeBytes, \.totalBytes, \.uncountedParts, \.savedBytes, \.oldVersions, \.oldVersionBytes,
      \.quarantined, \.stranded,
      \.joining, \.refused, \.behind,
    ]
    for field in sums { self[keyPath: field] += disk[keyPath: field] }
    for field in [\NodeStatus.roomBytes, \.fullInDays] {
      self[keyPath: field] = [self[keyPath: field], disk[keyPath: field]].compactMap(\.self).min()
    }
    (progress, repair) = (
      progress ?? disk.progress, repair ?? disk.repair.map { "disk \(MemberName.disk(of: disk.node)): \($0)" }
    )
  }
}

extension NodeStatus {
  /// Adds all but the name, as kvctl prints it.
  package func addDetails(to object: inout JSONObject) {
    addFlatDetails(to: &object)
    if !disks.isEmpty { object.add("disks", disks.map(\.json)) }
  }
}
