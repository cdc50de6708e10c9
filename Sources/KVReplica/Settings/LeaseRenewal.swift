import KVLinux
import KVCore

/// The worker that renews the settings lease in the background, so that requests need not wait for a renewal.
struct LeaseRenewal: Worker {
  let exchange: SettingsExchange

  var events: [Event] { [exchange.newerSettingsReported, exchange.copy.changes] }
  var pace: Duration { exchange.copy.current.value.usesSettings ? .seconds(1) : Self.idlePace }

  func step() {
    if exchange.copy.current.value.usesSettings || exchange.hasUnfetchedSettings { exchange.renewLeases() }
  }
}
