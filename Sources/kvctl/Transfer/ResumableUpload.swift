import KVCore
import KVDialect
import KVHTTP
import KVLinux

/// Sends a large file so that a broken connection, a dead node or the end of this process costs only the last moments.
final class ResumableUpload {
  private typealias Field = ResumableRequest.Field

  /// Smaller files are sent anew sooner than they are resumed.
  static let bytesMin = (64 << 20) + 1
  /// How long it tries again without getting further.
  private static let patience = Duration.seconds(30)

  private let key: Key
  private let terms: Upload.Terms
  private let nodes: Nodes
  private let source: SharedFile
  private let status: File.Status
  private let moved: (Int) -> Void
  private let note: UploadNote?
  private var handle: UploadHandle?
  /// How many bytes the cluster is known to have, and how many the progress shows.
  private var offset = 0
  private var shownBytes = 0
  /// Of the bytes before `summedBytes`.
  private let checksum = Checksum()
  private var summedBytes = 0
  /// Known before the end only if the parts went side by side.
  private var wholeChecksum: ValueChecksum?
  private var hasTriedSideBySide = false
  private var hasHeardOfUpload = false
  /// Whether an earlier run has stored the value unseen. Another client may have replaced or deleted it since.
  private var wasComplete = false
  /// Whether the cluster may take the file in one PUT, although not like this.
  private var isDeclined = false

  init(
    _ file: borrowing File, _ status: File.Status, name: String, to key: Key, _ terms: Upload.Terms, _ nodes: Nodes,
    moved: @escaping (Int) -> Void
  ) throws(CommandError) {
    source = try SharedFile(sharing: file, name: name)
    (self.key, self.terms, self.nodes, self.status, self.moved) = (key, terms, nodes, status, moved)
    note = UploadNote(key, terms, status)
    handle = note?.handle
  }

  /// Returns the checksum of what was stored; nil if the file is to be sent in one PUT: to an earlier release, or to a disk without
  /// room for both the parts and the value.
  func run() async throws(CommandError) -> ValueChecksum? {
    var (failureCount, deadline) = (0, Instant.now)
    while true {
      let reached = (offset, shownBytes)
      do throws(CommandError) {
        let stored = try await attempt()
        let isInForce = wasComplete ? try await holds(stored) : true
        await forget()
        if isInForce { return stored }
      } catch {
        guard error.status == .unreachable, handle != nil else {
          // What is refused for want of room or of a token can go on later.
          if isDeclined || handle == nil || error.status != .failure { await forget() }
          if isDeclined { return nil }
          throw error
        }
        if (offset, shownBytes) != reached || failureCount == 0 {
          (failureCount, deadline) = (0, .after(Self.patience))
        }
        guard Instant.now < deadline else {
          throw CommandError(.unreachable, error.message + (note == nil ? "" : "; the same command goes on from there"))
        }
        _ = await IOExecutor.current.wait(
          until: .after(Retries.pause(afterFailure: min(failureCount, 4), chance: .random(in: 0...1))))
        failureCount += 1
      }
    }
  }

  /// Whether the key has the value with that checksum. A token that may not read cannot tell.
  private func holds(_ checksum: ValueChecksum) async throws(CommandError) -> Bool {
    let answer = try await connect().ask(HTTPRequestHead(method: "HEAD", target: HTTPTarget(key: key.bytes)))
    return answer.status == 200 && ValueDescription(answer).entityTag?.matches(checksum) == true
  }

  private func connect() async throws(CommandError) -> NodeConnection {
    try await NodeConnection.open(nodes.candidates(for: key), nodes.configuration.limits, subject: "PUT \(key)")
  }

  private func attempt() async throws(CommandError) -> ValueChecksum {
    var connection = try await connect()
    var state = try await resume(over: &connection)
    if !hasTriedSideBySide, nodes.all.count > 1, offset < status.byteCount,
      let partBytes = state.fields[Field.partBytes].flatMap({ Int(decimalDigits: $0) }), partBytes > 0
    {
      hasTriedSideBySide = true
      try await sendSideBySide(partBytes)
      connection = try await connect()
      state = try await resume(over: &connection)
    }
    if wholeChecksum == nil, offset > summedBytes {
      try await source.read(summedBytes..<offset) { piece, offset in
        sum(piece, at: offset)
        return true
      }
      connection = try await connect()
    }
    return try await sendRest(over: connection.isReusable ? connection : try await connect())
  }

  /// Finds out how far the upload is, or begins one.
  private func resume(over connection: inout NodeConnection) async throws(CommandError) -> HTTPResponseHead {
    let isNoted = handle != nil && !hasHeardOfUpload
    var state: HTTPResponseHead?
    if let handle {
      let answer = try await connection.ask(Self.head("GET", key, handle))
      if answer.status == 204 {
        state = answer
      } else if [401, 403, 503].contains(answer.status) {
        throw try await connection.failure(answer, method: "GET")
      } else {
        // It has expired or is damaged, or this node is of an earlier release and has answered about the value.
        self.handle = nil
        connection = try await connect()
      }
    }
    let told = if let state { state } else { try await begin(over: connection) }
    guard let count = told.fields[Field.offset].flatMap({ Int(decimalDigits: $0) }), count <= status.byteCount else {
      throw CommandError(.failure, "PUT \(key): \(connection.endpoint) does not tell how far the upload is")
    }
    if isNoted { wasComplete = told.fields[Field.complete] == "?1" }
    (offset, hasHeardOfUpload) = (count, true)
    show(count)
    return told
  }

