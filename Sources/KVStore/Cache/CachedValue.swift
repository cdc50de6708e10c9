import KVCluster
import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// One version of a value that is in the cache or is being fetched into it. One task writes the file, and any number of
/// readers can read the bytes as they arrive.
package final class CachedValue: Sendable {
  /// The stage that the filling of a cached value has reached.
  package enum Phase: Sendable {
    /// The bytes are being fetched or verified.
    case filling
    case complete
    /// No further bytes will arrive. The bytes received so far are not known to be wrong.
    case abandoned
    /// The bytes did not match the value's checksum.
    case damaged
  }

  /// How much of a cached value is available to readers.
  package struct Progress: Sendable {
    package var phase = Phase.filling
    /// The metadata for responses to readers; nil until bytes start to arrive.
    package var head: ValueHead?
    /// How many bytes may be read. The last byte is withheld until all bytes are verified, so that no client receives a
    /// corrupt value in full.
    package var readableBytes = 0
  }

  package let key: Key
  package let registerValue: RegisterValue
  /// The name of the value's file in `cache/`.
  let name: String
  /// The file while it is being written. Setting this to nil prevents any further write.
  let output = Mutex<File?>(nil)
  private let state = Mutex<(progress: Progress, readers: [Interrupter])>((Progress(), []))

  init(_ key: Key, _ registerValue: RegisterValue, name: String? = nil) {
    (self.key, self.registerValue) = (key, registerValue)
    self.name = name ?? "\(registerValue.valueBytes)-\(Hexadecimal.digits([UInt8].random(count: 8)))"
  }

  package var progress: Progress { state.withLock { $0.progress } }

  /// Waits until `isEnough` holds, the filling ends or the timeout expires, and returns the progress at that time.
  package nonisolated(nonsending) func wait(for timeout: Duration, until isEnough: (Progress) -> Bool) async -> Progress
  {
    let deadline = Instant.after(timeout)
    while true {
      let reader = Interrupter()
      let reached = state.withLock { state -> Progress? in
        if state.progress.phase != .filling || isEnough(state.progress) { return state.progress }
        state.readers.append(reader)
        return nil
      }
      if let reached { return reached }
      guard await IOExecutor.current.wait(until: deadline, by: reader) == .interrupted else {
        state.withLock { $0.readers.removeAll { $0 === reader } }
        return progress
      }
    }
  }

  /// Publishes the value's head, so that waiting readers can start their responses.
  package func begin(_ fields: ValueFields) { update { $0.head = ValueHead(registerValue, fields) } }

  /// Writes the next bytes and makes them available to readers. Must be called on the disk threads.
  package func write(_ bytes: RawSpan, at offset: Int) throws(SystemError) {
    try output.withLock { file throws(SystemError) in
      guard try file?.write(bytes, at: offset) != nil else { throw .full(call: "write") }
    }
    let end = min(offset + bytes.byteCount, registerValue.valueBytes - 1)
    update { $0.readableBytes = end }
  }

  /// Ends the filling with the given phase. Does nothing if the filling has already ended.
  func end(as phase: Phase) {
    update { progress in
      guard progress.phase == .filling else { return }
      progress.phase = phase
      if phase == .complete { progress.readableBytes = registerValue.valueBytes }
    }
  }

  private func update(_ change: (inout Progress) -> Void) {
    let readers = state.withLock { state in
      change(&state.progress)
      return exchange(&state.readers, with: [])
    }
    for reader in readers { reader.interrupt() }
  }
}

/// The metadata that follows the value's bytes in a complete cache file. docs/internals/formats.md specifies the
/// format.
struct CacheTrailer {
  private static let bytesMax = 8 << 10

  let key: Key
  let registerValue: RegisterValue
  let fields: ValueFields

  var encoded: [UInt8] {
    var writer = ByteWriter()
    writer.write(key.bytes)
    writer.write(ValueAttribute(AcceptedValue(ballot: .none, registerValue: registerValue, hasBytes: true)).encoded)
    writer.write(fields.encoded)
    let checksum = Checksum()
    writer.bytes.withBytes { checksum.update($0) }
    return writer.bytes + checksum.value.bytes
  }

  /// Reads the trailer of a cache file, whose name starts with the trailer's offset. Returns nil if the trailer is
  /// missing or damaged.
  static func read(_ name: String, in directory: borrowing Directory) -> CacheTrailer? {
    guard let offset = Int(decimalDigits: name.prefix { $0 != "-" }), offset < .max - bytesMax,
      let bytes = try? directory.openFile(name)?.bytes(offset..<offset + bytesMax)
    else { return nil }
    var reader = ByteReader(bytes)
    guard let key = try? Key(reader.bytes(max: Key.bytesMax)),
      let attribute = try? ValueAttribute(decoding: reader.bytes(max: ValueAttribute.byteCountMax)),
      let fields = try? reader.bytes(max: ValueFields.attributeBytesMax)
    else { return nil }
    let trailer = CacheTrailer(key: key, registerValue: RegisterValue(attribute), fields: ValueFields(decoding: fields))
    return attribute.valueBytes == offset && trailer.encoded == bytes ? trailer : nil
  }
}
