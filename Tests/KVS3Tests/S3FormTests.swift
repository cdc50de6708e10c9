import KVCore
import KVHTTP
import KVS3
import Testing

/// Reads a form that was sent to the bucket `bbb`.
func form(_ fields: [(String, String)], fileName: String = "a.png", bucket: String = "bbb") throws -> S3Form {
  var (decoder, file) = (try SentForm.decoder(), [UInt8]())
  let sent = SentForm(fields: fields.map { ($0, Array($1.utf8)) }, fileName: fileName)
  try decoder.decode(sent.body, to: &file)
  return try S3Form(decoder, bucket: bucket)
}

struct S3FormTests {
  @Test(arguments: [
    ("a/${filename}", "b.png", "a/b.png"), ("${filename}${filename}", "C:\\x\\b", "bb"), ("k", "b", "k"),
    ("a/${filename}", "x/", "a/"), ("$filename", "b", "$filename"),
  ])
  func theNameOfTheFileMayBePartOfTheKey(key: String, fileName: String, expected: String) throws {
    #expect(try form([("Key", key)], fileName: fileName).key == Array(expected.utf8))
  }

  @Test func aFormComesToAPUT() throws {
    let sent = try form([
      ("key", "a b"), ("acl", "private"), ("Content-Type", " text/plain "), ("x-amz-meta-Name", "${filename} é"),
      ("x-amz-checksum-crc32", "AAAAAA=="), ("x-amz-copy-source", "bbb/other"), ("x-amz-security-token", "t"),
      ("x-ignore-a", "1"), ("x-ignore-a", "2"), ("If-Match", "*"),
    ])
    let head = try sent.head()
    #expect(head.method == "PUT" && head.target.path == Array("/bbb/a%20b".utf8))
    #expect(
      head.fields == [
        "Transfer-Encoding": "chunked", "x-amz-acl": "private", "content-type": "text/plain",
        "x-amz-checksum-crc32": "AAAAAA==", "x-amz-meta-name": "a.png \u{C3}\u{A9}",
      ])
    #expect(try S3Request(head).action == .putObject)
    let encrypted = try form([("key", "k"), ("x-amz-server-side-encryption", "AES256")]).head()
    guard case .notImplemented = try S3Request(encrypted).action else { return #expect(Bool(false)) }
  }

  @Test(
    arguments: [
      ([("acl", "private")], .invalidArgument), ([("key", "")], .invalidArgument),
      ([("key", "${filename}")], .invalidArgument),
      ([("key", "a"), ("KEY", "b")], .invalidArgument), ([("key", "\u{85}")], nil),
      ([("key", String(repeating: "a", count: 1021))], .keyTooLong),
      ([("key", "a"), ("x-amz-meta-a", "a\nb")], .invalidArgument),
      ([("key", "a"), ("x-amz-meta-a b", "")], .invalidArgument),
      ([("key", "a"), ("b", String(repeating: "${filename}", count: 1000))], nil),
    ] as [([(String, String)], S3Error.Code?)])
  func whatCannotBeStoredIsRefused(fields: [(String, String)], code: S3Error.Code?) throws {
    guard let code else { return _ = try form(fields, fileName: "").head() }
    expect(code) { try form(fields, fileName: "").head() }
  }

  @Test func theNameOfTheFileMakesNoFieldLong() {
    let name = String(repeating: "n", count: 1000)
    expect(.maxPostPreDataLengthExceeded) {
      try form([("key", "a"), ("b", String(repeating: "${filename}", count: 100))], fileName: name)
    }
  }

  @Test(
    arguments: [
      ([], 204, "http://h/bbb/k"), ([("success_action_status", "200")], 200, "http://h/bbb/k"),
      ([("success_action_status", "404")], 204, "http://h/bbb/k"),
      ([("success_action_status", "201")], 201, "http://h/bbb/k"),
      ([("success_action_redirect", "https://a/b?c")], 303, "https://a/b?c&bucket=bbb&key=k%26&etag=%22t%22"),
      ([("redirect", "http://a")], 303, "http://a?bucket=bbb&key=k%26&etag=%22t%22"),
      ([("redirect", "http://a\r\nb: c")], 204, "http://h/bbb/k"),
      ([("redirect", "javascript:1")], 204, "http://h/bbb/k"),
      ([("redirect", "JavaScript://%0A1")], 204, "http://h/bbb/k"), ([("redirect", "/done")], 204, "http://h/bbb/k"),
      ([("redirect", " HTTP://a/é b#c?d")], 303, "HTTP://a/%C3%A9%20b?bucket=bbb&key=k%26&etag=%22t%22#c?d"),
      (
        [("success_action_redirect", ""), ("redirect", "my.app:/a")], 303, "my.app:/a?bucket=bbb&key=k%26&etag=%22t%22"
      ),
    ] as [([(String, String)], Int, String)])
  func theFormSaysWhatItsAnswerIs(fields: [(String, String)], status: Int, location: String) throws {
    var properties = S3Properties()
    properties.tag = "t"
    let result = S3FormResult(
      location: "http://h/bbb/k", bucket: "bbb", key: Array("k&".utf8), S3Object(properties, digests: nil, nil))
    guard case .written(let head, let document) = result.response(to: try form([("key", "k")] + fields)) else {
      return #expect(Bool(false))
    }
    #expect(head.status == status)
    #expect(head.fields["Location"] == location)
    #expect(head.fields["ETag"] == "\"t\"")
    let text = """
      <?xml version="1.0" encoding="UTF-8"?>
      <PostResponse><Location>http://h/bbb/k</Location><Bucket>bbb</Bucket><Key>k&amp;</Key>\
      <ETag>&quot;t&quot;</ETag></PostResponse>
      """
    #expect(String(decoding: document, as: UTF8.self) == (status == 201 ? text : ""))
  }
}
