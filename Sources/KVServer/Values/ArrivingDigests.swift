import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

/// The digests of a value that is being received. Each is computed once in the cluster, by the owner that has the client's bytes.
///
/// The other owners take its word. They compute the checksum themselves, and accept the value only if it is the coordinator's: so
/// they have the bytes that the digests are of.
struct ArrivingDigests: ~Copyable {
  private let request: ValueRequest
  /// For a small value, on the thread that receives it.
  private var inline: BodyDigests?
  /// For a large one, on other threads.
  private var beside: FileDigests?

  /// `file` is where the bytes are written; nil if they stay in memory.
  init(_ request: ValueRequest, of file: SharedFile?, on threads: DigestThreads) {
    self.request = request
    let algorithms = request.digestAlgorithms
    if algorithms.isEmpty || request.staging?.hasDigestTrailer == true { return }
    if let file, request.valueBytes ?? .max > SmallContent.bytesMax {
      beside = FileDigests(algorithms, of: file, on: threads)
    } else {
      inline = BodyDigests(request)
    }
  }

  /// Takes further bytes in.
  func update(_ bytes: RawSpan) { inline?.update(bytes) }

  /// Says how many have been written, and waits if the digests are far behind.
  nonisolated(nonsending) func advance(to byteCount: Int) async { await beside?.advance(to: byteCount) }

  /// Checks a value that has been received, and returns what is to be kept beside it. Of a first file nothing can be said yet.
  nonisolated(nonsending) func fields(
    after byteCount: Int, of body: BodyReader, _ size: ValueSize
  ) async -> Result<ValueFields, ExchangeError> {
    if body.isPaused { return .success(ValueFields()) }
    let computed: [StatedDigest]?
    do throws(SystemError) { computed = try await beside?.finish(at: byteCount) } catch {
      return .failure(.refused(StoreError.failed(error).failure(.put, request.key)))
    }
    do throws(Failure) {
      try size.checkComplete(byteCount)
      if let kept = try inline?.finish(request) { return .success(request.options.fields.with(kept)) }
      return .success(request.options.fields.with(try BodyDigests.check(computed ?? trailer(of: body), request)))
    } catch {
      return .failure(.refused(error))
    }
  }

  /// What cannot be read counts as missing, and fails the check.
  private func trailer(of body: BodyReader) -> [StatedDigest] {
    guard request.staging?.hasDigestTrailer == true else { return [] }
    return (try? StatedDigest.parse(HTTPFields.parse(section: body.trailerLines))) ?? []
  }
}
