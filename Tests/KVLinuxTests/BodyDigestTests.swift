import KVCore
import KVHTTP
import Testing

@testable import KVLinux

@Suite struct BodyDigestTests {
  /// RFC 4231 sections 4.2, 4.3 and 4.7.
  @Test(
    arguments: [
      (
        [UInt8](repeating: 0x0B, count: 20), "Hi There",
        "b0344c61d8db38535ca8afceaf0bf12b881dc200c9833da726e9376c2e32cff7"
      ),
      (
        Array("Jefe".utf8), "what do ya want for nothing?",
        "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843"
      ),
      (
        [UInt8](repeating: 0xAA, count: 131), "Test Using Larger Than Block-Size Key - Hash Key First",
        "60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54"
      ),
    ])
  func hmac(key: [UInt8], text: String, code: String) {
    #expect(Hexadecimal.digits(HMACSHA256.code(Array(text.utf8), key: key)) == code)
  }

  /// RFC 2202 section 3.
  @Test(
    arguments: [
      ([UInt8](repeating: 0x0B, count: 20), "Hi There", "b617318655057264e28bc0b6fb378c8ef146be00"),
      (Array("Jefe".utf8), "what do ya want for nothing?", "effcdf6ae5eb2fa2d27416d5f184df9c259a7c79"),
      (
        [UInt8](repeating: 0xAA, count: 80), "Test Using Larger Than Block-Size Key - Hash Key First",
        "aa4ae5e15272d00e95705637ce8a3b55ed402112"
      ),
    ])
  func hmacOfSHA1(key: [UInt8], text: String, code: String) {
    #expect(Hexadecimal.digits(HMACSHA1.code(Array(text.utf8), key: key)) == code)
  }

  /// RFC 3720 appendix B.4.
  @Test(
    arguments: [
      ([UInt8](repeating: 0, count: 32), [0x8A, 0x91, 0x36, 0xAA]),
      ([UInt8](repeating: 0xFF, count: 32), [0x62, 0xA8, 0xAB, 0x43]),
      (Array(0..<32), [0x46, 0xDD, 0x79, 0x4E]), (Array((0..<32).reversed()), [0x11, 0x3F, 0xDB, 0x5C]),
      (Array("123456789".utf8), [0xE3, 0x06, 0x92, 0x83]), ([], [0, 0, 0, 0]),
    ] as [([UInt8], [UInt8])])
  func crc32c(bytes: [UInt8], sum: [UInt8]) {
    for split in 0...bytes.count {
      let crc = BodyDigest(.crc32c)
      Array(bytes[..<split]).withBytes { crc.update($0) }
      Array(bytes[split...]).withBytes { crc.update($0) }
      #expect(crc.finish() == sum)
    }
  }

  /// RFC 9530 appendix D and RFC 1321 appendix A.5.
  @Test(arguments: [
    ("Repr-Digest", "sha-256=:X48E9qOokqqrvdts8nOJRJN3OWDUoyWxBf7kbu9DBPE=:", "{\"hello\": \"world\"}"),
    (
      "Repr-Digest",
      "sha-512=:WZDPaVn/7XgHaAy8pmojAkGWoRx2UFChF41A2svX+TaPm+AbwAgBWnrIiYllu7BNNyealdVLvRwEmTHWXvJwew==:",
      "{\"hello\": \"world\"}"
    ),
    ("Content-MD5", "kAFQmDzST7DWlj99KOF/cg==", "abc"), ("Content-Digest", "crc32c=:4waSgw==:", "123456789"),
    ("Content-Digest", "crc32=:y/Q5Jg==:", "123456789"), ("Content-Digest", "crc64nvme=:rosUhgp5mIg=:", "123456789"),
    ("Repr-Digest", "sha=:qZk+NkcGgWq6PiVxeFDCbJzQ2J0=:", "abc"),
    // As awscrt computes them.
    ("Repr-Digest", "xxhash64=:jLhB20DmroM=:", "123456789"), ("Repr-Digest", "xxhash3=:ctyxi2ehff8=:", "123456789"),
    ("Repr-Digest", "xxhash128=:MxGUd+3l3NXpcWQnaB1YYA==:", "123456789"),
  ])
  func aDigestThatIsRightPassesAndAnotherDoesNot(name: String, value: String, text: String) throws {
    var fields = HTTPFields()
    fields.append(name, value)
    var request = ValueRequest(.put, try Key("a".utf8))
    request.options.digests = try StatedDigest.parse(fields)
    for (body, isRight) in [(text, true), (text + " ", false), ("", false)] {
      let digests = BodyDigests(request)
      for byte in body.utf8 { [byte].withBytes { digests.update($0) } }
      var failure: Failure?
      do throws(Failure) { _ = try digests.finish(request) } catch { failure = error }
      #expect((failure == nil) == isRight)
      if let failure { #expect(failure.message.hasPrefix("PUT a: \(name): the ")) }
    }
  }

  @Test func whatIsWantedIsComputed() throws {
    var request = ValueRequest(.put, try Key("a".utf8))
    request.options.digests = try StatedDigest.parse(["Content-MD5": "kAFQmDzST7DWlj99KOF/cg=="])
    request.options.wantedDigests = [.md5, .crc32]
    let digests = BodyDigests(request)
    Array("abc".utf8).withBytes { digests.update($0) }
    #expect(StatedDigest.dictionary(try digests.finish(request)) == "md5=:kAFQmDzST7DWlj99KOF/cg==:, crc32=:NSRBwg==:")
  }
}
