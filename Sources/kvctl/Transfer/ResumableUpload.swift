import KVCore
import KVDialect
import KVHTTP
import KVLinux

/// Uploads a large file so that little progress is lost if a connection breaks, a node dies or this process ends.
final class ResumableUpload {
  private typealias Field = ResumableRequest.Field

  /// How long the upload is retried without progress.
  private static let retryTimeout = Duration.seconds(30)

  private let key: Key
  private let writeOptions: Upload.WriteOptions
  private let nodes: Nodes
  private let source: SharedFile
  private let status: File.Status
  private let onBytesSent: (Int) -> Void
  private let resumeFile: UploadResumeFile?
  private var handle: UploadHandle?
  /// The number of bytes that the cluster is known to have. `shownBytes` is the number that the progress bar shows.
  private var offset = 0
  private var shownBytes = 0
  /// The checksum of the file's first `checksummedBytes` bytes.
  private let checksum = Checksum()
  private var checksummedBytes = 0
  /// The checksum of the whole file, which is known in advance only if the parts were sent in parallel.
  private var wholeChecksum: ValueChecksum?
  private var hasTriedParallel = false
  private var hasReadUploadState = false
  /// Whether an earlier run completed the upload without seeing the response. Another client may have replaced or
  /// deleted the value since.
  private var wasCompletedByEarlierRun = false
  /// Whether the cluster has declined the resumable upload but may accept the file in a single PUT.
  private var isResumableUploadDeclined = false

  init(
    _ source: SharedFile, _ status: File.Status, to key: Key, _ terms: Upload.WriteOptions, _ nodes: Nodes,
    _ resumeFile: UploadResumeFile?, onBytesSent: @escaping (Int) -> Void
  ) {
    (self.source, self.resumeFile) = (source, resumeFile)
    (self.key, self.writeOptions, self.nodes, self.status, self.onBytesSent) = (key, terms, nodes, status, onBytesSent)
    handle = resumeFile?.handle
  }

  /// Starts the upload, and runs it only if the node reports that the value will be stored in parts. Otherwise returns
  /// nil.
  func runIfStoredInParts() async throws(CommandError) -> ValueChecksum? {
    let answer: HTTPResponseHead
    do throws(CommandError) { answer = try await begin(over: try await connect()) } catch {
      if isResumableUploadDeclined { return nil }
      resumeFile?.remove()
      throw error
    }
    if answer.fields.contains(Field.partBytes) { return try await run() }
    await cancel()
    resumeFile?.clear()
    return nil
  }

  /// Returns the checksum of the stored value, or nil if the caller must send the file in a single PUT. That is
  /// necessary for a disk without free space for both the parts and the value.
  ///
  /// With `isRetry`, the upload replaces a broken PUT, so even its first request waits for a node to come back.
  func run(isRetry: Bool = false) async throws(CommandError) -> ValueChecksum? {
    var (failureCount, deadline) = (0, Instant.now)
    while true {
      let reached = (offset, shownBytes)
      do throws(CommandError) {
        let stored = try await attempt()
        let isInForce = wasCompletedByEarlierRun ? try await storedValueMatches(stored) : true
        await discard()
        if isInForce { return stored }
      } catch {
        guard error.status == .unreachable, handle != nil || isRetry else {
          // An upload that was refused for lack of space or of an access key is kept, so that it can be resumed later.
          if isResumableUploadDeclined || handle == nil || error.status != .failure { await discard() }
          if isResumableUploadDeclined { return nil }
          throw error
        }
        if (offset, shownBytes) != reached || failureCount == 0 {
          (failureCount, deadline) = (0, .after(Self.retryTimeout))
        }
        guard Instant.now < deadline else {
          let isResumable = resumeFile != nil && handle != nil
          throw CommandError(.unreachable, error.message + (isResumable ? "; the same command goes on from there" : ""))
        }
        _ = await IOExecutor.current.wait(
          until: .after(Retries.pause(afterFailure: min(failureCount, 4), chance: .random(in: 0...1))))
        failureCount += 1
      }
    }
  }

