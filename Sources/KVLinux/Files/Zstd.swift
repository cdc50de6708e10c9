import CZstd

/// A Zstandard compressor that produces one independent frame at a time (RFC 8878; libzstd). Only one task may use it.
package final class ZstdEncoder {
  private static let level: CInt = 3

  private let context: OpaquePointer
  private var output: [UInt8] = []

  /// Creates an encoder whose frames carry a checksum, so that a reader of a byte range also detects damage.
  package init() {
    guard let context = ZSTD_createCCtx() else { preconditionFailure("out of memory") }
    self.context = context
    ZSTD_CCtx_setParameter(context, ZSTD_c_compressionLevel, Self.level)
    ZSTD_CCtx_setParameter(context, ZSTD_c_checksumFlag, 1)
  }

  deinit { ZSTD_freeCCtx(context) }

  /// Compresses the bytes into one frame.
  package func frame(of bytes: RawSpan) -> ArraySlice<UInt8> {
    let capacity = ZSTD_compressBound(bytes.byteCount)
    if output.count < capacity { output = [UInt8](repeating: 0, count: capacity) }
    let count = bytes.withUnsafeBytes { ZSTD_compress2(context, &output, capacity, $0.baseAddress, $0.count) }
    precondition(ZSTD_isError(count) == 0, "with room for any frame, only memory can run out")
    return output[..<count]
  }
}

/// A Zstandard decompressor that holds the content of one frame at a time. Only one task may use it.
package final class ZstdDecoder {
  private let context: OpaquePointer
  /// The content of the most recently decoded frame.
  package private(set) var content: [UInt8] = []

  package init() {
    guard let context = ZSTD_createDCtx() else { preconditionFailure("out of memory") }
    self.context = context
  }

  deinit { ZSTD_freeDCtx(context) }

  /// Decompresses the frame at `offsets` of the file into `content`. Returns false if the frame is damaged or does not
  /// hold exactly `contentBytes` bytes.
  package func decode(_ file: borrowing File, _ offsets: Range<Int>, contentBytes: Int) throws(SystemError) -> Bool {
    // The input buffer is not reused, because a slow client would then hold it for as long as it holds `content`.
    let input = UnsafeMutableRawBufferPointer.allocate(byteCount: offsets.count, alignment: 16)
    defer { input.deallocate() }
    var bytes = input.mutableBytes
    guard try file.read(into: &bytes, at: offsets.lowerBound) == offsets.count else { return false }
    if content.count != contentBytes { content = [UInt8](repeating: 0, count: contentBytes) }
    return ZSTD_decompressDCtx(context, &content, contentBytes, input.baseAddress, input.count) == contentBytes
  }
}
