import KVHTTP
import KVLinux
import KVS3
import Testing

struct AWSChunkDecoderTests {
  /// A body, and what its head says of it.
  struct Sent: Sendable, CustomTestStringConvertible {
    var testDescription: String { payload }
    let payload: String
    let signature: String
    /// The size lines of two chunks and of the last, and what follows that.
    let lines: [String]
    var trailers = HTTPFields()
  }

  /// The examples in AWS's description of signed chunks: 65 KiB of the letter a.
  static let examples = [
    Sent(
      payload: "STREAMING-AWS4-HMAC-SHA256-PAYLOAD",
      signature: "4f232c4386841ef735655705268965c44a0e4690baa4adea153f7db9fa80a0a9",
      lines: [
        "10000;chunk-signature=ad80c730a21e5b8d04586a2213dd63b9a0e99e0e2307b0ade35a65485a288648",
        "400;chunk-signature=0055627c9e194cb4542bae2aa5492e3c1575bbb81b612b7d234b86a503ef5497",
        "0;chunk-signature=b6c6ea8a5354eaf15b3cb7646744f4275b71ea724fed81ceb9323e279d449df9", "",
      ]),
    Sent(
      payload: "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER",
      signature: "106e2a8a18243abcf37539882f36619c00e2dfc72633413f02d3b74544bfeb8e",
      lines: [
        "10000;chunk-signature=b474d8862b1487a5145d686f57f013e54db672cee1c953b3010fb58501ef5aa2",
        "400;chunk-signature=1c1344b170168f8e65b41376b44b20fe354e373826ccbbe2c1d40a8cae51e5c7",
        "0;chunk-signature=2ca2aba2005185cf7159c6277faf83795951dd77a3a99e6e65d5c9f85863f992",
        "x-amz-checksum-crc32c:sOO8/Q==",
        "x-amz-trailer-signature:d81f82fc3505edab99d459891051a732e8730629a2e4a59689829ca17fe2e435", "",
      ], trailers: ["x-amz-checksum-crc32c": "sOO8/Q=="]),
  ]

  private static func decoder(_ sent: Sent) throws -> AWSChunkDecoder {
    var fields: HTTPFields = [
      "Host": "s3.amazonaws.com", "x-amz-storage-class": "REDUCED_REDUNDANCY", "Content-Encoding": "aws-chunked",
      "x-amz-decoded-content-length": "66560", "Content-Length": "66824",
    ]
    for trailer in sent.trailers { fields.append("x-amz-trailer", trailer.name) }
    let names =
      "content-encoding;\(sent.trailers.isEmpty ? "content-length;" : "")host;x-amz-content-sha256;x-amz-date;"
      + "x-amz-decoded-content-length;x-amz-storage-class\(sent.trailers.isEmpty ? "" : ";x-amz-trailer")"
    let head = try Example.head(
      "PUT /examplebucket/chunkObject.txt", payload: sent.payload, names: names, signature: sent.signature, fields)
    let (authorization, seed) = try Example.verify(head)
    return try #require(try AWSChunkDecoder(head, authorization.payload, seed))
  }

  private static func body(_ lines: [String], separator: String = "\r\n") -> [UInt8] {
    var body: [UInt8] = []
    for (index, line) in lines.enumerated() {
      body += Array((line + separator).utf8)
      if index < 2 {
        body += [UInt8](repeating: UInt8(ascii: "a"), count: index == 0 ? 65_536 : 1024) + Array("\r\n".utf8)
      }
    }
    return body
  }

  @Test(arguments: examples, [1_000_000, 1000, 7]) func signedChunksAreTakenApart(sent: Sent, pieceBytes: Int) throws {
    let (data, trailers) = try decode(Self.body(sent.lines), by: Self.decoder(sent), pieceBytes: pieceBytes)
    #expect(data == [UInt8](repeating: UInt8(ascii: "a"), count: 66_560))
    #expect(trailers == sent.trailers)
  }

  /// Clients sign their chunks even if the node has no secret to check them with.
  @Test(arguments: examples) func withoutASeedSignaturesArePassedOver(sent: Sent) throws {
    var fields: HTTPFields = ["Host": "h", "x-amz-decoded-content-length": "66560"]
    for trailer in sent.trailers { fields.append("x-amz-trailer", trailer.name) }
    let payload = S3Payload.chunks(isSigned: true, hasTrailer: !sent.trailers.isEmpty)
    let decoder = try #require(try AWSChunkDecoder(try Example.head("PUT /b/k", fields), payload, nil))
    let (data, trailers) = try decode(Self.body(sent.lines), by: decoder)
    #expect(data.count == 66_560)
    #expect(trailers == sent.trailers)
  }

