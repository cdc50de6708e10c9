import KVLinux
import Testing

@Suite struct ChildProcessTests {
  @Test func passesInputAndArgumentsAsTheyAre() throws {
    let child = try ChildProcess(
      running: ["sh", "-c", "cat; printf '%s|' \"$@\" >&2; exit 3", "sh", "", "a $b"], input: [0, 1, 2],
      within: .seconds(60))
    #expect(child.status == 3)
    #expect(child.output == [0, 1, 2])
    #expect(child.errors == Array("|a $b|".utf8))
  }

  @Test func reportsASignalAsAShellDoes() throws {
    #expect(try ChildProcess(running: ["sh", "-c", "kill -KILL $$"], within: .seconds(60)).status == 137)
  }

  @Test func failsForAProgramThatIsMissingOrDoesNotEnd() {
    let missing = #expect(throws: SystemError.self) { try ChildProcess(running: ["/absent"], within: .seconds(60)) }
    #expect(missing?.isAbsent == true)
    let late = #expect(throws: SystemError.self) { try ChildProcess(running: ["sleep", "600"], within: .zero) }
    #expect(late?.isTimeout == true)
  }
}
