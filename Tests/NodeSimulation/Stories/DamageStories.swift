import KVCluster
import KVCore
import SimulationSupport

extension Story {
  /// No intact copy of a key is left, and its owners still vote for the version.
  static let ofDamage = [
    Story("lost-value") { try await $0.listLostValue() },
    Story("lost-record") { try await $0.changeRuleOverLostRecord() },
  ]
}

extension NodeWorld {
  /// A client that compares the listing with its source must store the value again.
  fileprivate func listLostValue() async throws {
    try await ask("PUT", "docs/a", Values.bytes(of: 2))
    try await damageAllCopies(of: Key("docs/a".utf8))
    for host in hosts where try await !ask("GET", "docs/?list", at: host.index).text.contains("\"damaged\":true") {
      throw Violation("a listing at \(host.name) shows a lost value as intact")
    }
  }

  /// The hosts still have their copies of the rules.
  fileprivate func changeRuleOverLostRecord() async throws {
    try await ask("PUT", "\(Self.keepRule)&keep=7d")
    try await damageAllCopies(of: SettingsVersion.key)
    try await ask("PUT", "?rules&prefix=logs/&expire=7d")
    for host in hosts {
      let rules = try await ask("GET", "?rules", at: host.index).text
      guard rules.contains("docs/"), rules.contains("logs/") else { throw Violation("\(host.name) has lost a rule") }
    }
  }

  /// The checks of the hosts find the rot in different seconds.
  private func damageAllCopies(of key: Key) async throws {
    let copies = { [hosts] in try hosts.flatMap { try $0.storedFiles() }.filter { $0.key == key } }
    try await reach("each owner has a copy") { try copies().count == hosts.count }
    for copy in try copies() { try flipBit(in: copy.path) }
    try reach("no copy is intact", if: copies().allSatisfy { $0.content == nil })
    for host in hosts {
      await check(host)
      await pause(1.5)
    }
    for host in hosts {
      try await reach("\(host.name) has noticed") {
        await client.status(of: host.index)?.problems.contains { $0.code == .quarantined } == true
      }
    }
  }
}
