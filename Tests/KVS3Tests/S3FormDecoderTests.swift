import KVHTTP
import KVS3
import Testing
import TestSupport

/// A form, and what becomes of it.
struct SentForm: Sendable {
  static let boundary = "--b0"

  var fields: [(name: String, value: [UInt8])] = []
  var fileName = "C:\\pictures\\a \"b\".png"
  var file: [UInt8] = []
  /// Between the file and the end.
  var behind: [UInt8] = []

  private static func opening(_ disposition: String) -> [UInt8] {
    Array("--\(boundary)\r\nContent-Disposition: form-data; \(disposition)\r\n".utf8)
  }

  /// As browsers write it.
  var body: [UInt8] {
    let fields = fields.flatMap {
      Self.opening("name=\"\($0.name)\"") + Array("\r\n".utf8) + $0.value + Array("\r\n".utf8)
    }
    let name = fileName.replacing("\"", with: "\\\"")
    return fields + Self.opening("name=\"file\"; filename=\"\(name)\"") + Array("Content-Type: image/png\r\n\r\n".utf8)
      + file + behind + Array("\r\n--\(Self.boundary)--\r\n".utf8)
  }

  static func decoder(_ type: String = "multipart/form-data; boundary=\(boundary)") throws(S3Error) -> S3FormDecoder {
    try S3FormDecoder(
      HTTPRequestHead(method: "POST", target: HTTPTarget(key: Array("bbb".utf8)), fields: ["Content-Type": type]))
  }

  struct Outcome: Equatable {
    var fields: [S3FormDecoder.Field] = []
    var fileName: [UInt8]?
    var file: [UInt8] = []
    var error: S3Error.Code?
  }

  /// What becomes of a body in pieces of these lengths.
  static func outcome(_ body: [UInt8], pieces: [Int]) throws(S3Error) -> Outcome {
    var decoder = try decoder()
    var (outcome, rest) = (Outcome(), body[...])
    do throws(S3Error) {
      for length in pieces {
        try decoder.decode(Array(rest.prefix(length)), to: &outcome.file)
        rest = rest.dropFirst(length)
      }
      try decoder.finish()
    } catch { outcome.error = error.code }
    (outcome.fields, outcome.fileName) = (decoder.fields, decoder.fileName)
    return outcome
  }
}

struct S3FormDecoderTests {
  /// Much of it looks like the end of a part, and none of it is one.
  private static func bytes(_ generator: inout SeededGenerator) -> [UInt8] {
    let delimiter = Array("\r\n--\(SentForm.boundary)".utf8)
    return (0..<generator.size(through: 40)).flatMap { _ in
      generator.once(in: 3)
        ? [UInt8.random(in: 0x80...0xFF, using: &generator)]
        : Array(delimiter.prefix(Int.random(in: 0..<delimiter.count, using: &generator)))
    }
  }

  private static func form(_ generator: inout SeededGenerator) -> SentForm {
    var form = SentForm()
    for index in 0..<Int.random(in: 0...4, using: &generator) { form.fields.append(("f\(index)", bytes(&generator))) }
    form.file = bytes(&generator)
    return form
  }

  @Test func aFormIsTheSameHoweverItIsCut() throws {
    for round in 0..<Rounds.count(300) {
      var generator = SeededGenerator(round: round, 90)
      let form = Self.form(&generator)
      let body = form.body
      let outcome = try SentForm.outcome(body, pieces: generator.pieces(of: body.count))
      #expect(outcome.error == nil)
      #expect(outcome.fields.map(\.name) == form.fields.map(\.name))
      #expect(outcome.fields.map(\.value) == form.fields.map(\.value))
      #expect(outcome.file == form.file)
      #expect(outcome.fileName == Array(form.fileName.utf8))
    }
  }

