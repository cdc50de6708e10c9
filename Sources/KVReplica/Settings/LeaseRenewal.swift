import KVCore

/// Asks other hosts for their settings before a request would have to.
struct LeaseRenewal: Worker {
  let exchange: SettingsExchange

  var events: [Event] { [exchange.news, exchange.copy.changes] }
  var pace: Duration { exchange.copy.current.value.usesSettings ? .seconds(1) : Self.idlePace }

  func step() { if exchange.copy.current.value.usesSettings || exchange.hasNews { exchange.renew() } }
}
