import KVCluster
import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// One version of a value in the cache, or on its way there. One task fills it, and any number of readers follow.
package final class CachedValue: Sendable {
  package enum Phase: Sendable {
    /// Its bytes are being fetched, or verified.
    case filling
    case complete
    /// No further byte will come. Those that came are not known to be wrong.
    case abandoned
    /// The bytes had another checksum.
    case damaged
  }

  /// How far it is.
  package struct Progress: Sendable {
    package var phase = Phase.filling
    /// What readers are told; nil until bytes are coming.
    package var head: ValueHead?
    /// How many bytes may be read. The last one is held back until all are verified, so that no wrong value arrives whole.
    package var readableBytes = 0
  }

  package let key: Key
  package let descriptor: ValueVersion
  /// Its file's name in `cache/`.
  let name: String
  /// The file while it is written. Once it is taken out of here, no byte is written any more.
  let output = Mutex<File?>(nil)
  private let state = Mutex<(progress: Progress, readers: [Interrupter])>((Progress(), []))

  init(_ key: Key, _ descriptor: ValueVersion, name: String? = nil) {
    (self.key, self.descriptor) = (key, descriptor)
    self.name = name ?? "\(descriptor.valueBytes)-\(Hexadecimal.digits([UInt8].random(count: 8)))"
  }

  package var progress: Progress { state.withLock { $0.progress } }

  /// Waits until the condition holds, the filling ends or the time is over, and says how far it is then.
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

  /// Lets readers begin.
  package func begin(_ fields: ValueFields) { update { $0.head = ValueHead(descriptor, fields) } }

  /// Writes the next bytes, and lets readers have them. On the disk threads.
  package func write(_ bytes: RawSpan, at offset: Int) throws(SystemError) {
    try output.withLock { file throws(SystemError) in
      guard try file?.write(bytes, at: offset) != nil else { throw .full(call: "write") }
    }
    let end = min(offset + bytes.byteCount, descriptor.valueBytes - 1)
    update { $0.readableBytes = end }
  }

  /// Ends the filling, unless it has ended.
  func end(as phase: Phase) {
    update { progress in
      guard progress.phase == .filling else { return }
      progress.phase = phase
      if phase == .complete { progress.readableBytes = descriptor.valueBytes }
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

/// What stands behind the bytes in a complete file of the cache. docs/internals/formats.md specifies it.
struct CacheTrailer {
  private static let bytesMax = 8 << 10

  let key: Key
  let descriptor: ValueVersion
  let fields: ValueFields

  var encoded: [UInt8] {
    var writer = ByteWriter()
    writer.write(key.bytes)
    writer.write(ValueAttribute(AcceptedVersion(ballot: .none, descriptor: descriptor, hasBytes: true)).encoded)
    writer.write(fields.encoded)
    let checksum = Checksum()
    writer.bytes.withBytes { checksum.update($0) }
    return writer.bytes + checksum.value.bytes
  }

  /// The trailer of a file, whose name begins with its offset; nil if there is none, or it is damaged.
  static func read(_ name: String, in directory: borrowing Directory) -> CacheTrailer? {
    guard let offset = Int(decimalDigits: name.prefix { $0 != "-" }), offset < .max - bytesMax,
      let bytes = try? directory.openFile(name)?.bytes(offset..<offset + bytesMax)
    else { return nil }
    var reader = ByteReader(bytes)
    guard let key = try? Key(reader.bytes(max: Key.bytesMax)),
      let attribute = try? ValueAttribute(decoding: reader.bytes(max: ValueAttribute.byteCountMax)),
      let fields = try? reader.bytes(max: ValueFields.attributeBytesMax)
    else { return nil }
    let trailer = CacheTrailer(key: key, descriptor: ValueVersion(attribute), fields: ValueFields(decoding: fields))
    return attribute.valueBytes == offset && trailer.encoded == bytes ? trailer : nil
  }
}
