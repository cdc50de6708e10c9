import ArgumentParser
import Testing

@testable import kvctl

/// The names of kvctl's commands, and how `kvctl --help` lists them.
@Suite struct CommandListTests {
  @Test(arguments: [["new", "app", "--bucket", "photos"], ["list", "--json"], ["revoke", "app"]])
  func tokenIsAnAliasOfAccessKey(arguments: [String]) throws {
    let command = try Kvctl.parseAsRoot(["access-key"] + arguments)
    #expect(type(of: command)._commandName == arguments[0])
    #expect(Kvctl.parsedDescription(of: ["token"] + arguments) == "\(command)")
  }

  @Test func everyCommandBelongsToAGroup() {
    #expect(Kvctl.configuration.ungroupedSubcommands.isEmpty)
  }

  @Test func helpListsAllGroupsBeforeTheOptions() throws {
    let help = try #require(HelpText.commandsFirst(Kvctl.helpMessage(columns: 80)))
    let headings = help.split(separator: "\n").filter { $0.hasSuffix("SUBCOMMANDS:") || $0 == "OPTIONS:" }
    let groups = Kvctl.configuration.groupedSubcommands.map { "\($0.name.uppercased()) SUBCOMMANDS:" }
    #expect(headings.map(String.init) == groups + ["OPTIONS:"])
    #expect(help.contains("\n  access-key, token "))
  }

  @Test func followerIsHiddenButStillParses() throws {
    #expect(!Kvctl.helpMessage(columns: 80).contains("\n  follower "))
    #expect(try Kvctl.parseAsRoot(["follower", "/etc/kvnode/follow"]) is FollowerCommand)
  }
}
