import KVCore
import KVHTTP
import KVLinux

/// A point in time with millisecond precision, which is the precision of version times.
struct Moment: Comparable, Sendable, CustomStringConvertible {
  /// Milliseconds since the start of 1970, UTC.
  let milliseconds: Int64

  init(milliseconds: Int64) { self.milliseconds = min(max(milliseconds, 0), HTTPDate.millisecondsMax) }

  /// The current time by this machine's clock.
  static var now: Moment { Moment(milliseconds: Instant.wallMilliseconds) }

  /// Reads `2026-01-31T12:00:00.123Z`. The fraction and the seconds may be left out, a blank may stand for the T, and
  /// an offset such as `+02:00` for the Z. A time without a zone is refused, since a wrong guess would be off by hours.
  init?(_ text: [UInt8]) {
    guard text.count > 16, "T ".utf8.contains(text[10]) else { return nil }
    var (whole, rest, fraction) = (Array(text[..<10] + "T".utf8 + text[11..<16]), text[16...], 0)
    let hasSeconds = rest.first == UInt8(ascii: ":")
    whole += hasSeconds ? Array(rest.prefix(3)) : Array(":00".utf8)
    rest = rest.dropFirst(hasSeconds ? 3 : 0)
    if hasSeconds, rest.first == UInt8(ascii: ".") {
      let digits = Array(rest.dropFirst().prefix(while: HTTPByte.isDigit))
      guard !digits.isEmpty, let number = Int(decimalDigits: Array((digits + "00".utf8).prefix(3))) else { return nil }
      (fraction, rest) = (number, rest.dropFirst(digits.count + 1))
    }
    guard let date = HTTPDate(timestamp: whole + "Z".utf8), let offset = Self.offsetSeconds(Array(rest)) else {
      return nil
    }
    self.init(milliseconds: Int64(date.secondsSince1970 - offset) * 1000 + Int64(fraction))
  }

  private static func offsetSeconds(_ zone: [UInt8]) -> Int? {
    if zone.elementsEqual("Z".utf8) { return 0 }
    guard zone.count == 6, "+-".utf8.contains(zone[0]), zone[3] == UInt8(ascii: ":"),
      let hours = Int(decimalDigits: Array(zone[1..<3])), let minutes = Int(decimalDigits: Array(zone[4...])),
      hours < 24, minutes < 60
    else { return nil }
    return (hours * 3600 + minutes * 60) * (zone[0] == UInt8(ascii: "-") ? -1 : 1)
  }

  /// Estimates the cluster's time from the Date field of a response that arrived between two readings of this machine's
  /// clock. The local clock is more precise, so it is used if it agrees with the field.
  init(date: HTTPDate?, askedAt: Moment, answeredAt: Moment) {
    guard let start = date?.millisecondsSince1970,
      answeredAt.milliseconds < start || askedAt.milliseconds >= start + 1000
    else {
      self = answeredAt
      return
    }
    self.init(milliseconds: start + 500)
  }

  func earlier(bySeconds seconds: Int) -> Moment { Moment(milliseconds: milliseconds - Int64(seconds) * 1000) }

  var description: String { HTTPDate.timestamp(milliseconds: milliseconds) }

  static func < (left: Moment, right: Moment) -> Bool { left.milliseconds < right.milliseconds }
}

/// The argument of `--since`: a time span before now, or an absolute time.
enum PastTime: Equatable, Sendable {
  case ago(seconds: Int)
  case at(Moment)

  init(parsing text: String) throws(SettingError) {
    if let moment = Moment(Array(text.utf8)) {
      self = .at(moment)
    } else if let seconds = try? Expiry.seconds(withUnit: text) {
      self = .ago(seconds: seconds)
    } else {
      throw SettingError(
        expected: "a time span such as 90s, 2h or 3d, or a time with its zone such as 2026-01-31T12:00:00Z")
    }
  }

  func moment(now: Moment) -> Moment {
    switch self {
    case .ago(let seconds): now.earlier(bySeconds: seconds)
    case .at(let moment): moment
    }
  }
}

extension Expiry {
  /// Parses a time span whose unit is required, because a user who writes 7 may mean days.
  static func seconds(withUnit text: String) throws(SettingError) -> Int {
    guard text.last?.isLetter == true else {
      throw SettingError(expected: "a time span with its unit, such as 12h or 7d")
    }
    return try seconds(in: text)
  }
}
