import KVCore
import KVFollow
import KVHTTP
import KVLinux
import KVS3
import Testing

/// What another store answers, and the file with its access key.
@Suite struct SourceDocumentTests {
  private static let entry =
    "<LastModified>2001-09-09T01:46:40.074Z</LastModified><ETag>&#34;ab-2&#34;</ETag><Size>5</Size>"

  private func page(_ content: String, root: String = "ListBucketResult", isOfVersions: Bool = false) throws
    -> SourcePage
  {
    try SourcePage(
      try XMLDocument.parse(Array("<\(root)>\(content)</\(root)>".utf8)),
      answering: SourceListRequest(bucket: "photos", prefix: Array("a".utf8), listsVersions: isOfVersions))
  }

  private func text(_ target: HTTPTarget?) -> String {
    var bytes: [UInt8] = []
    target?.encode(into: &bytes)
    return String(decoding: bytes, as: UTF8.self)
  }

  @Test(arguments: [("<EncodingType>url</EncodingType>", "photos/a b+\n"), ("", "photos/a+b%2B%0A")])
  func decodesKeysOnlyIfTheStoreHasEncodedThem(encoding: String, key: String) throws {
    let page = try page(
      "<IsTruncated>false</IsTruncated><Contents><Key>a+b%2B%0A</Key>\(Self.entry)</Contents>\(encoding)")
    let fingerprint = Fingerprint(storedAtMilliseconds: 1_000_000_000_074, byteCount: 5, entityTag: "ab-2")
    #expect(page.versions == [SourceVersion(key: Array(key.utf8), id: nil, fingerprint, isCurrent: true)])
    #expect(page.next == nil)
  }

  /// Returns where the listing continues after a page of versions that ends with `key`, or is empty.
  private func position(after key: String?, marker: String) throws -> [String] {
    let entry = key.map {
      "<Version><Key>\($0)</Key><VersionId>last</VersionId><IsLatest>true</IsLatest>\(Self.entry)</Version>"
    }
    let page = try page(
      "<EncodingType>url</EncodingType><IsTruncated>true</IsTruncated><NextKeyMarker>\(marker)</NextKeyMarker>"
        + "<NextVersionIdMarker>next</NextVersionIdMarker>\(entry ?? "")", root: "ListVersionsResult",
      isOfVersions: true)
    return text(page.next?.target).split(separator: "&").filter { $0.contains("marker=") }.map {
      String($0.drop { $0 != "=" }.dropFirst())
    }
  }

  @Test(
    arguments: [
      // S3 encodes the marker, and Ceph's gateway does not.
      ("a%257A", "a%257A", ["a%257A", "next"]), ("a%257A", "a%7A", ["a%257A", "next"]),
      ("a%25", "a%", ["a%25", "next"]), ("a%2Bb", "a+b", ["a%2Bb", "next"]),
      // MinIO appends the name of its cache.
      ("a", "a[minio_cache:v2]", ["a%5Bminio_cache%3Av2%5D", "next"]),
      // A marker beyond the page would skip keys.
      ("a", "az", ["a", "last"]),
      // An empty page has nothing to compare with, so the earlier reading is used.
      (nil, "a%7A", ["a%257A", "next"]), (nil, "a+b", ["a%20b", "next"]),
    ] as [(String?, String, [String])])
  func checksTheMarkerAgainstThePage(key: String?, marker: String, wanted: [String]) throws {
    #expect(try position(after: key, marker: marker) == wanted)
  }

  @Test(arguments: ["", "<ETag/>", "<ETag>&#34;&#34;</ETag>"])
  func takesAnEntryWithoutAnETagForAValue(tag: String) throws {
    let entry = Self.entry.replacing("<ETag>&#34;ab-2&#34;</ETag>", with: tag)
    let page = try page("<IsTruncated>false</IsTruncated><Contents><Key>a</Key>\(entry)</Contents>")
    #expect(page.versions.map(\.fingerprint.lacksTag) == [true])
  }

