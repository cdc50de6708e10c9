import KVCore
import KVLinux

/// Access to the file `growth`, which holds samples of the disk's usage over the last month.
extension Store {
  /// Reads the recorded samples. Returns nil if the file is missing or unreadable.
  package func recordedGrowth() -> DiskGrowth? {
    guard let bytes = try? dataDirectory.root.contents(of: StoreName.growth, bytesMax: DiskGrowth.bytesMax) else {
      return nil
    }
    return DiskGrowth(parsing: String(decoding: bytes, as: UTF8.self))
  }

  /// Writes the samples to the `growth` file, and ignores any error.
  package func record(_ growth: DiskGrowth) {
    try? dataDirectory.root.replaceFile(StoreName.growth, by: StoreName.newGrowth, Array(growth.text.utf8))
  }
}
