import FuzzSupport
import KVCore

/// The input is a backup's manifest without its last line, since no fuzzer would guess that checksum.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
  let bytes = input(start, count)
  guard let manifest = BackupManifest(parsing: bytes + "sha256 \(BackupManifest.digest(bytes))\n".utf8) else {
    return 0
  }
  require(manifest.stores.first?.number == 0, "the data directory comes first")
  require(Set(manifest.stores.map(\.name)).count == manifest.stores.count, "each store has a directory of its own")
  for setting in manifest.settings {
    let names = setting.path.utf8.split(separator: UInt8(ascii: "/"))
    require(!names.contains { $0.elementsEqual("..".utf8) }, "no file is restored outside /etc")
  }
  let written = manifest.bytes
  require(BackupManifest(parsing: written)?.bytes == written, "written again, it is the same manifest")
  require(BackupManifest(parsing: Array(written.dropLast(2))) == nil, "a manifest that is cut off is refused")
  return 0
}