  @Test(arguments: [("GLACIER", true), ("DEEP_ARCHIVE", true), ("GLACIER_IR", false), ("STANDARD", false)])
  func recognizesArchivedValues(name: String, isArchived: Bool) throws {
    let entry = "<Key>a</Key>\(Self.entry)<StorageClass>\(name)</StorageClass>"
    let page = try page("<IsTruncated>false</IsTruncated><Contents>\(entry)</Contents>")
    #expect(page.versions.map(\.isArchived) == [isArchived])
  }

  @Test func goesOnWhereAPageOfVersionsEnds() throws {
    let page = try page(
      "<EncodingType>url</EncodingType><IsTruncated>true</IsTruncated>"
        + "<NextKeyMarker>a%5Bminio_cache%3Ax+y%5D</NextKeyMarker>"
        + "<NextVersionIdMarker>7</NextVersionIdMarker><DeleteMarker><Key>a</Key><VersionId>8</VersionId><IsLatest>true</IsLatest>"
        + "\(Self.entry)</DeleteMarker><Version><Key>a</Key><VersionId>null</VersionId><IsLatest>false</IsLatest>\(Self.entry)</Version>",
      root: "ListVersionsResult", isOfVersions: true)
    #expect(page.versions.map(\.fingerprint.isMarker) == [true, false])
    #expect(page.versions.map(\.sourceMetadata.isNull) == [false, true])
    #expect(
      text(page.next?.target)
        == "/photos?encoding-type=url&key-marker=a%5Bminio_cache%3Ax%20y%5D&max-keys=1000&prefix=a"
        + "&version-id-marker=7&versions="
    )
  }

  @Test(arguments: [
    "", "<IsTruncated>true</IsTruncated>", "<IsTruncated>true</IsTruncated><NextContinuationToken/>",
    "<IsTruncated>false</IsTruncated><Contents><Key>a</Key></Contents>",
    "<IsTruncated>false</IsTruncated><Contents><Key>other</Key>\(entry)</Contents>",
    "<IsTruncated>false</IsTruncated><EncodingType>url</EncodingType><Contents><Key>a%</Key>\(entry)</Contents>",
  ])
  func refusesAPageThatMayHideKeys(content: String) {
    #expect(throws: UnreadableResponse.self) { try page(content) }
  }

  @Test func putsMarkersAmongTheirValuesIfTheStoreListsThemApart() throws {
    let entries = [
      ("Version", "a", 3), ("Version", "a", 1), ("Version", "ab", 4), ("DeleteMarker", "a", 2),
      ("DeleteMarker", "ab", 5),
    ]
    let text = entries.map { kind, key, id in
      "<\(kind)><Key>\(key)</Key><VersionId>\(id)</VersionId><IsLatest>\(id % 2 == 1 && id > 1)</IsLatest>"
        + "\(Self.entry.replacing(".074", with: ".\(id)"))</\(kind)>"
    }
    let page = try page(
      "<IsTruncated>false</IsTruncated>\(text.joined())", root: "ListVersionsResult", isOfVersions: true)
    #expect(page.versions.map(\.id) == ["3", "2", "1", "5", "4"])
  }

  @Test func doesNotTakeObjectsForVersions() {
    #expect(throws: UnreadableResponse.self) { try page("<IsTruncated>false</IsTruncated>", isOfVersions: true) }
  }

  @Test(arguments: [
    "aws_access_key_id=id\naws_secret_access_key=a=b#c",
    "[old]\r\naws_access_key_id = id\r\naws_secret_access_key = a=b#c\r\n",
    "\u{FEFF}# keys\n[x]\naws_access_key_id = no\n\n [ default ]\n; id\nAWS_ACCESS_KEY_ID\t= id \naws_secret_access_key = a=b#c\n",
  ])
  func readsAKeyFile(contents: String) throws {
    #expect(try S3Credentials(parsing: Array(contents.utf8)) == S3Credentials(accessKey: "id", secret: "a=b#c"))
  }

  @Test(arguments: [
    "", "hush", "aws_secret_access_key = hush", "[a]\n[b]\naws_access_key_id = id\naws_secret_access_key = hush",
    "aws_access_key_id = id\naws_secret_access_key = \"hush\"",
    "aws_access_key_id = id\naws_secret_access_key = hush # old",
  ])
  func refusesAKeyFileWithoutQuotingIt(contents: String) {
    let error = #expect(throws: CredentialsError.self) { try S3Credentials(parsing: Array(contents.utf8)) }
    #expect(error?.description.contains("hush") == false)
  }

  @Test func signsSoThatANodeAgrees() throws {
    let hashes = S3Hashes(
      sha256: SHA256.digest, hmac: { HMACSHA256.code($0, key: $1) }, hmacSHA1: { HMACSHA1.code($0, key: $1) })
    let target = HTTPTarget(s3: Array("photos/../a b+é//".utf8), ["versionId": Array("x y".utf8), "tagging": []])
    #expect(text(target) == "/photos/../a%20b%2B%C3%A9//?tagging=&versionId=x%20y")
    var head = HTTPRequestHead(method: "GET", target: target, fields: ["Host": "minio:9000", "Range": "bytes=1-"])
    S3Credentials(accessKey: "id", secret: "secret").sign(&head, at: .now, hashes)
    let authorization = try #require(try S3Authorization(head))
    _ = try authorization.verify(secret: "secret", head, now: .now, hashes)
    #expect(throws: S3Error.self) { try authorization.verify(secret: "other", head, now: .now, hashes) }
  }

  private func settings(_ documents: [BucketSettings.Kind: String]) throws -> BucketSettings {
    var settings = BucketSettings(of: "photos")
    for kind in BucketSettings.Kind.allCases {
      guard let text = documents[kind].map({ Array($0.utf8) }) else { continue }
      try settings.add(kind, text, try? XMLDocument.parse(text))
    }
    return settings
  }

  private static let expiry = "<Status>Enabled</Status><Filter/><Expiration><Days>2</Days></Expiration>"
  private static let transition = "<Transition><Days>1</Days><StorageClass>COLD</StorageClass></Transition>"

  @Test func keepsWhatItCanOfALifecycleAndNothingOfAPolicyForUsers() throws {
    let settings = try settings([
      .lifecycle: "<LifecycleConfiguration><Rule><ID>both</ID>\(Self.expiry)\(Self.transition)</Rule>"
        + "<Rule><ID>odd</ID>\(Self.expiry)<Odd/></Rule></LifecycleConfiguration>",
      .policy:
        #"{"Statement":[{"Effect":"Allow","Principal":{"AWS":["ann"]},"Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/*"}]}"#,
    ])
    #expect(settings.settings.mapValues(\.effects) == [.lifecycle: ["photos/ expires after 2d"]])
    #expect(
      settings.losses.map { $0.prefix { $0 != ":" } } == [
        "the transitions of the lifecycle rule 'both'", "the lifecycle rule 'odd'", "its policy",
      ])
  }

  @Test func givesABucketInUseOnlyWhatItsVersionsNeed() throws {
    let source = try settings([
      .versioning: "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
      .lifecycle: "<LifecycleConfiguration><Rule>\(Self.expiry)</Rule></LifecycleConfiguration>",
    ])
    let none = try settings([:])
    #expect(source.plan(for: none, isEmpty: true) == ([.versioning, .lifecycle], []))
    #expect(source.plan(for: none, isEmpty: false) == ([.versioning], [.lifecycle]))
    #expect(source.plan(for: source, isEmpty: true) == ([], []))
  }

  @Test func failsIfVersioningCannotBeUnderstood() {
    #expect(throws: UnreadableResponse.self) { try settings([.versioning: "<html/>"]) }
  }
}
