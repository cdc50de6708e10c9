import CCrypto
import CISAL
import CLinux
import CXXHash
import KVCore
import KVHTTP

/// Computes a value's digests incrementally as its bytes arrive: the digests that the client stated, and those to be
/// stored with the value. Each algorithm is computed only once.
package struct BodyDigests: ~Copyable {
  private let digests: [BodyDigest]

  /// Starts a digest for each algorithm that the request needs.
  package init(_ request: ValueRequest) { digests = request.digestAlgorithms.map { BodyDigest($0) } }

  /// Adds bytes to every digest.
  package func update(_ bytes: RawSpan) {
    for digest in digests { digest.update(bytes) }
  }

  /// Verifies the digests that the client stated, and returns the digests to store with the value. Call it once, after
  /// the last `update`.
  package func finish(_ request: ValueRequest) throws(Failure) -> [StatedDigest] {
    try Self.check(digests.map(\.result), request)
  }

  /// Verifies the stated digests against digests computed elsewhere, and returns the digests to store with the value.
  package static func check(_ computed: [StatedDigest], _ request: ValueRequest) throws(Failure) -> [StatedDigest] {
    for digest in request.options.digests {
      let actual = computed.first { $0.algorithm == digest.algorithm }?.bytes ?? []
      guard actual != digest.bytes else { continue }
      let (came, said) = (Base64.encode(actual), Base64.encode(digest.bytes))
      throw Failure(
        .badRequest,
        "\(request.subject): \(digest.field): the \(digest.algorithm.rawValue) of what came is \(came), not \(said)",
        wrongDigest: digest.algorithm)
    }
    return try request.options.wantedDigests.map { algorithm throws(Failure) in
      guard let digest = computed.first(where: { $0.algorithm == algorithm }) else {
        throw Failure(.badRequest, "\(request.subject): its \(algorithm.rawValue) was announced, and did not come")
      }
      return digest
    }
  }
}

extension ValueRequest {
  /// The algorithms of all digests to verify or to store, without duplicates.
  package var digestAlgorithms: [StatedDigest.Algorithm] {
    let options = options
    return (options.digests.map(\.algorithm) + options.wantedDigests).reduce(into: []) {
      if !$0.contains($1) { $0.append($1) }
    }
  }
}

extension BodyDigests {
  /// Returns the digest of bytes that are already in memory.
  package static func digest(_ algorithm: StatedDigest.Algorithm, of bytes: [UInt8]) -> [UInt8] {
    let digest = BodyDigest(algorithm)
    bytes.withBytes { digest.update($0) }
    return digest.finish()
  }
}

/// The running state of one digest algorithm. It gives libcrypto, ISA-L, libxxhash and the project's own
/// implementations a common interface.
final class BodyDigest {
  /// The implementation of the algorithm, with its state.
  private enum Method {
    case digest(OpaquePointer)
    case md5(OpaquePointer)
    case crc32(UInt32)
    case crc32c(UInt32)
    case sum(CRC64)
    case xxh64(OpaquePointer)
    case xxh3(OpaquePointer)
  }

  let algorithm: StatedDigest.Algorithm
  private var method: Method

  init(_ algorithm: StatedDigest.Algorithm) {
    self.algorithm = algorithm
    method =
      switch algorithm {
      case .sha256: Self.digest(EVP_sha256())
      case .sha512: Self.digest(EVP_sha512())
      case .md5: Self.md5()
      case .sha: Self.digest(EVP_sha1())
      case .crc32: .crc32(0)
      case .crc32c: .crc32c(0)
      case .crc64nvme: .sum(.crc64nvme)
      case .xxhash64: Self.xxh64()
      case .xxhash3, .xxhash128: Self.xxh3()
      }
  }

  private static func xxh64() -> Method {
    guard let state = XXH64_createState() else { preconditionFailure("out of memory") }
    XXH64_reset(state, 0)
    return .xxh64(state)
  }

  /// The 64-bit and 128-bit variants of XXH3 use the same state and differ only in the final step.
  private static func xxh3() -> Method {
    guard let state = XXH3_createState() else { preconditionFailure("out of memory") }
    XXH3_128bits_reset(state)
    return .xxh3(state)
  }

  private static func digest(_ type: OpaquePointer?) -> Method {
    guard let context = EVP_MD_CTX_new(), EVP_DigestInit_ex(context, type, nil) == 1 else {
      preconditionFailure("libcrypto lacks a digest, or memory")
    }
    return .digest(context)
  }

  private static func md5() -> Method {
    guard let context = clinux_md5_create() else { preconditionFailure("out of memory") }
    return .md5(context)
  }

  /// Updates several MD5 digests in parallel, or a single digest of any algorithm. Digest `i` receives the `i`-th run
  /// of `byteCount` bytes. With more than one digest, the buffer must be large enough for `lanesMax` runs.
  static func update(_ digests: [BodyDigest], _ bytes: RawSpan, each byteCount: Int, level: CInt = clinux_md5_level()) {
    if digests.count == 1 { return digests[0].update(bytes.extracting(first: byteCount)) }
    precondition(digests.count <= lanesMax && bytes.byteCount >= lanesMax * byteCount, "the lanes lie in the buffer")
    let contexts = digests.map { digest -> OpaquePointer? in
      guard case .md5(let context) = digest.method else { preconditionFailure("only MD5 has lanes") }
      return context
    }
    bytes.withUnsafeBytes { clinux_md5_update_each(contexts, CInt(contexts.count), $0.baseAddress, byteCount, level) }
    withExtendedLifetime(digests) {}
  }

