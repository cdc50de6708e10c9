import KVCore

/// The part of a backup's manifest that covers the extended attributes and the stores' own files. It is a separate
/// file. docs/backup.md specifies the format.
struct BackupInventory: Equatable, Sendable {
  /// Order-independent digests of the files of one store.
  struct Digests: Equatable, Sendable {
    var attributes: UInt64 = 0
    /// The digest of the contents of the store's top-level files, such as `layout`.
    var ownFiles: UInt64 = 0
  }

  static let name = "inventory"
  private static let headerLine = "kvnode inventory 1"

  /// The digests by store number.
  var stores: [Int: Digests] = [:]
  var sample = ValueSample()

  var bytes: [UInt8] {
    let hexadecimal = { (number: UInt64) in String(number, radix: 16) }
    let lines =
      stores.sorted { $0.key < $1.key }.map { "store \($0) \(hexadecimal($1.attributes)) \(hexadecimal($1.ownFiles))" }
      + sample.fingerprints.map { "value \(hexadecimal($0))" }
    return BackupManifest.checksummedFile([Self.headerLine] + lines)
  }
}

extension BackupInventory {
  /// Parses an inventory. Returns nil if it is damaged or was written by a later release.
  init?(parsing bytes: [UInt8]) {
    guard let lines = BackupManifest.lines(ofSealed: bytes, after: Self.headerLine) else { return nil }
    for words in lines.map({ $0.split(separator: " ") }) {
      let numbers = words.dropFirst().compactMap { UInt64($0, radix: 16) }
      if words.first == "store", words.count == 4, numbers.count == 3, let number = Int(words[1]) {
        stores[number] = Digests(attributes: numbers[1], ownFiles: numbers[2])
      } else if words.first == "value", words.count == 2, numbers.count == 1 {
        sample.add(numbers[0])
      } else {
        return nil
      }
    }
  }
}

/// A fixed-size uniform sample of a host's values, consisting of those with the smallest fingerprints.
struct ValueSample: Equatable, Sendable {
  /// A proportion estimated from a sample of this size has a standard error of about 1 %.
  static let countMax = 1024

  /// In ascending order.
  private(set) var fingerprints: [UInt64] = []

  mutating func add(_ fingerprint: UInt64) {
    guard fingerprints.count < Self.countMax || fingerprint < fingerprints[Self.countMax - 1] else { return }
    let index = fingerprints.firstIndex { $0 >= fingerprint } ?? fingerprints.count
    guard index == fingerprints.count || fingerprints[index] != fingerprint else { return }
    fingerprints.insert(fingerprint, at: index)
    if fingerprints.count > Self.countMax { fingerprints.removeLast() }
  }

  /// Returns whether at least a tenth of the sample is in `missing`, the fingerprints that a later backup lacks.
  func hasLostATenth(_ missing: Set<UInt64>) -> Bool {
    !fingerprints.isEmpty && 10 * fingerprints.count(where: missing.contains) >= fingerprints.count
  }
}