  @Test(arguments: examples) func whatWasChangedOnTheWayIsNoticed(sent: Sent) throws {
    var body = Self.body(sent.lines)
    body[66_000] ^= 1
    expect(.signatureDoesNotMatch) { try decode(body, by: Self.decoder(sent)) }
    let swapped = [sent.lines[0], sent.lines[1].replacing("=", with: "=0")] + sent.lines.dropFirst(2)
    expect(.signatureDoesNotMatch) { try decode(Self.body(swapped), by: Self.decoder(sent)) }
  }

  @Test func aTrailerThatIsNotSignedIsNotTaken() throws {
    let sent = Self.examples[1]
    let other = sent.lines.map { $0.replacing("sOO8", with: "sOO9") }
    expect(.signatureDoesNotMatch) { try decode(Self.body(other), by: Self.decoder(sent)) }
    let without = Array(sent.lines.filter { !$0.hasPrefix("x-amz-trailer") })
    expect(.incompleteBody) { try decode(Self.body(without), by: Self.decoder(sent)) }
  }

  private static func unsigned(_ length: Int) throws -> AWSChunkDecoder {
    let head = try Example.head(
      "PUT /b/k",
      ["Host": "h", "x-amz-decoded-content-length": "\(length)", "X-Amz-Trailer": "x-amz-checksum-crc32"])
    return try #require(try AWSChunkDecoder(head, .chunks(isSigned: false, hasTrailer: true), nil))
  }

  /// As botocore ends a body, as minio-go does, and with a signature that the head did not announce.
  @Test(arguments: [
    "3\r\nbar\r\n0\r\nx-amz-checksum-crc32:dv+Mqg==\r\n\r\n",
    "3\r\nbar\r\n0\r\nx-amz-checksum-crc32:dv+Mqg==\n\r\n\r\n",
    "1;chunk-signature=0\r\nb\r\n2\r\nar\r\n0\r\nX-Amz-Checksum-Crc32: dv+Mqg== \r\n\r\n",
  ])
  func unsignedChunksMayEndInSeveralWays(body: String) throws {
    let (data, trailers) = try decode(Array(body.utf8), by: Self.unsigned(3))
    #expect(data == Array("bar".utf8))
    #expect(trailers["x-amz-checksum-crc32"] == "dv+Mqg==")
  }

  @Test(
    arguments: [
      ("3\r\nbar\r\n0\r\n\r\n", .invalidRequest), ("3\r\nbar\r\n", .incompleteBody),
      ("2\r\nba\r\n0\r\nx-amz-checksum-crc32:a\r\n\r\n", .incompleteBody),
      ("4\r\nbarb", .invalidRequest), ("3\r\nbarb\r\n", .invalidRequest), ("x\r\n", .invalidRequest),
      ("\r\n", .invalidRequest),
      ("-3\r\nbar\r\n", .invalidRequest), ("fffffffffffffffff\r\n", .invalidRequest),
      ("3\r\nbar\r\n0\r\nx-amz-checksum-sha1:a\r\n\r\n", .invalidRequest),
      ("3\r\nbar\r\n0\r\nx-amz-checksum-crc32:a\r\n\r\n3\r\n", .invalidRequest),
      ("3\r\nbar\r\n0\r\n\(String(repeating: "x", count: 5000))", .invalidRequest),
    ] as [(String, S3Error.Code)])
  func whatIsNotAsAnnouncedIsRefused(body: String, code: S3Error.Code) throws {
    expect(code) { try decode(Array(body.utf8), by: Self.unsigned(3)) }
  }

  @Test func theLengthMustBeKnown() throws {
    let head = try Example.head("PUT /b/k", ["Host": "h"])
    expect(.missingContentLength) { try AWSChunkDecoder(head, .chunks(isSigned: false, hasTrailer: false), nil) }
    #expect(try AWSChunkDecoder(head, .unsigned, nil) == nil)
  }
}

/// Takes a body apart as a caller with a socket would.
func decode(
  _ body: [UInt8], by decoder: AWSChunkDecoder, pieceBytes: Int = 1_000_000
) throws -> (data: [UInt8], trailers: HTTPFields) {
  var decoder = decoder
  var (data, chunk): ([UInt8], [UInt8]) = ([], [])
  for start in stride(from: 0, to: body.count, by: pieceBytes) {
    var piece = body[start..<min(start + pieceBytes, body.count)]
    while !piece.isEmpty {
      switch try decoder.next(piece.span) {
      case .needMore(let framingBytes): piece = piece.dropFirst(framingBytes)
      case .data(let framingBytes, let remainingBytes):
        let part = piece.dropFirst(framingBytes).prefix(remainingBytes)
        piece = piece.dropFirst(framingBytes + part.count)
        decoder.advance(dataBytes: part.count)
        chunk += part
      case .digest:
        try decoder.check(digest: SHA256.digest(chunk))
        data += chunk
        chunk = []
      }
    }
  }
  return (data + chunk, try decoder.finish())
}