  /// Returns whether the key's current value has the given checksum. The result is false if the access key may not
  /// read.
  private func storedValueMatches(_ checksum: ValueChecksum) async throws(CommandError) -> Bool {
    let answer = try await connect().sendRequest(HTTPRequestHead(method: "HEAD", target: HTTPTarget(key: key.bytes)))
    return answer.status == 200 && ValueDescription(answer).entityTag?.matches(checksum) == true
  }

  private func connect() async throws(CommandError) -> NodeConnection {
    try await NodeConnection.open(nodes.candidates(for: key), nodes.configuration.limits, subject: "PUT \(key)")
  }

  private func attempt() async throws(CommandError) -> ValueChecksum {
    var connection = try await connect()
    var state = try await resume(over: &connection)
    if !hasTriedParallel, nodes.all.count > 1, offset < status.byteCount,
      let partBytes = state.fields[Field.partBytes].flatMap({ Int(decimalDigits: $0) }), partBytes > 0
    {
      hasTriedParallel = true
      try await sendInParallel(partBytes)
      connection = try await connect()
      state = try await resume(over: &connection)
    }
    if wholeChecksum == nil, offset > checksummedBytes {
      try await source.read(checksummedBytes..<offset) { piece, offset in
        addToChecksum(piece, at: offset)
        return true
      }
      connection = try await connect()
    }
    return try await sendRest(over: connection.isReusable ? connection : try await connect())
  }

  /// Queries the upload's offset, or starts a new upload if there is none.
  private func resume(over connection: inout NodeConnection) async throws(CommandError) -> HTTPResponseHead {
    let isNoted = handle != nil && !hasReadUploadState
    var state: HTTPResponseHead?
    if let handle {
      let answer = try await connection.sendRequest(Self.head("GET", key, handle))
      if answer.status == 204 {
        state = answer
      } else if [401, 403, 503].contains(answer.status) {
        throw try await connection.failure(answer, method: "GET")
      } else {
        // The upload has expired or is damaged.
        self.handle = nil
        connection = try await connect()
      }
    }
    let reported = if let state { state } else { try await begin(over: connection) }
    guard let count = reported.fields[Field.offset].flatMap({ Int(decimalDigits: $0) }), count <= status.byteCount
    else {
      throw CommandError(.failure, "PUT \(key): \(connection.endpoint) does not tell how far the upload is")
    }
    if isNoted { wasCompletedByEarlierRun = reported.fields[Field.complete] == "?1" }
    (offset, hasReadUploadState) = (count, true)
    reportProgress(count)
    return reported
  }

  private func begin(over connection: NodeConnection) async throws(CommandError) -> HTTPResponseHead {
    var head = HTTPRequestHead(method: "POST", target: HTTPTarget(key: key.bytes))
    head.fields = ["Content-Length": "0", Field.complete: "?0", Field.length: "\(status.byteCount)"]
    writeOptions.append(to: &head.fields)
    let answer = try await connection.sendRequest(head)
    // A single PUT needs no free space beyond that of the value it replaces.
    isResumableUploadDeclined = [501, 507].contains(answer.status)
    guard answer.status == 201 else { throw try await connection.failure(answer, method: "POST") }
    handle = answer.fields["Location"]?.split(separator: "=").last.flatMap { UploadHandle(Array($0.utf8)[...]) }
    guard let handle else { throw CommandError(.failure, "PUT \(key): \(connection.endpoint) names no upload") }
    resumeFile?.save(handle)
    return answer
  }

  private func sendRest(over connection: NodeConnection) async throws(CommandError) -> ValueChecksum {
    guard let handle else { preconditionFailure("the upload has begun") }
    let rest = offset..<status.byteCount
    var head = Self.patch(key, handle, rest, isLast: true)
    if let wholeChecksum, rest.isEmpty, (try? source.file.status()) == status {
      head.fields.append(Field.checksum, wholeChecksum.entityTag)
    }
    var answer = try await connection.sendRequest(head)
    if answer.status == 100 {
      answer = try await source.send(rest, over: connection) { piece, offset in
        if wholeChecksum == nil { addToChecksum(piece, at: offset) }
        reportProgress(offset + piece.count)
      }
    }
    guard (200...299).contains(answer.status) else {
      isResumableUploadDeclined = answer.status == 501 || answer.status == 507 && (offset == 0 || rest.isEmpty)
      let error = try await connection.failure(answer, method: "PATCH")
      // Retry if the upload has expired, this request stalled for too long, or the previous request has stored more
      // meanwhile.
      throw [404, 408, 409].contains(answer.status) ? CommandError(.unreachable, error.message) : error
    }
    return try Upload.verifiedChecksum(answer, sent: wholeChecksum ?? checksum.value, key, at: connection.endpoint)
  }

