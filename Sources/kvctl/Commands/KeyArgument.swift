import ArgumentParser
import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// The argument that names a key.
struct KeyArgument: ParsableArguments {
  @Argument(help: "The key, 1 to \(Key.bytesMax) bytes.", completion: .keys)
  var key: String

  @Flag(
    name: [.customShort("e"), .customLong("encoded")],
    help: "The key is percent-encoded, as in a URL, so that it can hold any byte.")
  var isEncoded = false

  /// Returns the key, or throws a usage error.
  func parse() throws(CommandError) -> Key { try KeyText.key(key, isEncoded: isEncoded) }
}

/// Parses keys and prefixes from command-line arguments.
enum KeyText {
  /// Returns the key, or throws a usage error.
  static func key(_ text: String, isEncoded: Bool) throws(CommandError) -> Key {
    let bytes = try bytes(text, isEncoded: isEncoded, what: "the key")
    do throws(KeyError) { return try Key(bytes) } catch { throw CommandError(.usage, "\(error)") }
  }

  /// Returns the bytes of a key or prefix, or throws a usage error. `what` names the argument in messages.
  static func bytes(_ text: String, isEncoded: Bool, what: String) throws(CommandError) -> [UInt8] {
    let bytes = Array(text.utf8)
    guard isEncoded else {
      warnOfS3Address(text, what: what)
      return bytes
    }
    do throws(HTTPSyntaxError) {
      return try PercentCoding.decode(bytes.span)
    } catch {
      throw CommandError(.usage, "\(what) '\(PrintableText.escape(bytes))': \(error)")
    }
  }

  private static let hasWarned = Atomic(false)

  /// Warns once if the text starts with `s3://`. This is not an error, because a key may contain any bytes, but S3
  /// clients would not find such a value.
  private static func warnOfS3Address(_ text: String, what: String) {
    let scheme = "s3://"
    guard text.prefix(scheme.count).lowercased() == scheme, !hasWarned.exchange(true, ordering: .relaxed) else {
      return
    }
    let key = PrintableText.escape(Array(text.dropFirst(scheme.count).utf8))
    Process.writeError(
      "kvctl: warning: \(what) begins with \(scheme), which is taken as part of it; for that S3 address write '\(key)'\n"
    )
  }
}

extension Key {
  /// The key as written in JSON. A key can contain any byte, so it is percent-encoded, as in a listing.
  var encodedText: String { String(decoding: PercentCoding.encode(bytes), as: UTF8.self) }
}
