import KVCore
import KVFollow
import KVHTTP
import KVLinux
import KVS3

/// Copies one version from the source into this cluster, a piece at a time. The write completes only if the bytes match
/// a verifiable ETag, so that wrong bytes are never stored.
struct ObjectCopy {
  /// The method by which the copied bytes are verified.
  private enum VerificationMethod {
    /// An MD5, which the key's owners compute and check.
    case md5([UInt8])
    case parts(PartsDigest)
    /// The checksum from a source that is another kvnode cluster.
    case checksum(ValueChecksum)
    case none
  }

  /// Up to this size, the body is sent together with the head, which saves the round trip of `Expect: 100-continue`.
  private static let inlineBodyBytesMax = 256 << 10

  let key: Key
  let download: SourceDownload
  let sites: ClusterSites

  private var fingerprint: Fingerprint { download.version.fingerprint }
  private var subject: String { "PUT \(key)" }

  /// Throws if the version's headers show that it cannot be copied.
  func checkIsPossible() async throws(CommandError) {
    guard let tags = try await download.tags() else { return }
    _ = try head(tags, partSizes: [], .none, over: .nothing)
  }

  /// Implements `Sites.copy`.
  func run(over present: ExpectedKeyState) async throws(CommandError) -> ExpectedKeyState? {
    let isSmall = fingerprint.byteCount <= min(Self.inlineBodyBytesMax, sites.context.rate.sliceBytes)
    var whole: [UInt8] = []
    // Read a small body first, so that the following requests can reuse the connection.
    while isSmall, !download.isComplete { whole += try await download.next() }
    guard let tags = try await download.tags() else { return nil }
    let sizes = try await download.partSizes()
    let proof = verificationMethod(partSizes: sizes)
    let checksum = Checksum()
    var head = try head(tags, partSizes: sizes, proof, over: present)
    if isSmall {
      try verify(whole, checksum, proof)
      await sites.context.rate.wait(for: whole.count)
    } else {
      head.fields.append("Expect", "100-continue")
    }
    var (connection, answer) = try await sites.connections.sendRequest(
      sites.context.nodes.candidates(for: key), subject: subject, head, whole)
    if answer.status == 100 {
      try await send(over: connection, checksum, proof)
      answer = try await connection.receiveHead()
    }
    do throws(CommandError) {
      guard try await sites.wasApplied(answer, "PUT", byteCount: fingerprint.byteCount, over: connection) else {
        return nil
      }
    } catch {
      throw error.cause == .node(.wrongDigest) ? mismatch : error
    }
    _ = try Upload.verifiedChecksum(answer, sent: checksum.value, key, at: connection.endpoint)
    sites.report.addTransferredBytes(whole.count)
    sites.tally.update { tally in
      tally.copied.add(fingerprint)
      if case .none = proof, fingerprint.byteCount > 0 { tally.unverifiedCount += 1 }
    }
    return ExpectedKeyState(after: answer.fields, checksum.value)
  }

  private func verificationMethod(partSizes: [Int]) -> VerificationMethod {
    guard let tag = fingerprint.entityTag, sites.context.verifiesTags, !download.hasOpaqueTag else { return .none }
    // An empty value has no bytes to prove, and its ETag may be that of an encrypted form.
    if fingerprint.byteCount == 0, tag.lowercased() != Hexadecimal.digits(MD5.digest([])) { return .none }
    if let md5 = Hexadecimal.bytes(ArraySlice(tag.utf8)), md5.count == 16 { return .md5(md5) }
    if let checksum = ValueChecksum(entityTag: tag[...]) { return .checksum(checksum) }
    return partSizes.isEmpty ? .none : .parts(PartsDigest(of: key, sizes: partSizes))
  }

