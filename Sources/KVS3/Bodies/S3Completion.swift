import KVCore
import KVHTTP

/// The body of a CompleteMultipartUpload request: the parts that make up the object.
package struct S3Completion: Equatable, Sendable {
  package struct Part: Equatable, Sendable {
    package let number: Int
    /// The ETag, without quotes.
    package let tag: String
    /// The part's checksum, if the client repeats it in the request.
    package let checksum: S3Checksum?

    package var wrongChecksum: S3Error {
      S3Error(
        .invalidPart, "part \(number) has another checksum", details: [.partNumber: "\(number)", .entityTag: tag])
    }
  }

  package static let partsMax = 10_000

  /// The parts in ascending order of their numbers, which may have gaps. If a number appears twice in a row, the later
  /// entry wins, as the later of two uploads does.
  package let parts: [Part]

  package init(_ document: XMLElement) throws(S3Error) {
    let elements = document.all("Part")
    guard document.name == "CompleteMultipartUpload", (1...Self.partsMax).contains(elements.count) else {
      throw S3Error(.malformedXML, "the document is not a CompleteMultipartUpload of 1 to \(Self.partsMax) parts")
    }
    guard try S3Checksum(in: document) == nil else {
      throw S3Error(.malformedXML, "a checksum stands outside of a Part; that of the object belongs in a header")
    }
    var parts: [Part] = []
    for element in elements {
      let part = try Part(element)
      if let last = parts.last, last.number > part.number { throw S3Error(.invalidPartOrder) }
      if parts.last?.number == part.number { parts.removeLast() }
      parts.append(part)
    }
    self.parts = parts
  }

  /// Throws if the request's checksums differ from those of `object`, which an earlier request may have completed with
  /// others.
  package func check(_ object: S3Object, _ stated: S3ChecksumRequest?) throws(S3Error) {
    if let stated, stated.text != nil {
      guard let checksum = object.checksum, checksum.algorithm == stated.algorithm else {
        throw S3Error(
          .invalidRequest, "the upload is already complete, without a checksum of \(stated.algorithm.rawValue)")
      }
      try stated.check(checksum)
    }
    for (part, made) in zip(parts, object.parts) {
      guard let named = part.checksum, let kept = made.checksum, named.algorithm == kept.algorithm else { continue }
      if named != kept { throw part.wrongChecksum }
    }
  }
}

extension S3Completion.Part {
  fileprivate init(_ element: XMLElement) throws(S3Error) {
    guard let number = element["PartNumber"].flatMap({ Int(decimalDigits: $0.trimmedText) }), let tag = element["ETag"]
    else {
      throw S3Error(.malformedXML, "a part without PartNumber or ETag")
    }
    self.number = number
    self.tag = tag.trimmedText.filter { $0 != "\"" }
    checksum = try S3Checksum(in: element)
  }
}

extension S3Checksum {
  /// Parses the checksum in `element`, if any. Empty elements are ignored, because some clients write them for unused
  /// algorithms.
  fileprivate init?(in element: XMLElement) throws(S3Error) {
    let prefix = "Checksum"
    let stated = element.children.filter {
      $0.name.hasPrefix(prefix) && $0.name != "ChecksumType" && !$0.trimmedText.isEmpty
    }
    guard let first = stated.first else { return nil }
    guard stated.count == 1 else { throw S3Error(.invalidRequest, "a \(element.name) has more than one checksum") }
    self.init(try Algorithm(first.name, after: prefix, in: element.name), text: first.trimmedText)
  }
}

extension XMLElement {
  /// The element's text without leading and trailing whitespace, for values in which whitespace is not significant.
  package var trimmedText: String {
    let isBlank = { (character: Character) in character.isWhitespace }
    return String(text.drop(while: isBlank).reversed().drop(while: isBlank).reversed())
  }
}
