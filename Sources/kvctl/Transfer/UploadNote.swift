import KVCore
import KVHTTP
import KVLinux

/// A file in `~/.cache/kvctl` with the handle of an unfinished upload, by which a later run goes on with it.
///
/// Its name follows from the key, the terms and the file's identity and times, so a file that has changed begins anew.
final class UploadNote {
  private let file: File
  private let path: String

  /// Nil if there is no such directory to be had, or another kvctl sends the same: then the upload ends with this process.
  init?(_ key: Key, _ terms: Upload.Terms, _ status: File.Status) {
    guard let cache = Process.environment("XDG_CACHE_HOME") ?? Process.environment("HOME").map({ "\($0)/.cache" }),
      (try? Directory(path: cache, making: true)) != nil, (try? Directory(path: "\(cache)/kvctl", making: true)) != nil
    else { return nil }
    let identity = """
      \(status.inode) \(status.byteCount) \(status.modifiedAtNanoseconds) \(status.changedAtNanoseconds) \
      \(terms.isNew) \(terms.entityTag?.digits ?? "-") \(terms.contentType ?? "-")\n
      """
    let path = "\(cache)/kvctl/upload-\(Hexadecimal.digits(Array(SHA256.digest(identity.utf8 + key.bytes).prefix(16))))"
    guard let file = try? File(writingPath: path), (try? file.lock()) == true else { return nil }
    self.path = path
    self.file = file
  }

  /// The upload that an earlier run has begun.
  var handle: UploadHandle? { (try? file.contents(bytesMax: 64)).flatMap { UploadHandle($0[...]) } }

  /// A note that cannot be written costs the resuming and not the upload.
  func keep(_ handle: UploadHandle) { Array(handle.description.utf8).withBytes { try? file.write($0, at: 0) } }

  func remove() { try? Process.remove(path) }
}
