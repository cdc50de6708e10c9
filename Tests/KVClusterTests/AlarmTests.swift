import KVCluster
import KVCore
import Testing

@Suite struct AlarmTests {
  private func status(version: String = "1", values: Int = 0) -> NodeStatus {
    NodeStatus(
      node: "a", version: version, fingerprint: "f", peers: 2, values: values, bytes: 0, freeBytes: 1, totalBytes: 1,
      uptimeSeconds: 0, connections: 0, health: "ok")
  }

  @Test func equalProblemsAreOneAndTheWorstComesFirst() {
    let problems = [
      Problem(.lineIgnored, "x", host: "a"), Problem(.lineIgnored, "y", host: "a"),
      Problem(.lineIgnored, "x", host: "b"), Problem(.unhealthy, host: "b"), Problem(.hostDown, host: "c"),
      Problem(.hostDown, host: "d"),
    ]
    let alarms = Alarm.all(problems, [], nil)
    #expect(
      alarms.map(\.sentence) == [
        "c and d are down.", "b is not healthy.", "a and b ignore lines of their configurations.",
      ])
    #expect(alarms.map(\.details) == [[], [], ["x", "a: y"]])
    #expect(problems.filter { $0.host == "b" }.state == "not healthy")
  }

  /// The metrics have the severity that a node reports, so it must not change.
  @Test func onlyAnAbsenceIsMilderIfClientsNoticeNothing() {
    let alarms = Alarm.all([Problem(.hostDown, host: "a"), Problem(.diskFull, host: "b")], [], Availability())
    #expect(alarms.map(\.problem.code) == [.diskFull, .hostDown])
    #expect(alarms.map(\.problem.severity) == [.critical, .warning])
    #expect(alarms.allSatisfy { $0.effect == "All values can still be read and written." })
  }

  @Test func aNewClusterSaysWhyItDoesNotServe() throws {
    let waiting = try #require(LayoutProgress(founding: "no answer from b", cause: .waitingForHost).problem)
    let problems = [waiting, Problem(.hostDown, host: "b")]
    let alarms = Alarm.all(problems, [status()], nil)
    #expect(alarms.map(\.sentence) == ["The cluster does not serve yet."])
    #expect(alarms.map(\.details) == [["no answer from b"]])
    #expect(alarms.map(\.remedy) == [waiting.remedy(isManaged: false)])
    #expect(Alarm.all(problems, [status(values: 1)], nil).map(\.problem.code) == [.hostDown, .waitingForHost])
  }

  @Test func aReasonDoesNotChooseTheRemedy() {
    let alarms = Alarm.all([Problem(.configurationRefused, "certificate in quarantine: no space")], [], nil)
    #expect(alarms.map(\.remedy) == [Problem(.configurationRefused).remedy(isManaged: true)])
  }

  @Test func equalProblemsKeepTheirOwnCommands() {
    let dead = { (host: String, path: String) in Problem(.diskDown, host: host, targets: [path]).about(disk: 1) }
    let changed = ["a", "b"].map { Problem(.configurationChanged, host: $0) }
    let commands = Alarm.all([dead("a", "/mnt/x"), dead("b", "/mnt/y")] + changed, [], nil).flatMap(\.remedy.commands)
    #expect(
      commands.map { "\($0.introduction) \($0.words.commandLine)" } == [
        "On a, run as root: kvctl disk replace a/1 /mnt/x", "On b, run as root: kvctl disk replace b/1 /mnt/y",
        "On a and b, run as root: systemctl reload kvnode",
      ])
  }

  @Test func noHostIsToBeStartedAmidARestore() {
    let restore = Problem(.commandUnfinished, figures: ["restore": 1], host: "a", targets: ["restore", "vault"])
    let alarms = Alarm.all([restore, Problem(.hostDown, host: "b")], [], nil)
    #expect(alarms.flatMap(\.remedy.commands).map(\.words) == [["kvctl", "restore", "vault"]])
  }

  @Test func differentVersionsAreNamed() {
    let alarms = Alarm.all(
      Problem.clusterWideProblems(of: [("one", status()), ("two", status(version: "2"))]), [], nil)
    #expect(alarms.map(\.sentence) == ["The hosts run different versions."])
    #expect(alarms.map(\.details) == [["1 on one; 2 on two"]])
  }
}
