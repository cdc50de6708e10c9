import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVServer
import SimulationSupport

/// The two promises about recovery: the status reports what fails, and its commands are enough to end it.
extension NodeWorld {
  /// The problems for which `kvctl status` would fail.
  func failingProblems() async -> [Problem] {
    var (statuses, problems) = ([NodeStatus](), [Problem]())
    for host in administrator.members {
      if let status = await client.asRoot.status(of: host.index) {
        statuses.append(status)
      } else {
        problems.append(Problem(.hostDown))
      }
    }
    problems += statuses.flatMap { status in status.problems.filter { $0.appearsInAttentionField || !status.isHealthy }
    }
    return (problems + Problem.brokenLinks(between: statuses)).filter { $0.severity != .note }
  }

  /// Unless the status has a problem, each host must read all keys, and write. A fault may take a minute to be noticed.
  func judgeStatus() async throws {
    var failure: String?
    let isTruthful = await comesTrue(withinSeconds: 60, pauseSeconds: 5) {
      guard await failingProblems().isEmpty else { return true }
      failure = await failingRequest()
      return failure == nil
    }
    guard isTruthful else { throw Violation("the status has no problem, but \(failure ?? "") fails") }
  }

  private func failingRequest() async -> String? {
    let requests = Keys.all.map { ("HEAD", Keys.name($0)) } + [("PUT", "judged"), ("DELETE", "judged")]
    for host in administrator.members {
      for (method, key) in requests
      where await ![200, 201, 204, 404].contains(client.send(method, key, to: host.index).status) {
        return "\(method) \(key.prefix(16)) at \(host.name)"
      }
    }
    return nil
  }

  /// Does what the status says, and nothing else, until it has no problem and the cluster is at rest.
  func followStatus() async throws {
    try await judgeStatus()
    try await followAdvice()
  }

  func followAdvice(apartFrom ignored: Problem.Code...) async throws {
    try await eventually {
      let problems = await failingProblems().filter { !ignored.contains($0.code) }
      for problem in problems { try await follow(problem) }
      if problems.contains(where: { $0.code == .changeBlocked }) { try await followAll(.diskGivenUp) }
      if let problem = problems.first { throw Unsettled("the status's advice does not help: \(problem.line)") }
      try await settledStatuses()
    }
    driver.note("recoveries by the status", "the status has no problem left")
  }

  /// Follows all problems of these kinds, also if they are only notes.
  func followAll(_ codes: Problem.Code...) async throws {
    for host in administrator.members {
      for problem in await client.asRoot.status(of: host.index)?.problems ?? [] where codes.contains(problem.code) {
        try await follow(problem)
      }
    }
  }

  func follow(_ problem: Problem) async throws {
    guard let host = hosts.first(where: { $0.name == problem.host }) else { return }
    let remedy = problem.remedy(isManaged: true)
    let advice = "\(problem.detail) \(remedy.text)"
    let isToBeRemoved = remedy.commands.first?.words.starts(with: ["kvctl", "disk", "remove"]) == true
    if isToBeRemoved || problem.detail.contains("kvctl disk remove"), problem.disk != nil, let name = problem.subject {
      await typeForceCommand(in: await host.refusal(of: .disk(.remove(disk: name))) ?? "", at: host)
    } else if advice.contains("kvctl disk replace"), problem.disk != nil, let name = problem.subject {
      let refusal = await host.refusal(of: .disk(.replace(disk: name, path: try host.bay.emptyDisk().path)))
      await typeForceCommand(in: refusal ?? "", at: host)
    } else if advice.contains("kvctl rule resume") {
      _ = await client.asRoot.send("PUT", "?rules&resume", to: host.index)
    } else if advice.contains("delete that list") {
      let path = try required(advice.split(separator: " ").first { $0.contains("/") })
      let slash = try required(path.lastIndex(of: "/"))
      _ = try Directory(path: String(path[..<slash])).removeFile(String(path[slash...].dropFirst()))
    } else if advice.contains("fsck") {
      try await checkFileSystems(of: host)
    } else {
      await typeForceCommand(in: advice, at: host)
    }
  }

  private func typeForceCommand(in text: String, at host: SimulatedHost) async {
    guard let start = text.firstRange(of: "kvctl layout force")?.upperBound else { return }
    let words = text[start...].prefix { $0 != ")" }.split(separator: " ")
    let names = zip(words, words.dropFirst()).filter { $0.0 == "--accept-loss" }.map { String($1) }
    _ = await host.refusal(of: .layout(.force, lost: names))
  }

  func checkFileSystems(of host: SimulatedHost) async throws {
    driver.note("file systems checked", "fsck runs on \(host.name)")
    host.kill()
    for disk in [host.dataDisk] + host.bay.disks { disk.checkFileSystem() }
    // Unlike after a crash, the index may be wrong for a while.
    try await host.start()
  }
}
