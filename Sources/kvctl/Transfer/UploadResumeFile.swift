import KVCore
import KVHTTP
import KVLinux

/// A file in `~/.cache/kvctl` that holds the handle of an unfinished upload, so that a later run can resume the upload.
/// During a single PUT, the file holds that request's idempotency key instead, which a later run uses for its retry.
///
/// The file's name is derived from the key, the terms, and the source file's identity and timestamps, so a modified
/// source starts a new upload.
final class UploadResumeFile {
  /// Precedes an idempotency key, which could otherwise be mistaken for a handle.
  private static let putPrefix = Array("PUT ".utf8)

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
  var handle: UploadHandle? { UploadHandle(contents[...]) }

  /// The idempotency key of the single PUT that an earlier run did not finish, if any.
  var idempotencyKey: IdempotencyKey? {
    let contents = contents
    guard contents.starts(with: Self.putPrefix) else { return nil }
    return try? IdempotencyKey(parsing: String(decoding: contents.dropFirst(Self.putPrefix.count), as: UTF8.self))
  }

  func save(_ handle: UploadHandle) { replaceContents(with: Array(handle.description.utf8)) }

  func save(_ key: IdempotencyKey) { replaceContents(with: Self.putPrefix + key.text.utf8) }

  /// Empties the file, but keeps it locked for the next attempt.
  func clear() { try? file.truncate(byteCount: 0) }

  func remove() { try? Process.remove(path) }

  private var contents: [UInt8] { (try? file.contents(bytesMax: 64)) ?? [] }

  /// Ignores a failure, because it only prevents resuming.
  private func replaceContents(with bytes: [UInt8]) {
    clear()
    bytes.withBytes { try? file.write($0, at: 0) }
  }
}
