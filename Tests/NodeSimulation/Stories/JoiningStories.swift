import KVCore
import SimulationSupport

extension Story {
  /// A host that has not reached its cluster yet must not take its own lack of data and rules for the cluster's.
  static let ofJoining = [
    Story("versions-before-joining", with: [.members]) { try await $0.askJoiningHostForVersions() }
  ]
}

extension NodeWorld {
  /// The new host starts while all members are down. They return while it holds a request.
  fileprivate func askJoiningHostForVersions() async throws {
    let (s3, key, new) = ([SimulatedClient.s3], "\(Keys.bucket)/versioned", hosts[3])
    try await insistOnS3("\(Keys.bucket)?versioning", Self.versioning)
    let id = try await required(ask("PUT", key, Values.bytes(of: 1)).fields[VersionRecord.numberField])
    await administrator.list(hosts.prefix(4))
    for host in hosts.prefix(3) { host.kill() }
    try await new.start()
    for (query, headers) in [("version", []), ("versionId", s3)] {
      for method in ["GET", "DELETE"] {
        let reply = await client.send(method, "\(key)?\(query)=\(id)", headers, to: new.index)
        guard reply.status == 503 else { throw Violation("a joining host answers \(reply.status ?? 0) for a version") }
      }
    }
    async let versioning = client.send("GET", "\(Keys.bucket)?versioning", s3, to: new.index)
    // All members are to be up when the first one answers, so that nothing else fails the request.
    let messages = network.hold { _ in true }
    await pause(1)
    try await startAll()
    network.disarm()
    messages.release()
    let reply = await versioning
    guard reply.status == 503 || reply.element("Status") == "Enabled" else {
      throw Violation("a joining host answers by rules that it did not have")
    }
    try await ask("GET", "\(key)?version=\(id)", at: new.index)
  }
}
