import KVCore
import KVLinux

extension ListRequest {
  /// The slot that contains all keys with the prefix, if the prefix determines one, as it does for the parts of an
  /// upload and the versions of a key. Nil for stranded values, which are not stored at their slot's owners.
  var slot: Slot? {
    guard listsReservedKeys, !listsStrandedValues, !listsLocalValuesOnly, let key = try? Key(prefix) else { return nil }
    return key.explicitSlot ?? key.clientKeyAndVersion?.key.slot
  }
}
