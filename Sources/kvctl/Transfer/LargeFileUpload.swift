import KVCore
import KVLinux

/// Uploads a large file as a single PUT, which the disks write only once. Changes to a `ResumableUpload` if the PUT is
/// too slow or breaks.
final class LargeFileUpload {
  /// The minimum file size. Sending a smaller file again is faster than resuming it.
  static let bytesMin = (64 << 20) + 1

  private let source: SharedFile
  private let status: File.Status
  private let key: Key
  private let writeOptions: Upload.WriteOptions
  private let nodes: Nodes
  private let lastRate: LastUploadRate
  private let onBytesSent: (Int) -> Void
  private let resumeFile: UploadResumeFile?
  /// Shared by all attempts, including those of an interrupted earlier run, so that the value is stored only once.
  private let idempotencyKey: IdempotencyKey
  /// Whether a PUT of this or an earlier run has ended without a result, and so may have stored the value.
  private var hasBrokenPut: Bool
  /// The measurement of the current attempt, and the time at which that attempt began to send.
  private var forecast: UploadForecast
  private var startedAt: Instant?

  /// `onBytesSent` receives a negative count when an attempt's bytes are discarded.
  init(
    _ source: SharedFile, _ status: File.Status, to key: Key, _ writeOptions: Upload.WriteOptions, _ nodes: Nodes,
    lastRate: LastUploadRate, onBytesSent: @escaping (Int) -> Void
  ) {
    (self.source, self.status, self.key, self.writeOptions) = (source, status, key, writeOptions)
    (self.nodes, self.lastRate, self.onBytesSent) = (nodes, lastRate, onBytesSent)
    resumeFile = UploadResumeFile(key, writeOptions, status)
    let earlierKey = resumeFile?.idempotencyKey
    idempotencyKey = earlierKey ?? writeOptions.idempotencyKey ?? .random()
    hasBrokenPut = earlierKey != nil
    forecast = UploadForecast(byteCount: status.byteCount)
  }

  /// Stores the file, and returns its verified checksum.
  func run() async throws(CommandError) -> ValueChecksum {
    defer { lastRate.update(from: forecast) }
    if prefersPut {
      if mustAskForParts, let stored = try await resumableUpload().runIfStoredInParts() { return stored }
      if let stored = try await tryPut() { return stored }
    }
    if let stored = try await resumableUpload().run(isRetry: hasBrokenPut) { return stored }
    // The cluster has declined the resumable upload, so the PUT may take as long as it needs.
    return try await put(over: try await connect(), mayAbandon: false)
  }

  /// Whether to begin with a single PUT. A value above `SplitAbove=` keeps its parts, so a PUT would save nothing.
  private var prefersPut: Bool {
    !hasBrokenPut && resumeFile?.handle == nil && !lastRate.isTooSlow(for: status.byteCount)
      && status.byteCount <= nodes.configuration.cluster.splitAboveBytes
  }

  /// Whether parts could be sent to several hosts in parallel, but only a node knows the cluster's `SplitAbove=`.
  private var mustAskForParts: Bool {
    nodes.all.count > 1 && !nodes.configuration.peers.contains { $0.name == nodes.configuration.nodeName }
  }

  /// Sends the file as a single PUT. Returns nil if the PUT was too slow, or broke after the node had accepted it.
  private func tryPut() async throws(CommandError) -> ValueChecksum? {
    var keepsResumeFile = false
    defer { if !keepsResumeFile { resumeFile?.remove() } }
    let connection = try await connect()
    do throws(CommandError) {
      return try await put(over: connection, mayAbandon: true)
    } catch {
      if error.cause == .uploadTooSlow {
        await connection.abandonRequest()
      } else {
        guard startedAt != nil, error.status == .unreachable || error.isRequestTimeout else { throw error }
        hasBrokenPut = true
      }
      keepsResumeFile = true
      return nil
    }
  }

  private func put(over connection: NodeConnection, mayAbandon: Bool) async throws(CommandError) -> ValueChecksum {
    beginAttempt()
    var writeOptions = writeOptions
    writeOptions.idempotencyKey = idempotencyKey
    let upload = Upload(key: key, writeOptions: writeOptions, connection: connection, progress: .none)
    return try await upload.run(byteCount: status.byteCount) { bytes, bytesMax throws(CommandError) in
      if mayAbandon, forecast.shouldAbandonPut {
        throw CommandError(.failure, "PUT \(key): too slow for one request", cause: .uploadTooSlow)
      }
      let offset = forecast.sentBytes
      if offset == 0 { resumeFile?.save(idempotencyKey) }
      let count = try CommandError.wrappingFileError(source.name) { () throws(SystemError) in
        try source.file.read(into: &bytes, at: offset, bytesMax: bytesMax)
      }
      addSentBytes(count)
      return count
    }
  }

  private func resumableUpload() -> ResumableUpload {
    beginAttempt()
    var writeOptions = writeOptions
    // With an idempotency key, a node may be unable to check the conditions until all bytes have arrived.
    writeOptions.idempotencyKey = hasBrokenPut ? idempotencyKey : nil
    return ResumableUpload(source, status, to: key, writeOptions, nodes, resumeFile, onBytesSent: addSentBytes)
  }

  private func connect() async throws(CommandError) -> NodeConnection {
    try await NodeConnection.open(nodes.candidates(for: key), nodes.configuration.limits, subject: "PUT \(key)")
  }

  /// Keeps the rate of the previous attempt, and withdraws its bytes from the progress.
  private func beginAttempt() {
    lastRate.update(from: forecast)
    onBytesSent(-forecast.sentBytes)
    (forecast, startedAt) = (UploadForecast(byteCount: status.byteCount), nil)
  }

  private func addSentBytes(_ count: Int) {
    let now = Instant.now
    forecast.add(count, atSeconds: now.seconds(since: startedAt ?? now))
    startedAt = startedAt ?? now
    onBytesSent(count)
  }
}
