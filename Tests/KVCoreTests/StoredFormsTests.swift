import Testing

@testable import KVCore

/// A release that cannot read a rule drops all access keys and rules. docs/internals/formats.md says how to add a stored form.
@Suite struct StoredFormsTests {
  /// The kinds of rules that the previous release reads. A further kind must wait for `ClusterLevel.require`.
  private static let kindsOfPreviousRelease: ClosedRange<UInt8> = 1...11

  @Test func noKindOfRuleIsAddedWithoutALevel() {
    let known = (UInt8.min...UInt8.max).filter { kind in
      var writer = ByteWriter()
      writer.write("")
      writer.write([kind]) { writer, kind in
        writer.write("prefix/")
        writer.write(false)
        writer.write(kind)
      }
      var reader = ByteReader(writer.bytes)
      do throws(ByteReader.Malformed) { _ = try SharedSettings(reading: &reader) } catch {
        return !"\(error)".contains("a rule of kind")
      }
      return true
    }
    #expect(known == Array(Self.kindsOfPreviousRelease))
  }

  @Test func aTemporaryKeepRuleIsStoredAmongTheExtensions() throws {
    var settings = SharedSettings()
    settings.set(.keep(seconds: 60), for: Array("a/".utf8))
    settings.set(.temporaryKeep(TemporaryKeep(seconds: 90, closedAtMilliseconds: 5)), for: Array("b/".utf8))
    settings.set(.quota(bytes: 1 << 30), for: Array("c/".utf8))
    var writer = ByteWriter()
    settings.write(to: &writer)
    var reader = ByteReader(writer.bytes)
    #expect(try SharedSettings(reading: &reader) == settings)

    // The list of rules follows the text of the access keys.
    reader = ByteReader(writer.bytes)
    _ = try reader.bytes(max: 0)
    #expect(try reader.list(max: 3, PrefixRule.init(reading:)).map(\.kind) == [.keep, .quota])
  }
}