  @Test func whatIsNoFormIsNoneHoweverItIsCut() throws {
    for round in 0..<Rounds.count(300) {
      var generator = SeededGenerator(round: round, 91)
      var body = Self.form(&generator).body
      generator.spoil(&body)
      let whole = try SentForm.outcome(body, pieces: [body.count])
      let cut = try SentForm.outcome(body, pieces: generator.pieces(of: body.count))
      #expect(whole.error == cut.error)
      if whole.error == nil { #expect(whole == cut) }
    }
  }

  @Test func aFormWithoutItsEndIsRefused() throws {
    let body = SentForm(file: Array("value".utf8)).body
    for length in 0..<(body.count - 2) {
      let outcome = try SentForm.outcome(Array(body.prefix(length)), pieces: [length])
      #expect(outcome.error == .malformedPOSTRequest)
    }
  }

  @Test func whatFollowsTheFileCountsForNothing() throws {
    var form = SentForm(fields: [("key", Array("k".utf8))], file: Array("value".utf8))
    form.behind = Array("\r\n--\(SentForm.boundary)\r\nContent-Disposition: form-data; name=\"key\"\r\n\r\nother".utf8)
    let outcome = try SentForm.outcome(form.body, pieces: [form.body.count])
    #expect(outcome.error == nil)
    #expect(outcome.fields.map(\.value) == [Array("k".utf8)])
    #expect(outcome.file == form.file)
  }

  @Test func onlyTheFileMayBeLong() throws {
    let long = [UInt8](repeating: 7, count: S3FormDecoder.bytesMax)
    var (fields, file, behind) = (SentForm(), SentForm(), SentForm())
    fields.fields = [("a", long)]
    file.file = long + long
    behind.behind = Array("\r\n--\(SentForm.boundary)\r\n".utf8) + long
    #expect(try SentForm.outcome(fields.body, pieces: [100_000]).error == .maxPostPreDataLengthExceeded)
    #expect(try SentForm.outcome(file.body, pieces: [100_000]).file == long + long)
    #expect(try SentForm.outcome(behind.body, pieces: [100_000]).error == .maxPostPreDataLengthExceeded)
    fields.fields = (0...S3FormDecoder.fieldsMax).map { ("\($0)", []) }
    #expect(try SentForm.outcome(fields.body, pieces: [100_000]).error == .maxPostPreDataLengthExceeded)
  }

  @Test(
    arguments: [
      ("--b0\r\n\r\nvalue\r\n--b0--", .malformedPOSTRequest), ("--b0 x\r\n", .malformedPOSTRequest),
      ("--b0\r\nContent-Disposition: attachment; name=\"file\"\r\n\r\n\r\n--b0--", .malformedPOSTRequest),
      ("--b0\r\nContent-Disposition: form-data; name=\"file\r\n\r\n\r\n--b0--", .malformedPOSTRequest),
      ("--b0\r\nContent-Disposition: form-data; name=a; name=file\r\n\r\n\r\n--b0--", .malformedPOSTRequest),
      ("--b0\r\nContent-Disposition: form-data; name=other\r\n\r\n\r\n--b0--", .invalidArgument),
      ("--b0--", .invalidArgument),
      ("--b0 \t\r\ncontent-disposition:form-data;name=FILE;\r\n\r\n\r\n--b0--", nil),
      ("before\r\n--b0\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\n\r\n--b0--behind", nil),
    ] as [(String, S3Error.Code?)])
  func partsHaveANameAndBoundariesALine(body: String, code: S3Error.Code?) throws {
    let body = Array(body.replacing("--b0", with: "--\(SentForm.boundary)").utf8)
    #expect(try SentForm.outcome(body, pieces: [body.count]).error == code)
  }

  @Test(arguments: [
    "multipart/form-data", "multipart/form-data; boundary=", "multipart/form-data; boundary=\"a",
    "multipart/form-data; boundary=\(String(repeating: "a", count: 71))",
  ])
  func theBoundaryMustBeSaid(type: String) { expect(.malformedPOSTRequest) { try SentForm.decoder(type) } }
}
