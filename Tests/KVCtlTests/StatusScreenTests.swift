import KVCluster
import KVCore
import Testing

@testable import kvctl

@Suite struct StatusScreenTests {
  private func status(_ name: String, health: String = "ok", free: Int = 50, attention: String? = nil) throws
    -> NodeStatus
  {
    var status = NodeStatus(
      node: name, version: "0.2.0", fingerprint: "aaaa", peers: 3, values: 7, bytes: 2048, freeBytes: free << 30,
      totalBytes: 100 << 30, uptimeSeconds: 5, connections: 1, health: health)
    status.attention = attention
    return status
  }

  private func entry(_ number: Int, _ answer: ClusterReport.Entry.Answer) throws -> ClusterReport.Entry {
    let peer = Peer(name: "node\(number)", address: try PeerAddress(parsing: "192.0.2.\(number)"))
    return ClusterReport.Entry(endpoint: Endpoint(peer), answer: answer)
  }

  private func report(_ answers: [ClusterReport.Entry.Answer]) throws -> ClusterReport {
    ClusterReport(entries: try answers.enumerated().map { try entry($0.offset + 1, $0.element) }, fingerprint: nil)
  }

  @Test func saysInOneLineThatAllIsWell() throws {
    let report = try report([.up(try status("node1")), .up(try status("node2"))])
    #expect(
      StatusScreen(report, columns: 200).text == """
        All 2 hosts answer

        HOST   STATE  VALUES  SIZE     FREE           UPTIME  ADDRESS         VERSION
        node1  ok     7       2.0 KiB  50 GiB (50 %)  5 s     192.0.2.1:7776  0.2.0
        node2  ok     7       2.0 KiB  50 GiB (50 %)  5 s     192.0.2.2:7776  0.2.0

        """)
  }

  @Test func countsOnlyListedValuesExceptForScripts() throws {
    var disk = DiskStatus(number: 1, state: .ok, path: "/mnt/disk1", device: "", serialNumber: "")
    (disk.values, disk.unlistedValues, disk.totalBytes) = (7, 3, 1 << 30)
    var host = try status("node1")
    (host.internalRecords, host.oldVersions, host.disks) = (2, 1, [disk])
    let report = try report([.up(host)])
    let screen = StatusScreen(report, columns: 200).text
    #expect(screen.contains("node1     ok     4  "))
    #expect(screen.contains("  disk 1  ok     4  "))
    #expect(StatusText.table(report).contains("0.2.0    7  "))
    #expect(StatusText.json(report).contains(#""values":7"#))
  }

  @Test func showsTroubleFirstAndEqualThingsTogether() throws {
    let report = try report([
      .up(try status("node1", free: 5)), .down(reason: "node2 cannot be reached"), .up(try status("node3", free: 5)),
      .down(reason: "node4 accepts connections, but does not answer", code: .hostSilent),
    ])
    #expect(
      report.alarms.map(\.sentence) == [
        "node2 is down.", "node4 is not responding.", "node1 and node3 have less than 10 % of their disks free.",
      ])
    #expect(report.alarms.last?.details == ["5.0 GiB free of 100 GiB"])
    let hosts = StatusScreen(report, columns: 80).text.split(separator: "\n").suffix(4).map { $0.prefix(5) }
    #expect(hosts == ["node2", "node4", "node1", "node3"])
  }

  @Test(
    arguments: [
      (LayoutProgress(founding: "no answer from node3", cause: .waitingForHost), "Start kvnode on every host"),
      (LayoutProgress(founding: "node2 lists other hosts", cause: .waitingForLists), "Make [Peers] the same"),
      (LayoutProgress(text: "most of a, b must list the same hosts", cause: .waitingForLists), "Make [Peers] the same"),
      (
        LayoutProgress(text: "node2 has a copy of this host's data directory", cause: .changeBlocked), "Look at the log"
      ),
    ])
  func advisesWhatHelps(progress: LayoutProgress, advice: String) throws {
    var status = try status("node1")
    status.report([try #require(progress.problem)])
    let alarms = try report([.up(status)]).alarms
    #expect(alarms.count == 1)
    #expect(alarms[0].remedy.advice.hasPrefix(advice))
  }

  @Test(arguments: [1, 20, 40, 79, 80, 300])
  func isNeverWiderThanTheTerminal(columns: Int) throws {
    let text = "configuration refused at noon: /etc/kvnode.conf:7: this is not understood and so left out"
    let report = try report([.up(try status("node1", attention: text)), .down(reason: "gone")])
    let lines = StatusScreen(report, columns: columns).text.split(separator: "\n")
    let longestWord = text.split(separator: " ").map(\.count).max() ?? 0
    // A command is never wrapped, so that it can be copied.
    #expect(lines.allSatisfy { $0.hasPrefix("    ") || $0.count <= max(min(columns, 80), longestWord + 2) })
  }

  @Test(
    arguments: [
      (#""attention":"a sentence""#, "a sentence"), (#""problem.0.code":"later","problem.0.ms":7"#, "later ms=7"),
    ])
  func doesNotTakeOtherReleasesForHealthy(members: String, detail: String) throws {
    let text = "\(try status("node1").json.description.dropLast()),\(members)}"
    let report = try report([.up(try NodeStatus(parsing: Array(text.utf8)))])
    #expect(report.problems == ["node1: \(detail)"])
    let screen = StatusScreen(report, columns: 80).text
    #expect(screen.hasPrefix("node1 needs attention.\n  \(detail)\n"))
    #expect(screen.contains("\nnode1  needs attention  7"))
  }

  @Test func scriptsDoNotFailForNotesMissingCopiesOrANearlyFullDisk() throws {
    var status = try status("node1", free: 5)
    status.staleKeyCount = 1
    status.report([Problem(.quarantined, figures: ["count": 1])])
    let report = try report([.up(status)])
    #expect(report.alarms.count == 3)
    #expect(report.problems == [])
    #expect(
      report.notes == ["node1: 1 damaged value lies in quarantine/", "node1 has less than 10 % of its disk free"])
  }

  @Test func leavesOutWhatAScreenHasNoRoomFor() throws {
    let report = try report((1...30).map { .up(try status("node\($0)")) })
    let lines = StatusScreen(report, columns: 80).text(lines: 10).split(
      separator: "\n", omittingEmptySubsequences: false)
    #expect(lines.count == 11)
    #expect(lines[9] == "…")
  }

  @Test func readsWhatOneHostSaysOfAll() throws {
    let silence = #"{"node":"node2","error":"node2 \"is\" away"}"#
    let text = #"{"nodes":[\#(try status("node1").json),\#(silence)],"later":[true,{"a":[null]}],"b":{}}"#
    let hosts = try ClusterStatusResponse(parsing: Array(text.utf8)).hosts
    #expect(hosts.map(\.name) == ["node1", "node2"])
    #expect(try hosts[0].state.get() == status("node1"))
    #expect(throws: ClusterStatusResponse.Unavailability.self) { try hosts[1].state.get() }
    #expect(throws: JSONError.self) { try ClusterStatusResponse(parsing: Array(#"{"nodes":[{}]}"#.utf8)) }
  }

  @Test func doesNotWaitForAHostThatWantsAnotherToken() throws {
    let needed = "a token is needed (--token-file FILE, or KVNODE_TOKEN_FILE)"
    let refusals: [(String, Failure.Code)] = [
      (needed, .accessKeyRequired), ("the token is not known here", .accessKeyRejected),
      ("nobody has status permission (Anonymous=)", .permissionDenied),
    ]
    for (reason, code) in refusals {
      let report = try report([
        .up(try status("node1")), .down(reason: reason, code: .statusDenied, cause: .node(code)),
      ])
      #expect(report.permissionDeniedMessage == "node2 does not say how it is: \(reason)")
    }
    // Its administrator may be about to set it up.
    let strange = "192.0.2.1 is not node2's own host, and no other is allowed yet: set Tokens= in [Access]"
    #expect(try report([.down(reason: strange, code: .statusDenied)]).permissionDeniedMessage == nil)
    #expect(try report([.down(reason: "192.0.2.1:7776 cannot be reached")]).permissionDeniedMessage == nil)
  }

  @Test func givesNoEstimateWhileAFullDiskBlocksTheMove() throws {
    let move = "moving to node1, node2: 94 %"
    var healthy = try status("node1")
    healthy.progress = "\(move), less than a minute left"
    var full = try status("node2")
    full.report([Problem(.moveBlocked, "\(move); group dd: no space")])
    full.progress = full.attention
    #expect(try report([.up(healthy)]).progress == ["\(move), less than a minute left"])
    let blocked = try report([.up(healthy), .up(full)])
    #expect(blocked.progress == [move])
    #expect(blocked.reasonNotSettled == "node2: \(move); group dd: no space")
  }

  @Test func waitsWhileAnythingIsToBeDone() throws {
    var moving = try status("node1")
    moving.repair = "3 keys may have fewer copies than they should, for 7 s"
    #expect(try report([.down(reason: "gone")]).reasonNotSettled == "node1 is down")
    #expect(
      try report([.up(moving)]).reasonNotSettled == "node1: 3 keys may have fewer copies than they should, for 7 s")
    #expect(try report([.up(try status("node1"))]).reasonNotSettled == nil)
    #expect(try report([.up(try status("node1")), .up(try status("node2"))]).reasonNotSettled == "no layout yet")
  }
}