  /// Sends whole parts to all hosts in parallel, so that no single link limits the speed. Failed parts are left to
  /// `sendRest`.
  private func sendInParallel(_ partBytes: Int) async throws(CommandError) {
    guard let handle else { return }
    let (key, source, byteCount) = (key, source, status.byteCount)
    let parts = stride(from: offset / partBytes * partBytes, to: byteCount, by: partBytes).map {
      $0..<min($0 + partBytes, byteCount)
    }
    let transfer = ParallelUpload(parts) { part, connection, moved throws(CommandError) in
      var head = Self.patch(key, handle, part, isLast: false)
      head.fields.append(Field.wholePart, "?1")
      let checksum = Checksum()
      var answer = try await connection.sendRequest(head)
      guard answer.status == 100 else { throw try await connection.failure(answer, method: "PATCH") }
      answer = try await source.send(part, over: connection) { piece, _ in
        piece.withBytes { checksum.update($0) }
        moved(piece.count)
      }
      guard answer.status == 204 else { throw try await connection.failure(answer, method: "PATCH") }
      _ = try Upload.verifiedChecksum(answer, sent: checksum.value, key, at: connection.endpoint)
    }
    async let whole = try? source.checksum(of: 0..<byteCount)
    var doneBytes = parts[0].lowerBound
    let left = await transfer.run(on: nodes, subject: "PUT \(key)") {
      doneBytes += $0
      reportProgress(doneBytes)
    }
    // The whole checksum is sent to the nodes only if this run has verified that every part was stored correctly.
    if parts[0].lowerBound == 0, left.isEmpty, !transfer.hasFailed { wholeChecksum = await whole }
  }

  private static func head(_ method: String, _ key: Key, _ handle: UploadHandle) -> HTTPRequestHead {
    HTTPRequestHead(
      method: method, target: HTTPTarget(key: key.bytes, query: Array("\(ResumableRequest.parameter)=\(handle)".utf8)),
      fields: [Field.interopVersion: "\(ResumableRequest.interopVersions.upperBound)"])
  }

  private static func patch(_ key: Key, _ handle: UploadHandle, _ offsets: Range<Int>, isLast: Bool) -> HTTPRequestHead
  {
    var head = head("PATCH", key, handle)
    head.fields.append(contentsOf: [
      "Content-Type": "application/partial-upload", "Content-Length": "\(offsets.count)",
      Field.offset: "\(offsets.lowerBound)", Field.complete: isLast ? "?1" : "?0",
    ])
    if !offsets.isEmpty { head.fields.append("Expect", "100-continue") }
    return head
  }

  /// Adds each byte to the checksum exactly once, however often it is sent.
  private func addToChecksum(_ piece: ArraySlice<UInt8>, at offset: Int) {
    guard (offset..<offset + piece.count).contains(checksummedBytes) else { return }
    piece.dropFirst(checksummedBytes - offset).withBytes { checksum.update($0) }
    checksummedBytes = offset + piece.count
  }

  private func reportProgress(_ doneBytes: Int) {
    if doneBytes > shownBytes { onBytesSent(doneBytes - shownBytes) }
    shownBytes = max(shownBytes, doneBytes)
  }

  /// Discards the upload and its local record.
  private func discard() async {
    resumeFile?.remove()
    await cancel()
  }

  /// Deletes the upload in the cluster. An upload that cannot be deleted now expires later.
  private func cancel() async {
    guard let handle else { return }
    (self.handle, wasCompletedByEarlierRun) = (nil, false)
    _ = try? await connect().sendRequest(Self.head("DELETE", key, handle))
  }
}
