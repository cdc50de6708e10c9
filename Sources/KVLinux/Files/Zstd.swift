import CZstd

/// A compressor that makes one independent frame at a time (RFC 8878; libzstd). It belongs to one task.
package final class ZstdEncoder {
  private static let level: CInt = 3

  private let context: OpaquePointer
  private var output: [UInt8] = []

  /// Its frames carry a checksum, so that a reader of a range notices damage too.
  package init() {
    guard let context = ZSTD_createCCtx() else { preconditionFailure("out of memory") }
    self.context = context
    ZSTD_CCtx_setParameter(context, ZSTD_c_compressionLevel, Self.level)
    ZSTD_CCtx_setParameter(context, ZSTD_c_checksumFlag, 1)
  }

  deinit { ZSTD_freeCCtx(context) }

  /// The frame that holds the bytes.
  package func frame(of bytes: RawSpan) -> ArraySlice<UInt8> {
    let capacity = ZSTD_compressBound(bytes.byteCount)
    if output.count < capacity { output = [UInt8](repeating: 0, count: capacity) }
    let count = bytes.withUnsafeBytes { ZSTD_compress2(context, &output, capacity, $0.baseAddress, $0.count) }
    precondition(ZSTD_isError(count) == 0, "with room for any frame, only memory can run out")
    return output[..<count]
  }
}

/// A decompressor that holds the content of one frame at a time. It belongs to one task.
package final class ZstdDecoder {
  private let context: OpaquePointer
  /// The content of the last frame.
  package private(set) var content: [UInt8] = []

  /// It holds nothing yet.
  package init() {
    guard let context = ZSTD_createDCtx() else { preconditionFailure("out of memory") }
    self.context = context
  }

  deinit { ZSTD_freeDCtx(context) }

  /// Reads the frame at those offsets of a file. False if it is damaged, or does not hold exactly so many bytes.
  package func decode(_ file: borrowing File, _ offsets: Range<Int>, contentBytes: Int) throws(SystemError) -> Bool {
    // Not kept: a slow client would hold it for as long as the content.
    let input = UnsafeMutableRawBufferPointer.allocate(byteCount: offsets.count, alignment: 16)
    defer { input.deallocate() }
    var bytes = input.mutableBytes
    guard try file.read(into: &bytes, at: offsets.lowerBound) == offsets.count else { return false }
    if content.count != contentBytes { content = [UInt8](repeating: 0, count: contentBytes) }
    return ZSTD_decompressDCtx(context, &content, contentBytes, input.baseAddress, input.count) == contentBytes
  }
}
