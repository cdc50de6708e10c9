import KVCore
import KVHTTP
import KVLinux
import KVS3

/// The ETag that S3 gives an object of parts, computed as its bytes come: the MD5 of the parts' MD5s, and their number.
final class PartsDigest {
  private var sizes: ArraySlice<Int>
  private let request: ValueRequest
  private var part: BodyDigests
  private var partBytes = 0
  private var digests: [[UInt8]] = []

  /// Nil if an ETag does not have that form.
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

  /// Once all bytes have come.
  var entityTag: String { "\(Hexadecimal.digits(MD5.digest(Array(digests.joined()))))-\(digests.count)" }
}
