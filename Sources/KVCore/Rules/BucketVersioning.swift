import KVHTTP

/// The rule that gives a bucket S3's versioning. The rule's prefix is that of the bucket.
///
/// Versioning can be suspended, unless Object Lock is enabled, but the rule is only removed with its bucket.
package struct BucketVersioning: Equatable, Sendable {
  /// The retention of versions that are stored without one.
  package struct DefaultRetention: Equatable, Sendable {
    package static let daysMax = 36_500

    package let mode: VersionLock.Mode
    /// 1 to `daysMax`.
    package let days: Int
    /// Whether the client stated years, of 365 days each.
    package let isInYears: Bool

    package init(_ mode: VersionLock.Mode, days: Int, isInYears: Bool = false) {
      (self.mode, self.days, self.isInYears) = (mode, days, isInYears)
    }
  }

  /// False while versioning is suspended.
  package var isEnabled: Bool
  /// Whether Object Lock is enabled.
  package var hasLocks: Bool
  package var defaultRetention: DefaultRetention?

  package init(isEnabled: Bool, hasLocks: Bool = false, defaultRetention: DefaultRetention? = nil) {
    (self.isEnabled, self.hasLocks, self.defaultRetention) = (isEnabled, hasLocks, defaultRetention)
  }
}

extension PrefixRule {
  package var versioning: BucketVersioning? { if case .versioning(let state) = effect { state } else { nil } }
}

extension BucketVersioning: SingleFormRule {
  static let code: UInt8 = 5

  var effect: PrefixRule.Effect { .versioning(self) }

  func write(to writer: inout ByteWriter) {
    writer.write(isEnabled)
    writer.write(hasLocks)
    writer.write(defaultRetention) { writer, retention in
      writer.write(retention.mode.rawValue)
      writer.write(number: retention.days)
      writer.write(retention.isInYears)
    }
  }

  init(reading reader: inout ByteReader, code: UInt8) throws(ByteReader.Malformed) {
    self.init(isEnabled: try reader.bool(), hasLocks: try reader.bool())
    defaultRetention = try reader.optional { reader throws(ByteReader.Malformed) in
      guard let mode = VersionLock.Mode(rawValue: try reader.byte()),
        let days = try reader.number(in: 1...DefaultRetention.daysMax)
      else { throw ByteReader.Malformed("a default retention that cannot be") }
      return DefaultRetention(mode, days: days, isInYears: try reader.bool())
    }
  }

  var text: String {
    let standard = defaultRetention.map { ", by default \($0.mode) for \(Quantity.span(seconds: $0.days * 86_400))" }
    return "S3 versioning is \(isEnabled ? "enabled" : "suspended")\(hasLocks ? ", with locks" : "")\(standard ?? "")"
  }

  func addFields(to object: inout JSONObject) { object.add("state", isEnabled ? "enabled" : "suspended") }
}
