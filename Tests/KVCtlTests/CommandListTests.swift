import ArgumentParser
import Testing

@testable import kvctl

/// The names of kvctl's commands, and how `kvctl --help` lists them.
@Suite struct CommandListTests {
  /// ArgumentParser derives a command's name from its type unless it is stated, so renaming a type can break scripts.
  @Test func releasedCommandNamesStillExist() {
    let released = """
      put get cat sync cp mv del stat ls du versions undelete undo purge where status init join host reset layout disk \
      bucket access-key rule history cert check adopt follow unfollow follower compress backup verify-backup restore \
      snapshot bench
      """
    let names = Kvctl.configuration.subcommands.flatMap { [$0._commandName] + $0.configuration.aliases }
    #expect(released.split(separator: " ").filter { !names.contains(String($0)) } == [])
  }

  @Test func everyCommandBelongsToAGroup() {
    #expect(Kvctl.configuration.ungroupedSubcommands.isEmpty)
  }

  @Test func helpListsAllGroupsBeforeTheOptions() throws {
    let help = try #require(HelpText.commandsFirst(Kvctl.helpMessage(columns: 80)))
    let headings = help.split(separator: "\n").filter { $0.hasSuffix("SUBCOMMANDS:") || $0 == "OPTIONS:" }
    let groups = Kvctl.configuration.groupedSubcommands.map { "\($0.name.uppercased()) SUBCOMMANDS:" }
    #expect(headings.map(String.init) == groups + ["OPTIONS:"])
    #expect(help.contains("\n  access-key "))
  }

  @Test func followerIsHiddenButStillParses() throws {
    #expect(!Kvctl.helpMessage(columns: 80).contains("\n  follower "))
    #expect(try Kvctl.parseAsRoot(["follower", "/etc/kvnode/follow"]) is FollowerCommand)
  }
}
