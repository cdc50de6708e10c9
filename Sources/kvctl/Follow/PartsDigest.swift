import KVCore
import KVHTTP
import KVLinux
import KVS3

/// Computes S3's ETag of a multipart object incrementally: the MD5 of the parts' MD5s, followed by the number of parts.
final class PartsDigest {
  private var sizes: ArraySlice<Int>
  private let request: ValueRequest
  private var part: BodyDigests
  private var partBytes = 0
  private var digests: [[UInt8]] = []

  /// Returns the number of parts in a multipart ETag, or nil if the tag does not have that form.
  static func partCount(in tag: String) -> Int? {
    let words = tag.split(separator: "-")
    guard words.count == 2, Hexadecimal.bytes(ArraySlice(words[0].utf8))?.count == 16 else { return nil }
    return Int(decimalDigits: String(words[1])).flatMap { (1...S3Completion.partsMax).contains($0) ? $0 : nil }
  }

  init(of key: Key, sizes: [Int]) {
    var request = ValueRequest(.put, key)
    request.options.wantedDigests = [.md5]
    (self.sizes, self.request) = (sizes[...], request)
    part = BodyDigests(request)
    update([])
  }

  func update(_ bytes: [UInt8]) {
    var rest = bytes[...]
    while let size = sizes.first {
      let taken = rest.prefix(size - partBytes)
      taken.withBytes { part.update($0) }
      (rest, partBytes) = (rest.dropFirst(taken.count), partBytes + taken.count)
      guard partBytes == size else { return }
      digests.append((try? part.finish(request))?.first?.bytes ?? [])
      (sizes, partBytes) = (sizes.dropFirst(), 0)
      part = BodyDigests(request)
    }
  }

  /// The ETag, which is valid once all bytes have been passed to `update`.
  var entityTag: String { "\(Hexadecimal.digits(MD5.digest(Array(digests.joined()))))-\(digests.count)" }
}
