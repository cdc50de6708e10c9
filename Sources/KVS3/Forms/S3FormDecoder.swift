import KVHTTP

/// An incremental decoder for the fields and the file of a browser form (`multipart/form-data`, RFC 7578).
///
/// Pass all pieces of the body to `decode`, in order. The fields before the file are stored, and the file's bytes are
/// returned as they arrive. Fields after the file are ignored, but the form must have its closing boundary.
package struct S3FormDecoder: Sendable {
  /// A field that precedes the file.
  package struct Field: Equatable, Sendable {
    /// The field's name, in lower case.
    package let name: String
    package let value: [UInt8]
  }

  /// The kind of content between two boundaries.
  private enum Content {
    case preamble
    case field(name: String)
    case file
    /// Any part after the file.
    case rest
  }

  private enum State {
    case content(Content)
    /// After a boundary, before it is known whether another part follows.
    case boundaryEnd
    /// In the headers of a part.
    case heading
    case ended
  }

  /// The maximum size of a form, excluding its file. S3 has the same limit.
  package static let bytesMax = 20 << 10
  package static let fieldsMax = 100
  private static let hyphen = UInt8(ascii: "-")
  private static let lineEnd = [HTTPByte.carriageReturn, HTTPByte.lineFeed]

  private var boundary: FormBoundary
  private var state = State.content(.preamble)
  /// The bytes received so far of the current field value, part header or boundary suffix.
  private var text: [UInt8] = []
  /// The number of bytes received that do not belong to the file.
  private var byteCount = 0

  /// The fields before the file, in order.
  package private(set) var fields: [Field] = []
  /// The client's name for the file; nil until the file begins. Once it is set, `fields` is complete.
  package private(set) var fileName: [UInt8]?

  /// A decoder for the body that follows a head.
  package init(_ head: HTTPRequestHead) throws(S3Error) {
    let type = head.fields["Content-Type"].flatMap { HeaderParameters(HTTPFields.bytes($0)) }
    guard let boundary = type?["boundary"].flatMap({ FormBoundary($0) }) else {
      throw Self.malformed("the Content-Type says no boundary of 1 to \(FormBoundary.bytesMax) bytes")
    }
    self.boundary = boundary
  }

  /// Decodes the next piece of the body, and appends any file content to `file`.
  package mutating func decode(_ piece: [UInt8], to file: inout [UInt8]) throws(S3Error) {
    var index = 0
    while index < piece.count {
      let start = index
      if case .content(.file) = state {
        index = boundary.scan(piece, from: start, to: &file)
      } else {
        index = isInContent ? boundary.scan(piece, from: start, to: &text) : start + 1
        byteCount += index - start
        guard byteCount <= Self.bytesMax else {
          throw S3Error(
            .maxPostPreDataLengthExceeded, "the form has more than \(Self.bytesMax) bytes besides those of the file")
        }
      }
      switch state {
      case .content(let content): if boundary.isReached { try end(content) }
      case .boundaryEnd: try consumeBoundaryEnd(piece[start])
      case .heading: try consumeHeading(piece[start])
      case .ended: break
      }
    }
  }

  /// Throws unless the form is complete and contains a file.
  package func finish() throws(S3Error) {
    guard case .ended = state else { throw Self.malformed("it ends without its last boundary") }
    guard fileName != nil else {
      throw S3Error(argument: "file", nil, "POST requires exactly one file upload per request: there is no field file")
    }
  }

  private var isInContent: Bool { if case .content = state { true } else { false } }

  private mutating func end(_ content: Content) throws(S3Error) {
    if case .field(let name) = content {
      guard fields.count < Self.fieldsMax else {
        throw S3Error(.maxPostPreDataLengthExceeded, "the form has more than \(Self.fieldsMax) fields")
      }
      fields.append(Field(name: name, value: text))
    }
    if case .rest = content { try checkIgnoredPart() }
    boundary.begin()
    (state, text) = (.boundaryEnd, [])
  }

  /// S3 ignores the fields after the file, but a client must not believe that a checksum there was checked.
  private func checkIgnoredPart() throws(S3Error) {
    guard let end = text.firstRange(of: Self.lineEnd + Self.lineEnd),
      let (name, _) = try? Self.names(in: Array(text[..<end.upperBound])), HTTPRequestHead.statesDigest(name)
    else { return }
    let quoted = HTTPSyntaxError.quote(name.utf8.span)
    throw S3Error(argument: name, nil, "the field \(quoted) comes too late to be checked: put it before the file")
  }

  /// Consumes a byte after a boundary. Two hyphens follow the last boundary; optional blanks and CRLF follow the
  /// others.
  private mutating func consumeBoundaryEnd(_ byte: UInt8) throws(S3Error) {
    text.append(byte)
    if text == [Self.hyphen, Self.hyphen] {
      (state, text) = (.ended, [])
    } else if Array(text.suffix(2)) == Self.lineEnd, text.dropLast(2).allSatisfy(HTTPByte.isBlank) {
      (state, text) = (fileName == nil ? .heading : .content(.rest), [])
    } else {
      let isPossible = HTTPByte.isBlank(byte) || byte == HTTPByte.carriageReturn || text == [Self.hyphen]
      guard isPossible else { throw Self.malformed("a boundary is followed by something else") }
    }
  }

  private mutating func consumeHeading(_ byte: UInt8) throws(S3Error) {
    text.append(byte)
    guard byte == HTTPByte.lineFeed, text == Self.lineEnd || Array(text.suffix(4)) == Self.lineEnd + Self.lineEnd else {
      return
    }
    let (name, fileName) = try Self.names(in: text)
    if name == "file" { self.fileName = fileName ?? [] }
    (state, text) = (.content(name == "file" ? .file : .field(name: name)), [])
  }

  /// Returns the field name, in lower case, and the file name from the headers of a part.
  private static func names(in text: [UInt8]) throws(S3Error) -> (field: String, file: [UInt8]?) {
    let heading: HTTPFields
    do throws(HTTPSyntaxError) { heading = try HTTPFields.parse(section: text.dropLast(2)) } catch {
      throw Self.malformed(error.reason)
    }
    let disposition = heading["Content-Disposition"].flatMap { HeaderParameters(HTTPFields.bytes($0)) }
    guard let disposition, disposition.value == "form-data", let name = disposition["name"] else {
      throw Self.malformed("a part has no Content-Disposition: form-data with a name")
    }
    return (String(decoding: name, as: UTF8.self).lowercased(), disposition["filename"])
  }

  private static func malformed(_ reason: String) -> S3Error {
    S3Error(.malformedPOSTRequest, "the body is not well-formed multipart/form-data: \(reason)")
  }
}
