import KVCore
import KVHTTP
import KVLinux
import KVWire
import Testing
import TestSupport

@testable import KVReplica
@testable import KVServer

/// What a client of S3 is told while its upload is being completed, or an object copied.
@Suite(.hangLimit) struct S3WaitingTests {
  private static let failure = Failure(.conflict, "a part is gone")

  /// What is sent to a client that is told twice to wait, and then that it was in vain.
  private static func answer(to request: String, _ fields: String = "") async throws -> String {
    let (near, far) = try await Loopback.streams()
    var wire = Wire(near.take())
    let usual = "Host: a\r\nContent-Length: 0\r\nx-amz-date: x\r\nConnection: close\r\n"
    try await wire.send("\(request)\r\n\(usual)\(fields)\r\n")
    guard let place = Admission().acquirePermit(Admission.Limits(clientsMax: 1, peersMax: 1)) else { return "no place" }
    let configuration = try Configuration.parse(files: [("kvnode.conf", Array("[Node]\nName=a\n".utf8))], hostName: "a")
    var client = Client(far.take(), place, CurrentCluster(Cluster(configuration.configuration)))
    guard case .s3 = await client.nextRequest() else { return "no request of S3" }
    for _ in 0..<2 { try await client.sendProgress() }
    try await client.send(.failure(failure))
    let isOpen = client.isOpen
    #expect(!isOpen)
    await client.close()
    return try await wire.receiveText()
  }

  @Test(arguments: [
    ("POST /bucket/k?uploadId=00", ""), ("PUT /bucket/k", "x-amz-copy-source: bucket/a\r\n"),
    ("PUT /bucket/k?partNumber=1&uploadId=00", "x-amz-copy-source: bucket/a\r\n"),
  ])
  func anAnswerThatTakesLongBeginsWithBlanks(line: String, fields: String) async throws {
    try await Wire.test {
      let answer = try await Self.answer(to: "\(line) HTTP/1.1", fields)
      #expect(answer.hasPrefix("HTTP/1.1 200 "))
      #expect(!answer.contains("Content-Length"))
      let beginning = "\r\n\r\n27\r\n<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\r\n1\r\n\n\r\n"
      #expect(answer.contains(beginning))
      #expect(answer.contains("\r\n<Error><Code>OperationAborted</Code>"))
      #expect(answer.hasSuffix("</Error>\r\n0\r\n\r\n"))
    }
  }

  /// They would take it for the answer, or could not tell where it ends.
  @Test(arguments: ["PUT /bucket/k HTTP/1.1", "POST /bucket/k?uploadId=00 HTTP/1.0"])
  func othersJustWait(request: String) async throws {
    try await Wire.test {
      let answer = try await Self.answer(to: request)
      #expect(answer.hasPrefix("HTTP/1.1 409 "))
      #expect(answer.contains("<Code>"))
    }
  }
}
