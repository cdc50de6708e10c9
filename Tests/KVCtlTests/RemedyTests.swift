import ArgumentParser
import KVCore
import Testing

@testable import kvctl

/// The commands that the status can print. `kvctl/remedies.bats` runs them.
@Suite struct RemedyTests {
  /// The commands of other programs. The end-to-end tests on booted machines run these.
  private static let otherCommands: Set = [
    "systemctl reload kvnode", "systemctl restart kvnode", "systemctl enable --now kvnode", "kvnode --check-config",
    "journalctl -u kvnode -p warning", "systemctl daemon-reload",
  ]
  private static let figures = ["invalid", "restart", "needs_root", "readable", "spare", "site", "disks", "open_files"]

  /// The remedies for a kind of problem in every state that they depend on.
  private static func remedies(for code: Problem.Code) -> [Remedy] {
    let targets = code == .commandUnfinished ? [["host", "add", "node4=192.0.2.14"]] : [[], ["/mnt/disk1"]]
    var problems: [Problem] = []
    for figures in [[:]] + figures.map({ [$0: 1] }) {
      for host in ["node1", nil] {
        problems += targets.map { Problem(code, figures: figures, host: host, targets: $0) }
      }
    }
    return (problems + problems.map { $0.about(disk: 2) }).flatMap { problem in [true, false].map(problem.remedy) }
  }

  @Test(arguments: Problem.Code.allCases) func everyCommandIsCompleteAndParses(code: Problem.Code) throws {
    let remedies = Self.remedies(for: code)
    // The advice has no command that this test would miss.
    #expect(
      !remedies.contains { $0.advice.contains("kvctl ") && code != .statusDenied || $0.advice.contains("systemctl") })
    for words in Set(remedies.flatMap { $0.commands + $0.alternatives.map(\.command) }.map(\.words)) {
      let command = words.drop { $0 == "sudo" }
      guard command.first == "kvctl" else {
        #expect(Self.otherCommands.contains(words.commandLine))
        continue
      }
      let parsed = try Kvctl.parseAsRoot(Array(command.dropFirst()))
      #expect(type(of: parsed).configuration.subcommands.isEmpty, "\(words.commandLine) lacks its subcommand")
    }
  }

  @Test(arguments: [["/mnt/disk1"], []]) func theLineForScriptsHasACompleteCommandToo(targets: [String]) throws {
    let line = Problem(.diskDown, "gone", targets: targets).about(disk: 2).line
    let words = try #require(line.split(separator: "run kvctl ").last).dropLast().split(separator: " ")
    #expect(words.count == 3 + targets.count)
    _ = try Kvctl.parseAsRoot(words.map(String.init))
  }

  @Test func theAdviceOfTheCommandsForHostsParses() throws {
    let peers = try ["a=192.0.2.1", "b=192.0.2.2", "c=192.0.2.3"].map(ClusterList.peer(parsing:))
    let moving = HostMove.command([try ClusterList.peer(parsing: "b=192.0.2.9"), peers[0]], among: peers)
    #expect(moving == "kvctl host move b=192.0.2.9 --ssh")
    for text in [moving, try #require(SetupSettings.redundancyWarning(copies: 1, peers))] {
      _ = try Kvctl.parseAsRoot(
        try #require(text.split(separator: "kvctl ").last).split(separator: " ").map(String.init))
    }
  }

  @Test func anUnfinishedCommandReadsBackFromItsLine() {
    let command = UnfinishedCommand(
      host: "a", workingDirectory: "/root/my files", arguments: ["restore", "b:/it's/../%41", "--disks", "", "ä"])
    #expect(UnfinishedCommand(line: command.line) == command)
    #expect(UnfinishedCommand(line: "a / restore %1B%5BJ") == nil)
  }
}
