import KVCore
import KVLinux

extension ListRequest {
  /// The slot of all keys with the prefix, if it names one: so it is with the parts of an upload and the versions of a key.
  /// Stranded values lie elsewhere than their slot says.
  var slot: Slot? {
    guard isOfReserved, !isStranded, !isOwnOnly, let key = try? Key(prefix) else { return nil }
    return key.namedSlot ?? key.versionOf?.key.slot
  }
}