  private func head(_ tags: S3Tags, partSizes: [Int], _ proof: VerificationMethod, over present: ExpectedKeyState)
    throws(CommandError)
    -> HTTPRequestHead
  {
    try checkLosesNoProtection()
    guard !download.fields.contains("x-amz-missing-meta") else {
      throw .versionRefused(subject, "the source cannot send all its metadata (x-amz-missing-meta)")
    }
    var (fields, properties) = (S3Answer.storedFields(of: download.fields), S3Properties())
    (properties.tag, properties.tags) = (fingerprint.lacksTag ? nil : fingerprint.entityTag, tags.tags)
    properties.importMark = sites.importMark(of: key.bytes, fingerprint)
    if !partSizes.isEmpty { (properties.partCount, properties.partSizes) = (partSizes.count, partSizes) }
    var digests: [StatedDigest] = []
    if case .md5(let md5) = proof {
      digests = [StatedDigest(field: "Content-Digest", algorithm: .md5, bytes: md5)]
      if Hexadecimal.digits(md5) == properties.tag { properties.tag = nil }
    }
    // A value without an ETag gets its MD5, as if a client had stored it.
    let wanted = fingerprint.lacksTag ? [.md5] : digests.map(\.algorithm)
    let bytesMax =
      sites.context.writesVersions(of: key.bytes) ? VersionRecord.fieldsBytesMax : ValueFields.attributeBytesMax
    guard let others = try? ValueFields(fields).byteCount(with: wanted),
      let text = try? properties.encoded(bytesMax: bytesMax - others - "\r\n\(ValueFields.s3Name): \r\n".utf8.count)
    else {
      throw .versionRefused(subject, "its metadata and tags do not fit into \(bytesMax) bytes of headers")
    }
    fields.append(ValueFields.s3Name, text)
    StatedDigest.append(digests, to: &fields)
    StatedDigest.append(wanted: wanted, to: &fields)
    fields.append(contentsOf: sites.fields(of: download.version, lock: try download.lock(), over: present))
    fields.append("Content-Length", "\(fingerprint.byteCount)")
    return HTTPRequestHead(method: "PUT", target: HTTPTarget(key: key.bytes), fields: fields)
  }

  /// Throws if the source keeps the object from the public, but a rule here would serve the copy to everybody.
  private func checkLosesNoProtection() throws(CommandError) {
    guard download.isClosedByEncryption,
      let prefix = sites.context.rules?.publicPrefixes.first(where: { key.bytes.starts(with: $0) })
    else { return }
    let remedy = "to copy it, run kvctl rule remove \(ShellWord(PrintableText.escape(prefix))) --public"
    throw .versionRefused(subject, "SSE-KMS closes it at the source, but it would be public here; \(remedy)")
  }

  /// Sends the body. Returns early if the node has responded, because its response explains more than a reset.
  private func send(over connection: NodeConnection, _ checksum: borrowing Checksum, _ proof: VerificationMethod)
    async throws(CommandError)
  {
    while !download.isComplete {
      let piece = try await download.next()
      try verify(piece, checksum, proof)
      var rest = piece[...]
      while !rest.isEmpty {
        let slice = rest.prefix(sites.context.rate.sliceBytes)
        await sites.context.rate.wait(for: slice.count)
        do throws(CommandError) { try await connection.send(slice) } catch {
          if connection.hasPendingInput { return }
          throw error
        }
        sites.report.addTransferredBytes(slice.count)
        rest = rest.dropFirst(slice.count)
      }
    }
  }

  /// Adds bytes to the checksum and the proof. Throws if these are the last bytes and they do not match the ETag.
  private func verify(_ bytes: [UInt8], _ checksum: borrowing Checksum, _ proof: VerificationMethod)
    throws(CommandError)
  {
    bytes.withBytes { checksum.update($0) }
    switch proof {
    case .parts(let digest):
      digest.update(bytes)
      if download.isComplete, digest.entityTag != fingerprint.entityTag?.lowercased() { throw mismatch }
    case .checksum(let wanted): if download.isComplete, checksum.value != wanted { throw mismatch }
    case .md5, .none: break
    }
  }

  private var mismatch: CommandError {
    let remedy = "check it at the source; if that store's ETags are no MD5s, add --no-etag-check"
    return CommandError(
      .checksumMismatch, "\(download.version.subject): its bytes do not fit its ETag, and were not stored; \(remedy)")
  }
}
