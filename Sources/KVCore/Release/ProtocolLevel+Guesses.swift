/// The levels of the releases before 0.3.0, which state none. Each guess is the lowest level that fits.
extension ProtocolLevel {
  /// That of a host which refuses all messages.
  package static let withoutMessages = ProtocolLevel(1)
  /// That of a host which greets only for its data directory.
  package static let withPlainHello = Feature.layouts.level
  /// That of a host which greets for its disks too.
  package static let withUnnumberedGreeting = Feature.disks.level

  var isGuessed: Bool { number <= Self.withUnnumberedGreeting.number }

  /// By a host's status. Two releases call themselves 0.1.0, and two 0.2.0.
  init(guessedFrom status: FlatJSONObject) {
    if status.string("version")?.hasPrefix("0.1.") == true {
      self = status.integer("layout") == nil ? .withoutMessages : Feature.layouts.level
    } else {
      self = status.string("settings") == nil ? Feature.parts.level : Feature.settings.level
    }
  }
}

/// How those releases refuse what they cannot do. A request may reach one before its greeting has come.
extension Failure {
  /// Whether it refuses a message because the host lacks that feature.
  package func showsLack(of feature: ProtocolLevel.Feature) -> Bool {
    kind == .methodNotAllowed || kind == .badRequest && feature != .layouts
  }
}
