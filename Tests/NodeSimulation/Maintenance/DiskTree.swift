import KVStore
import SimulationSupport

/// The files and directories of a disk by their paths, without those on which no start relies.
struct DiskTree {
  /// The directories in which a value is not lost.
  private static let shelves = [
    StoreName.values, StoreName.joining, StoreName.refused, StoreName.aside, StoreName.quarantine,
  ]

  private(set) var files: [String: DiskImage.Inode] = [:]
  private(set) var directories: Set<String> = []
  /// The paths of values, by their inodes.
  private(set) var values: [Int: String] = [:]

  init(_ image: DiskImage) {
    add(DiskImage.root, of: image, at: "")
    if files["data/index/clean"] == nil { files["data/index/data.mdb"] = nil }
    // They count only while the power stays on.
    for name in ["changing", "audited"] { files["data/index/\(name)"] = nil }
  }

  func files(below prefix: String) -> [String: DiskImage.Inode] { files.filter { $0.key.hasPrefix(prefix) } }

  private mutating func add(_ directory: Int, of image: DiskImage, at prefix: String) {
    // It may lack keys. Stories check that it has none too many.
    if prefix == "data/index/keys/" { return }
    directories.insert(prefix)
    if ["data/staging/", "data/packing/"].contains(prefix) { return }
    for (name, number) in image.inodes[directory].entries ?? [:] {
      var inode = image.inodes[number]
      let isUnusedMark = prefix == "data/quarantine/" && inode.bytes.isEmpty
      if inode.entries != nil {
        add(number, of: image, at: "\(prefix)\(name)/")
      } else if !name.hasSuffix(".new"), !isUnusedMark {
        // A hint on a damaged or outdated copy, which is not worth a sync for each file.
        inode.attributes[StoreName.quarantinedKeyAttribute] = nil
        files[prefix + name] = inode
        if Self.shelves.contains(where: { prefix.hasPrefix("data/\($0)/") }) { values[number] = prefix + name }
      }
    }
  }
}
