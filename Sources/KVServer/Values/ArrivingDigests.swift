import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

/// The digests of a value that is being received. Each is computed once in the cluster, by the node that coordinates
/// the upload.
///
/// The owners trust these digests. They compute the checksum themselves and accept the value only if it matches
/// the coordinator's, which shows that they hold the bytes that the digests describe.
struct ArrivingDigests: ~Copyable {
  private let request: ValueRequest
  /// The digests of a small value, computed on the receiving thread.
  private var inline: BodyDigests?
  /// The digests of a large value, computed on the digest threads.
  private var backgroundDigests: FileDigests?

  /// `source` is where the bytes can be read again; nil if they cannot.
  init(_ request: ValueRequest, of source: DigestSource?, on threads: DigestThreads) {
    self.request = request
    let algorithms = request.digestAlgorithms
    if algorithms.isEmpty || request.staging?.hasDigestTrailer == true { return }
    if let source, request.valueBytes ?? .max > SmallContent.bytesMax {
      backgroundDigests = FileDigests(algorithms, of: source, on: threads)
    } else {
      inline = BodyDigests(request)
    }
  }

  /// Adds the next bytes of the value to the inline digests.
  func update(_ bytes: RawSpan) { inline?.update(bytes) }

  /// The number of bytes that the source may release.
  var hashedByteCount: Int { backgroundDigests?.hashedByteCount ?? .max }

  /// Reports how many bytes the source has received, and waits if the digest threads are far behind.
  nonisolated(nonsending) func advance(to byteCount: Int, leadBytes: Int = .max) async {
    await backgroundDigests?.advance(to: byteCount, leadBytes: leadBytes)
  }

  /// Checks the size and digests of a received value, and returns the fields to store with it. A paused body (see
  /// `FirstFile`) cannot be checked yet, and yields only the digests of the bytes so far.
  nonisolated(nonsending) func fields(
    after byteCount: Int, of body: BodyReader, _ size: ValueSizeCheck
  ) async -> Result<ValueFields, ExchangeError> {
    let computed: [StatedDigest]?
    do throws(SystemError) { computed = try await backgroundDigests?.finish(at: byteCount) } catch {
      return .failure(.refused(StoreError.failed(error).failure(.put, request.key)))
    }
    if body.isPaused {
      return .success(
        ValueFields().with(computed?.filter { request.options.wantedDigests.contains($0.algorithm) } ?? []))
    }
    do throws(Failure) {
      try size.checkComplete(byteCount)
      if let kept = try inline?.finish(request) { return .success(request.options.fields.with(kept)) }
      return .success(request.options.fields.with(try BodyDigests.check(computed ?? trailer(of: body), request)))
    } catch {
      return .failure(.refused(error))
    }
  }

  /// Returns the digests in the body's trailer. Malformed digests count as missing, and so fail the check.
  private func trailer(of body: BodyReader) -> [StatedDigest] {
    guard request.staging?.hasDigestTrailer == true else { return [] }
    return (try? StatedDigest.parse(HTTPFields.parse(section: body.trailerLines))) ?? []
  }
}
