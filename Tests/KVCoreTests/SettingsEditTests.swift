import TestSupport
import Testing

@testable import KVCore

@Suite struct SettingsEditTests {
  private static let lines = [
    "[TLS]", "[ tls ]", "[Node]", "Peers=no", " peers = a \\", "# Peers=b", "Other=c", "Other=d \\", "", "Peers=e\r",
  ]

  @Test(arguments: 0..<100)
  func changesOneKeyAndNoOther(round: Int) {
    var random = SeededGenerator(round: round, 0xed17)
    let chosen = (0..<Int.random(in: 0...12, using: &random)).compactMap { _ in Self.lines.randomElement(using: &random)
    }
    let contents = Array((["[TLS]"] + chosen + [""]).joined(separator: "\n").utf8)
    let bare = SettingsEdit.commentingOut("Peers", in: "TLS", contents, mark: "gone: ")
    let edited = SettingsEdit.appending(["Peers=required"], in: "TLS", to: bare)
    #expect(SettingsEdit.values(of: "Peers", in: "TLS", edited) == ["required"])
    for (key, section) in [("Other", "TLS"), ("Other", "Node"), ("Peers", "Node")] {
      #expect(SettingsEdit.values(of: key, in: section, edited) == SettingsEdit.values(of: key, in: section, contents))
    }
  }
}