  static let lanesMax = Int(CLINUX_MD5_LANES)

  deinit {
    switch method {
    case .digest(let context): EVP_MD_CTX_free(context)
    case .md5(let context): clinux_md5_free(context)
    case .xxh64(let state): XXH64_freeState(state)
    case .xxh3(let state): XXH3_freeState(state)
    case .crc32, .crc32c, .sum: break
    }
  }

  /// Adds bytes to the digest.
  func update(_ bytes: RawSpan) {
    switch method {
    case .digest(let context):
      bytes.withUnsafeBytes { _ = EVP_DigestUpdate(context, $0.baseAddress, $0.count) }
    case .md5(let context): bytes.withUnsafeBytes { clinux_md5_update(context, $0.baseAddress, $0.count) }
    case .crc32(let sum):
      method = .crc32(bytes.withUnsafeBytes { crc32_gzip_refl(sum, $0.baseAddress, UInt64($0.count)) })
    case .crc32c(let sum):
      // `crc32_iscsi` leaves the initial and final inversion to its caller. It does not modify the bytes.
      method = .crc32c(
        ~bytes.withUnsafeBytes { crc32_iscsi(UnsafeMutableRawPointer(mutating: $0.baseAddress), CInt($0.count), ~sum) })
    case .sum(var sum):
      sum.update(bytes)
      method = .sum(sum)
    case .xxh64(let state): bytes.withUnsafeBytes { _ = XXH64_update(state, $0.baseAddress, $0.count) }
    case .xxh3(let state): bytes.withUnsafeBytes { cxxhash_update(state, $0.baseAddress, $0.count) }
    }
  }

  /// Returns the final digest. `update` must not be called afterwards.
  func finish() -> [UInt8] {
    switch method {
    case .digest(let context):
      var bytes = [UInt8](repeating: 0, count: algorithm.byteCount)
      _ = EVP_DigestFinal_ex(context, &bytes, nil)
      return bytes
    case .md5(let context):
      var bytes = [UInt8](repeating: 0, count: algorithm.byteCount)
      clinux_md5_finish(context, &bytes)
      return bytes
    case .crc32(let sum), .crc32c(let sum): return Self.bigEndian(UInt64(sum)).suffix(4)
    case .sum(let sum): return sum.bytes
    case .xxh64(let state): return Self.bigEndian(XXH64_digest(state))
    case .xxh3(let state):
      if algorithm == .xxhash3 { return Self.bigEndian(XXH3_64bits_digest(state)) }
      let digest = XXH3_128bits_digest(state)
      return Self.bigEndian(digest.high64) + Self.bigEndian(digest.low64)
    }
  }

  /// Finishes the digest and returns it in the form that is stored with the value.
  var result: StatedDigest { StatedDigest(field: ValueFields.digestName, algorithm: algorithm, bytes: finish()) }

  private static func bigEndian(_ word: UInt64) -> [UInt8] { BigEndian.bytes(Int64(bitPattern: word)) }
}

/// A reflected 64-bit CRC that processes eight bytes per step (slicing-by-8). It exists because ISA-L 2.30 lacks the
/// NVMe polynomial.
package struct CRC64 {
  /// CRC-64/NVME (NVM Express NVM Command Set Specification, section 5.2.1.3.4).
  package static let crc64nvme = CRC64(polynomial: 0x9A6C_9329_AC4B_C9B5)

  /// Entry `256 * n + byte` is the contribution of `byte` to the CRC when `n` more bytes follow it.
  private let table: [UInt64]
  private var state: UInt64

  /// Builds the lookup table for a reflected polynomial.
  private init(polynomial: UInt64) {
    var table: [UInt64] = []
    for byte in UInt64(0)..<256 {
      var sum = byte
      for _ in 0..<8 { sum = sum & 1 == 1 ? (sum >> 1) ^ polynomial : sum >> 1 }
      table.append(sum)
    }
    for index in 256..<(8 * 256) {
      let before = table[index - 256]
      table.append((before >> 8) ^ table[Int(before & 0xFF)])
    }
    (self.table, state) = (table, .max)
  }

  /// Adds bytes to the CRC.
  package mutating func update(_ bytes: RawSpan) {
    var sum = state
    table.withUnsafeBufferPointer { table in
      bytes.withUnsafeBytes { buffer in
        var offset = 0
        while offset + 8 <= buffer.count {
          let word = buffer.loadUnaligned(fromByteOffset: offset, as: UInt64.self).littleEndian ^ sum
          sum = 0
          for index in 0..<8 {
            let byte = Int((word >> UInt64(8 * index)) & 0xFF)
            sum ^= table[256 * (7 - index) + byte]
          }
          offset += 8
        }
        for byte in buffer[offset...] { sum = (sum >> 8) ^ table[Int((sum ^ UInt64(byte)) & 0xFF)] }
      }
    }
    state = sum
  }

  /// The CRC of all bytes added so far, most significant byte first.
  package var bytes: [UInt8] {
    stride(from: 56, through: 0, by: -8).map { UInt8(truncatingIfNeeded: ~state >> UInt64($0)) }
  }
}
