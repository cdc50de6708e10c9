import KVCore
import KVHTTP

/// The fixed names of the files, directories and extended attributes in a data directory. docs/internals/formats.md
/// specifies their contents.
///
/// Each name that starts with `new` is the temporary file through which the corresponding file is replaced.
package enum StoreName {
  /// The directories for stored values, values being written, and damaged values.
  package static let values = "values"
  package static let staging = "staging"
  package static let quarantine = "quarantine"
  /// The directory for values that may be stale, because this disk missed changes while other hosts owned their keys.
  package static let aside = "aside"
  /// The directories for values stored before the host joined a cluster: those that wait to be stored in the cluster,
  /// and those that the cluster has refused.
  package static let joining = "joining"
  package static let refused = "refused"
  /// The directory for cached copies of values that other hosts own.
  static let cache = "cache"
  /// The working directory of `kvctl compress`.
  static let packing = "packing"
  /// The directory of the index, and the file in it that certifies that the index is complete.
  package static let index = "index"
  package static let cleanIndex = "clean"
  /// The file that states the version of the on-disk format.
  static let format = "format"
  static let newFormat = "format.new"
  /// The file that holds the store's identifier.
  package static let identifier = "id"
  static let newIdentifier = "id.new"
  /// The file with the voting state that must survive a restart (`NodeRecord`).
  static let node = "node"
  static let newNode = "node.new"
  /// The file with the cluster's layout.
  package static let layout = "layout"
  package static let newLayout = "layout.new"
  /// The label of a disk of `Disks=`, and the data directory's table of those disks.
  static let label = "disk"
  static let newLabel = "disk.new"
  static let disks = "disks"
  static let newDisks = "disks.new"
  /// The file with the earlier member lists that the disk has followed.
  static let formerMemberLists = "former"
  static let newFormerMemberLists = "former.new"
  /// The file whose presence shows that the node has stored values without belonging to a cluster.
  static let standaloneMarker = "alone"
  static let newStandaloneMarker = "alone.new"
  /// The files with the time of the last backup, and with its target.
  static let lastBackup = "last-backup"
  static let lastBackupTarget = "last-backup-target"
  /// The file with samples of the disk's usage over the last month.
  static let growth = "growth"
  static let newGrowth = "growth.new"
  /// The file with the keys whose only copies are gone.
  static let vanished = "vanished"
  static let newVanished = "vanished.new"
  /// The file with this host's copy of the access keys and rules.
  static let settings = "settings"
  static let newSettings = "settings.new"
  /// The file whose presence shows that the access keys and rules come from a backup.
  static let restored = "restored"
  static let newRestored = "restored.new"
  /// The extended attribute of the data directory that holds the time of the last restore.
  static let lastRestoreAttribute = "user.kvnode.restored"
  /// The test file that is written to `staging/` to check that the disk works.
  static let probe = "probe"
  /// The extended attribute that holds the key of a file in quarantine, because the file's name may be truncated.
  package static let quarantinedKeyAttribute = "user.kvnode.key"
  /// The extended attribute that holds the reason why the cluster has refused a value in `refused/`.
  package static let refusalAttribute = "user.kvnode.refused"
  /// The extended attribute of a value in `joining/` that is to replace another value. It holds the other value's
  /// entity tag, with quotes, and is empty until the node has looked that up.
  package static let replacedEntityTagAttribute = "user.kvnode.replaced"
  /// The extended attribute that identifies a mark. It holds the name of the damaged file in `quarantine/`.
  static let quarantineMarkAttribute = "user.kvnode.damaged"
  /// The extended attribute in which a mark keeps a copy of its value's `ValueAttribute`.
  static let markedRecordAttribute = "user.kvnode.marked"
}

/// The path of a key's file below `values/`.
///
/// This type contains the whole mapping between keys and paths, in both directions. docs/internals/formats.md specifies
/// it.
package struct ValuePath: Hashable, Sendable {
  /// The maximum length of a name before the key continues in a subdirectory. File systems allow 255 characters; the
  /// difference is for the `+` and for suffixes that other tools append.
  package static let nameCharactersMax = 240

  /// The directories below `values/`, outermost first: the slot's first byte in hex, then one directory for
  /// each full name of a long key, named with a trailing `+`.
  package let directories: [String]
  /// The number of the outermost directory, 0 to 255. It equals the key's group.
  package let shardNumber: Int
  /// The file's name in the last of the directories.
  package let fileName: String

  package init(key: Key, slot: Slot) {
    shardNumber = slot.group
    if Self.isName(key.bytes) {
      (directories, fileName) = ([Self.shards[shardNumber]], String(decoding: key.bytes, as: UTF8.self))
      return
    }
    var (directories, name) = ([Self.shards[shardNumber]], [UInt8]())
    name.reserveCapacity(Self.nameCharactersMax)
    for byte in key.bytes {
      if name.count + (Self.needsNoEscaping(byte, first: false) ? 1 : 3) > Self.nameCharactersMax {
        directories.append(String(decoding: name, as: UTF8.self) + "+")
        name.removeAll(keepingCapacity: true)
      }
      if Self.needsNoEscaping(byte, first: name.isEmpty) {
        name.append(byte)
      } else {
        PercentCoding.append(escaping: byte, to: &name)
      }
    }
    (self.directories, fileName) = (directories, String(decoding: name, as: UTF8.self))
  }

  /// The 256 directories directly below `values/`.
  package static let shards: [String] = (0..<Slot.groupCount).map(shard)

  /// Returns the key whose file has this path below a shard's directory, or nil if the path does not belong to a key.
  package static func key(names: [String]) -> Key? {
    // Most names equal their keys, which saves encoding the key again for the comparison below.
    if names.count == 1, let bytes = unescapedName(names[0]) { return try? Key(bytes) }
    var bytes: [UInt8] = []
    for (index, name) in names.enumerated() {
      let isLast = index == names.count - 1
      guard isLast != name.hasSuffix("+") else { return nil }
      guard let part = unescaped(isLast ? name[...] : name.dropLast()) else { return nil }
      bytes += part
    }
    guard let key = try? Key(bytes) else { return nil }
    // Accept only the canonical spelling that a PUT would write, or two files could claim the same key.
    let canonical = ValuePath(key: key, slot: Slot(digestByte0: 0, digestByte1: 0))
    return canonical.directories.dropFirst() + [canonical.fileName] == names ? key : nil
  }

  private static func shard(_ number: Int) -> String {
    (number < 16 ? "0" : "") + String(number, radix: 16)
  }

  private static func needsNoEscaping(_ byte: UInt8, first: Bool) -> Bool {
    switch byte {
    case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "0")...UInt8(ascii: "9"),
      UInt8(ascii: "A")...UInt8(ascii: "Z"), UInt8(ascii: "_"), UInt8(ascii: "-"):
      true
    case UInt8(ascii: "."): !first
    default: false
    }
  }

  /// Returns the bytes of a name that needs no escapes, or nil for any other name.
  private static func unescapedName(_ name: String) -> [UInt8]? {
    let bytes = Array(name.utf8)
    return isName(bytes) ? bytes : nil
  }

  /// Returns whether a key can be used as its file name unchanged, as most keys can.
  private static func isName(_ bytes: [UInt8]) -> Bool {
    guard bytes.count <= nameCharactersMax else { return false }
    for index in bytes.indices where !needsNoEscaping(bytes[index], first: index == 0) { return false }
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
