import KVS3
import Testing

struct S3ErrorTests {
  @Test func whatComesFromOutsideIsEscaped() {
    let error = S3Error(.noSuchKey, "a < b & \"c\"")
    let text = String(
      decoding: error.document(resource: "/b/</Code>\u{1}", requestID: "7", nodeName: "node1"), as: UTF8.self)
    #expect(
      text == """
        <?xml version="1.0" encoding="UTF-8"?>
        <Error><Code>NoSuchKey</Code><Message>a &lt; b &amp; &quot;c&quot;</Message>\
        <Resource>/b/&lt;/Code&gt;\u{FFFD}</Resource><RequestId>7</RequestId><HostId>node1</HostId></Error>
        """)
  }

  @Test(arguments: S3BucketSetting.allCases)
  func aQuestionAboutABucketIsAnsweredOrNotFound(setting: S3BucketSetting) {
    do throws(S3Error) {
      #expect(try setting.document(region: "us-east-1").starts(with: "<?xml".utf8))
    } catch {
      #expect(error.status == 404)
    }
  }

  @Test func onlyTheFirstRegionHasNoName() throws {
    let text = String(decoding: try S3BucketSetting.location.document(region: "eu"), as: UTF8.self)
    #expect(text.hasSuffix(">eu</LocationConstraint>"))
    let first = String(decoding: try S3BucketSetting.location.document(region: "us-east-1"), as: UTF8.self)
    #expect(first.hasSuffix("\"></LocationConstraint>"))
  }
}
