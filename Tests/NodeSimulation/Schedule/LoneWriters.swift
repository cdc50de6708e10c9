import KVCore
import KVLinux
import SimulationSupport

extension NodeWorld {
  /// Without a fault, and without another writer of its key, no request may fail. It lasts until deletions are purged beside the writes.
  func judgeLoneWriters() async throws {
    network.steady()
    defer { network.steady(false) }
    // Messages may still be late, and hosts suspect each other.
    await pause(35)
    let end = driver.seconds + Geometry.period(seconds: 50).inSeconds
    let failures = await Array(0..<4).concurrentMap(on: .current) { [self] writer -> String? in
      for count in 0... {
        guard await pause(driver.draw { $0.ticks(0...0.4) }), driver.seconds < end else { break }
        if let failure = await failingUse(of: "lone\(writer)-\(count)") { return failure }
      }
      return nil
    }
    if let failure = failures.compactMap(\.self).first { throw Violation("without a fault, \(failure)") }
    _ = try await awaitRest()
  }

  private func failingUse(of key: String) async -> String? {
    for (method, body, statuses) in [("PUT", [UInt8(1)], [200, 201]), ("GET", [], [200]), ("DELETE", [], [204])] {
      let host = driver.draw { $0.pick(administrator.members) }
      let reply = await client.send(method, key, [], body, to: host.index)
      guard statuses.contains(reply.status ?? 0) else {
        return "\(method) \(key) at \(host.name) fails with \(reply.status ?? 0): \(reply.text)"
      }
    }
    return nil
  }
}
