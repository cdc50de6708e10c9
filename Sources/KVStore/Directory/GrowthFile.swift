import KVCore
import KVLinux

/// The file `growth`, which remembers how much of the disk was in use.
extension Store {
  /// What the file says; nil if there is none that can be read.
  package func recordedGrowth() -> DiskGrowth? {
    guard let bytes = try? dataDirectory.root.contents(of: StoreName.growth, bytesMax: DiskGrowth.bytesMax) else {
      return nil
    }
    return DiskGrowth(parsing: String(decoding: bytes, as: UTF8.self))
  }

  /// Writes the file, if that is possible.
  package func record(_ growth: DiskGrowth) {
    try? dataDirectory.root.replaceFile(StoreName.growth, by: StoreName.newGrowth, Array(growth.text.utf8))
  }
}
