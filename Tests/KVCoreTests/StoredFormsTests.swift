import KVCore
import Testing

/// A release that cannot read a rule drops all access keys and rules. docs/internals/formats.md says how to add a stored form.
@Suite struct StoredFormsTests {
  /// The kinds of rules that 0.10.0 reads. A further kind must raise `format` while it is stored, and gets a list of its own here.
  private static let kindsOfEveryFormat: ClosedRange<UInt8> = 1...11

  @Test func noKindOfRuleIsAddedWithoutAFormat() {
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
    #expect(known == Array(Self.kindsOfEveryFormat))
  }
}
