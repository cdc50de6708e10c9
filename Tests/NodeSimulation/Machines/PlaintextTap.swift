import SimulatedSystem
import Synchronization

/// What hosts have given to TLS and the network has not carried yet, so that a `MessageTrap` can choose encrypted messages.
enum PlaintextTap {
  private static let bytesByDescriptor = Mutex<[CInt: [UInt8]]>([:])

  /// The unsafe code is sound because the bytes are the argument of a call that is in progress, and are copied here.
  static func install() {
    unsafe simulated_system_tap_tls { descriptor, start, count in
      let bytes = unsafe Array(UnsafeRawBufferPointer(start: start, count: count))
      PlaintextTap.bytesByDescriptor.withLock { $0[descriptor, default: []] += bytes }
    }
  }

  /// Nil if nothing was encrypted for that socket since the last call.
  @discardableResult
  static func take(from descriptor: CInt) -> [UInt8]? {
    bytesByDescriptor.withLock { $0.removeValue(forKey: descriptor) }
  }
}
