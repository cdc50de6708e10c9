import KVCore
import KVHTTP
import KVLinux

/// A file in `~/.cache/kvctl` that holds the handle of an unfinished upload, so that a later run can resume the upload.
///
/// The file's name is derived from the key, the terms, and the source file's identity and timestamps, so a modified
/// source starts a new upload.
final class UploadResumeFile {
  private let file: File
  private let path: String

  /// Opens and locks the file. Returns nil if the cache directory is unavailable or another kvctl is sending the same
  /// upload; the upload then cannot be resumed after this process ends.
  init?(_ key: Key, _ terms: Upload.WriteOptions, _ status: File.Status) {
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

  /// The handle of the upload that an earlier run started, if any.
  var handle: UploadHandle? { (try? file.contents(bytesMax: 64)).flatMap { UploadHandle($0[...]) } }

  /// Saves the handle. A failure is ignored, because it only prevents resuming.
  func save(_ handle: UploadHandle) { Array(handle.description.utf8).withBytes { try? file.write($0, at: 0) } }

  func remove() { try? Process.remove(path) }
}
