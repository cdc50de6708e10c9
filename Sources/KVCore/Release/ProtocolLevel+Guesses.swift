/// Infers the levels of releases before 0.3.0, which do not report one. Each guess is the lowest level that fits.
extension ProtocolLevel {
  /// The level of a host that refuses all peer messages.
  package static let withoutMessages = ProtocolLevel(1)
  /// The level of a host that sends heartbeats only for its data directory.
  package static let withPlainHello = Feature.layouts.level
  /// The level of a host that sends heartbeats for its disks too, but without a level.
  package static let withUnnumberedHeartbeat = Feature.disks.level

  var isGuessed: Bool { number <= Self.withUnnumberedHeartbeat.number }

  /// Infers the level from a host's status. The version is not enough: two releases report 0.1.0, and two report 0.2.0.
  init(guessedFrom status: FlatJSONObject) {
    if status.string("version")?.hasPrefix("0.1.") == true {
      self = status.integer("layout") == nil ? .withoutMessages : Feature.layouts.level
    } else {
      self = status.string("settings") == nil ? Feature.parts.level : Feature.settings.level
    }
  }
}

/// Recognises how releases before 0.3.0 refuse unsupported requests. A request may reach such a host before its first
/// heartbeat has arrived.
extension Failure {
  /// Returns whether this failure shows that the host refused a message because it lacks `feature`.
  package func showsLack(of feature: ProtocolLevel.Feature) -> Bool {
    kind == .methodNotAllowed || kind == .badRequest && feature != .layouts
  }
}
