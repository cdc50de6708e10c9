import KVCore
import KVHTTP
import SimulationSupport

/// A multipart or resumable upload that has all its bytes, and only needs to be completed.
struct ReadyUpload: Sendable {
  static let value = 2

  let key: String
  let target: String
  /// The headers of every request about the upload.
  let headers: [String]
  let completion: @Sendable () async -> Reply
}

extension NodeWorld {
  /// Runs the script for a multipart and for a resumable upload, which are to be completed through `host`.
  func withBothKindsOfUpload(through host: Int = 0, _ script: (ReadyUpload) async throws -> Void) async throws {
    await calmNetwork()
    try await script(multipartUpload(of: "\(Keys.bucket)/multipart", through: host))
    _ = try await awaitRest()
    await calmNetwork()
    try await script(resumableUpload(of: "resumable", through: host))
  }

  private func multipartUpload(of key: String, through host: Int) async throws -> ReadyUpload {
    let s3 = [SimulatedClient.s3]
    let id = try required(await client.send("POST", "\(key)?uploads", s3, to: host).element("UploadId"))
    let target = "\(key)?uploadId=\(id)"
    let document = try required(await workload.sendParts(of: ReadyUpload.value, to: target))
    return ReadyUpload(key: key, target: target, headers: s3) { [client] in
      await client.send("POST", target, s3, document, to: host)
    }
  }

  private func resumableUpload(of key: String, through host: Int) async throws -> ReadyUpload {
    let bytes = Values.bytes(of: ReadyUpload.value)
    let creation = await client.send("PUT", key, ["Upload-Complete: ?0"], bytes, to: host)
    let target = key + (try required(creation.fields["Location"]))
    return ReadyUpload(key: key, target: target, headers: []) { [client] in
      await client.send("PATCH", target, ["Upload-Offset: \(bytes.count)", "Upload-Complete: ?1"], to: host)
    }
  }

  /// Holds the requests by which a coordinator asks other hosts to compose a value.
  func holdCompositions() -> MessageTrap {
    network.hold { !$0.isEmpty && (try? Composition(parsing: $0)) != nil }
  }

  func awaitComposition(_ trap: MessageTrap, by host: Int) async throws {
    try await reach("the completion is writing", pauseSeconds: 0.05) { trap.sender == host }
    // The disks of the coordinator's own host read their parts meanwhile.
    await pause(0.5)
  }
}