  private func begin(over connection: NodeConnection) async throws(CommandError) -> HTTPResponseHead {
    // Not a PUT, which earlier releases would take for an empty value.
    var head = HTTPRequestHead(method: "POST", target: HTTPTarget(key: key.bytes))
    head.fields = ["Content-Length": "0", Field.complete: "?0", Field.length: "\(status.byteCount)"]
    terms.appendTypeAndConditions(to: &head.fields)
    let answer = try await connection.ask(head)
    // In one PUT, the value needs no room beside the one that it replaces.
    isDeclined = [405, 501, 507].contains(answer.status)
    guard answer.status == 201 else { throw try await connection.failure(answer, method: "POST") }
    handle = answer.fields["Location"]?.split(separator: "=").last.flatMap { UploadHandle(Array($0.utf8)[...]) }
    guard let handle else { throw CommandError(.failure, "PUT \(key): \(connection.endpoint) names no upload") }
    note?.keep(handle)
    return answer
  }

  private func sendRest(over connection: NodeConnection) async throws(CommandError) -> ValueChecksum {
    guard let handle else { preconditionFailure("the upload has begun") }
    let rest = offset..<status.byteCount
    var head = Self.patch(key, handle, rest, isLast: true)
    if let wholeChecksum, rest.isEmpty, (try? source.file.status()) == status {
      head.fields.append(Field.checksum, wholeChecksum.entityTag)
    }
    var answer = try await connection.ask(head)
    if answer.status == 100 {
      answer = try await source.send(rest, over: connection) { piece, offset in
        if wholeChecksum == nil { sum(piece, at: offset) }
        show(offset + piece.count)
      }
    }
    guard (200...299).contains(answer.status) else {
      isDeclined = answer.status == 501 || answer.status == 507 && (offset == 0 || rest.isEmpty)
      let error = try await connection.failure(answer, method: "PATCH")
      // The upload has expired, this request has stood still for too long, or the one before has stored more meanwhile.
      throw [404, 408, 409].contains(answer.status) ? CommandError(.unreachable, error.message) : error
    }
    return try Upload.verified(answer, sent: wholeChecksum ?? checksum.value, key, at: connection.endpoint)
  }

  /// Sends whole parts to all hosts at once, so that no single link limits the speed. What fails is left to `sendRest`.
  private func sendSideBySide(_ partBytes: Int) async throws(CommandError) {
    guard let handle else { return }
    let (key, source, byteCount) = (key, source, status.byteCount)
    let parts = stride(from: offset / partBytes * partBytes, to: byteCount, by: partBytes).map {
      $0..<min($0 + partBytes, byteCount)
    }
    let transfer = SideBySide(parts) { part, connection, moved throws(CommandError) in
      var head = Self.patch(key, handle, part, isLast: false)
      head.fields.append(Field.wholePart, "?1")
      let checksum = Checksum()
      var answer = try await connection.ask(head)
      guard answer.status == 100 else { throw try await connection.failure(answer, method: "PATCH") }
      answer = try await source.send(part, over: connection) { piece, _ in
        piece.withBytes { checksum.update($0) }
        moved(piece.count)
      }
      guard answer.status == 204 else { throw try await connection.failure(answer, method: "PATCH") }
      _ = try Upload.verified(answer, sent: checksum.value, key, at: connection.endpoint)
    }
    async let whole = try? source.checksum(of: 0..<byteCount)
    var doneBytes = parts[0].lowerBound
    let left = await transfer.run(on: nodes, subject: "PUT \(key)") {
      doneBytes += $0
      show(doneBytes)
    }
    // The nodes are told the checksum only if this run has seen each part stored with the right bytes.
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

  /// Takes each byte into the checksum once, however often it is sent.
  private func sum(_ piece: ArraySlice<UInt8>, at offset: Int) {
    guard (offset..<offset + piece.count).contains(summedBytes) else { return }
    piece.dropFirst(summedBytes - offset).withBytes { checksum.update($0) }
    summedBytes = offset + piece.count
  }

  private func show(_ doneBytes: Int) {
    if doneBytes > shownBytes { moved(doneBytes - shownBytes) }
    shownBytes = max(shownBytes, doneBytes)
  }

  /// An upload that cannot be removed now expires.
  private func forget() async {
    note?.remove()
    guard let handle else { return }
    (self.handle, wasComplete) = (nil, false)
    var head = Self.head("DELETE", key, handle)
    // Version 0.1.0 ignores the query. With a condition that never holds it leaves the value alone.
    head.fields.append("If-Match", "\"upload\"")
    _ = try? await connect().ask(head)
  }
}
