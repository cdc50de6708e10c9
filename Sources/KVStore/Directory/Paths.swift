import KVCore
import KVHTTP

/// The names in a data directory that are no key's; docs/internals/formats.md specifies what lies under each.
package enum StoreName {
  /// Directories.
  package static let values = "values"
  package static let staging = "staging"
  package static let quarantine = "quarantine"
  /// What was missed while other hosts owned its keys.
  package static let aside = "aside"
  /// What the host stored before it belonged to a cluster, on its way there; and what of it the cluster has not taken.
  package static let joining = "joining"
  package static let refused = "refused"
  /// Copies of values that other hosts own.
  static let cache = "cache"
  /// Where `kvctl compress` works.
  static let packing = "packing"
  /// The directory of the index, and the file in it that says that the index is whole.
  package static let index = "index"
  package static let cleanIndex = "clean"
  /// The file that tells the version of this layout, and the same on its way.
  static let format = "format"
  static let newFormat = "format.new"
  /// The file that tells which store this is, and the same on its way.
  package static let identifier = "id"
  static let newIdentifier = "id.new"
  /// The file that tells what a disk must not forget, and the same on its way.
  static let node = "node"
  static let newNode = "node.new"
  /// The file with the cluster's layout, and the same on its way.
  package static let layout = "layout"
  package static let newLayout = "layout.new"
  /// The label of one of the disks of `Disks=`, the data directory's table of them, and both on their way.
  static let label = "disk"
  static let newLabel = "disk.new"
  static let disks = "disks"
  static let newDisks = "disks.new"
  /// The file with earlier lists of hosts, and the same on its way.
  static let former = "former"
  static let newFormer = "former.new"
  /// The file that says that the node has stored values on its own, and the same on its way.
  static let alone = "alone"
  static let newAlone = "alone.new"
  /// The files with the time of the last backup, and with its target.
  static let lastBackup = "last-backup"
  static let lastBackupTarget = "last-backup-target"
  /// The file with the use of the disk over a month, and the same on its way.
  static let growth = "growth"
  static let newGrowth = "growth.new"
  /// The file with the keys whose only copies are gone, and the same on its way.
  static let vanished = "vanished"
  static let newVanished = "vanished.new"
  /// This host's copy of the access keys and rules, and the same on its way.
  static let settings = "settings"
  static let newSettings = "settings.new"
  /// The file that says that these come from a backup, and the same on its way.
  static let restored = "restored"
  static let newRestored = "restored.new"
  /// What is written to `staging/` to see whether the disk works.
  static let probe = "probe"
  /// The extended attribute that holds the key of a file in quarantine, for its name may be cut short.
  package static let quarantinedKeyAttribute = "user.kvnode.key"
  /// The extended attribute of a value in `refused/`: why the cluster has not taken it.
  package static let refusalAttribute = "user.kvnode.refused"
  /// The extended attribute of a value in `joining/` that is to replace another: that one's entity tag, with its quotes;
  /// empty until the node has looked.
  package static let replacedAttribute = "user.kvnode.replaced"
  /// The extended attribute of a mark: the name in quarantine of the file that it stands for.
  static let markAttribute = "user.kvnode.damaged"
  /// Of a mark: what was recorded of the value.
  static let markedRecordAttribute = "user.kvnode.marked"
}

/// Where a key's value lies below `values/`, and which key a path there belongs to.
///
/// All knowledge of the layout of names is here; docs/internals/formats.md specifies it.
package struct ValuePath: Hashable, Sendable {
  /// The most characters a name has before it continues in a subdirectory. File systems allow 255; the
  /// difference leaves room for the `+` and for what people's tools append.
  package static let nameCharactersMax = 240

  /// The directories below `values/`, outermost first: the slot's first byte in hex, then one directory for
  /// each full name of a long key, named with a trailing `+`.
  package let directories: [String]
  /// The number of the first of the directories, 0 to 255.
  package let shardNumber: Int
  /// The file's name in the last of the directories.
  package let fileName: String

  /// The path of a key's value.
  package init(key: Key, slot: Slot) {
    shardNumber = slot.group
    if Self.isName(key.bytes) {
      (directories, fileName) = ([Self.shards[shardNumber]], String(decoding: key.bytes, as: UTF8.self))
      return
    }
    var (directories, name) = ([Self.shards[shardNumber]], [UInt8]())
    name.reserveCapacity(Self.nameCharactersMax)
    for byte in key.bytes {
      if name.count + (Self.standsForItself(byte, first: false) ? 1 : 3) > Self.nameCharactersMax {
        directories.append(String(decoding: name, as: UTF8.self) + "+")
        name.removeAll(keepingCapacity: true)
      }
      if Self.standsForItself(byte, first: name.isEmpty) {
        name.append(byte)
      } else {
        PercentCoding.append(escaping: byte, to: &name)
      }
    }
    (self.directories, fileName) = (directories, String(decoding: name, as: UTF8.self))
  }

  /// The 256 directories directly below `values/`.
  package static let shards: [String] = (0..<Slot.groupCount).map(shard)

  /// The key whose value lies at these names below a shard, or nil if they are not a key's.
  package static func key(names: [String]) -> Key? {
    // Most names are their keys as they stand, which saves writing them anew for comparison.
    if names.count == 1, let bytes = unescapedName(names[0]) { return try? Key(bytes) }
    var bytes: [UInt8] = []
    for (index, name) in names.enumerated() {
      let isLast = index == names.count - 1
      guard isLast != name.hasSuffix("+") else { return nil }
      guard let part = unescaped(isLast ? name[...] : name.dropLast()) else { return nil }
      bytes += part
    }
    guard let key = try? Key(bytes) else { return nil }
    // Only the one spelling that a PUT would write counts, or two files could claim the same key.
    let canonical = ValuePath(key: key, slot: Slot(digestByte0: 0, digestByte1: 0))
    return canonical.directories.dropFirst() + [canonical.fileName] == names ? key : nil
  }

  private static func shard(_ number: Int) -> String {
    (number < 16 ? "0" : "") + String(number, radix: 16)
  }

  private static func standsForItself(_ byte: UInt8, first: Bool) -> Bool {
    switch byte {
    case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "0")...UInt8(ascii: "9"),
      UInt8(ascii: "A")...UInt8(ascii: "Z"), UInt8(ascii: "_"), UInt8(ascii: "-"):
      true
    case UInt8(ascii: "."): !first
    default: false
    }
  }

  /// The bytes of a name that is written without escapes, or nil.
  private static func unescapedName(_ name: String) -> [UInt8]? {
    let bytes = Array(name.utf8)
    return isName(bytes) ? bytes : nil
  }

  /// Whether a key is the name of its file as it stands, as most are.
  private static func isName(_ bytes: [UInt8]) -> Bool {
    guard bytes.count <= nameCharactersMax else { return false }
    for index in bytes.indices where !standsForItself(bytes[index], first: index == 0) { return false }
    return true
  }

  private static func unescaped(_ name: Substring) -> [UInt8]? {
    var bytes: [UInt8] = []
    var rest = name.utf8[...]
    while let byte = rest.popFirst() {
      guard byte == UInt8(ascii: "%") else {
        bytes.append(byte)
        continue
      }
      guard rest.count >= 2, let value = UInt8(String(rest.prefix(2)) ?? "", radix: 16) else { return nil }
      bytes.append(value)
      rest = rest.dropFirst(2)
    }
    return bytes
  }
}
