import KVCluster
import KVCore
import KVReplica
import Logging
import Testing
import TestSupport

@testable import KVServer

/// What a host says of the other hosts' lists before and after it has asked for them.
@Suite(.hangLimit) struct ListComparisonTests {
  private let directory: TemporaryDirectory
  private let node: Node

  init() throws {
    directory = try TemporaryDirectory()
    node = try Node(
      Self.configuration(directory, hosts: [1, 2]), version: "test", openFilesMax: 4096,
      logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
  }

  private static func configuration(_ directory: TemporaryDirectory, hosts: [UInt16]) -> Configuration {
    var configuration = Configuration(nodeName: "node1")
    configuration.dataDirectory = directory.path + "/data"
    configuration.minimumFree = .bytes(0)
    configuration.peers = TestNodes.peers(hosts)
    return configuration
  }

  private var progress: LayoutProgress? { node.parts.replica.layouts.status.progress }

  @Test func aDifferenceIsToldOnceTheOtherHostsHaveBeenAsked() {
    let asking = LayoutProgress(text: "the other hosts are being asked for their lists")
    #expect(progress == asking)
    node.parts.replica.layouts.recordRound(node.current.value, silent: ["node2"])
    #expect(progress == LayoutProgress(founding: "no answer from node2", cause: .waitingForHost))
    // What was heard before a change of the list says nothing about the new one.
    let before = node.current.value
    _ = node.current.replace(by: Self.configuration(directory, hosts: [1, 2, 3]))
    #expect(progress == asking)
    node.parts.replica.layouts.recordRound(before, silent: ["node2"])
    #expect(progress == asking)
    node.parts.replica.layouts.recordRound(node.current.value, silent: ["node2", "node3"])
    #expect(progress == LayoutProgress(founding: "no answer from node2, node3", cause: .waitingForHost))
  }
}
