/// An HTTP date: a time with a resolution of one second, in UTC and the proleptic Gregorian calendar (RFC 9110 section
/// 5.6.7).
package struct HTTPDate: Equatable, Comparable, Sendable {
  /// Seconds since 1970-01-01 00:00:00 UTC, leap seconds not counted.
  package let secondsSince1970: Int

  package init(secondsSince1970: Int) { self.secondsSince1970 = secondsSince1970 }

  /// Truncates a time in nanoseconds to whole seconds.
  package init(nanosecondsSince1970: Int64) { self.init(secondsSince1970: Int(nanosecondsSince1970 / 1_000_000_000)) }

  package static func < (left: HTTPDate, right: HTTPDate) -> Bool { left.secondsSince1970 < right.secondsSince1970 }

  package static let dayNames = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]
  package static let longDayNames = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"]
  package static let monthNames = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]

  private static let secondsPerDay = 86_400
  private static let daysPerYear = 365
  private static let firstMoment = seconds(year: 1, month: 1, day: 1)
  private static let lastMoment = seconds(year: 10_000, month: 1, day: 1) - 1

  /// The date in the preferred format, `Sun, 06 Nov 1994 08:49:37 GMT`.
  ///
  /// The year has four digits, so dates are clamped to the years 1 to 9999.
  package var formatted: String {
    String(decoding: [UInt8](capacity: Self.byteCount) { write(to: &$0) }, as: UTF8.self)
  }

  /// The length of `formatted`.
  package static let byteCount = 29

  /// Appends the text of `formatted`.
  package func write(to text: inout OutputSpan<UInt8>) {
    let (dayNumber, second) = dayAndSecond
    let (year, month, day) = Self.date(dayNumber: dayNumber)
    text.append(text: Self.dayNames[Self.modulo(dayNumber + 4, 7)])
    text.append(HTTPByte.comma)
    text.append(HTTPByte.space)
    Self.write(day, to: &text)
    text.append(HTTPByte.space)
    text.append(text: Self.monthNames[month - 1])
    text.append(HTTPByte.space)
    Self.write(year / 100, to: &text)
    Self.write(year % 100, to: &text)
    text.append(HTTPByte.space)
    Self.write(second / 3600, to: &text)
    text.append(HTTPByte.colon)
    Self.write(second / 60 % 60, to: &text)
    text.append(HTTPByte.colon)
    Self.write(second % 60, to: &text)
    text.append(text: " GMT")
  }

  /// Appends a number as two digits.
  private static func write(_ number: Int, to text: inout OutputSpan<UInt8>) {
    text.append(UInt8(ascii: "0") + UInt8(number / 10))
    text.append(UInt8(ascii: "0") + UInt8(number % 10))
  }

  /// The date in the format of RFC 3339, `1994-11-06T08:49:37Z`, clamped to the years 1 to 9999.
  package var timestamp: String {
    let text = [UInt8](capacity: Self.dayAndTimeBytes + 1) { text in
      writeDayAndTime(to: &text)
      text.append(UInt8(ascii: "Z"))
    }
    return String(decoding: text, as: UTF8.self)
  }

  /// The length of `timestamp` without its final `Z`.
  package static let dayAndTimeBytes = 19

  /// Appends the text of `timestamp` without its final `Z`.
  package func writeDayAndTime(to text: inout OutputSpan<UInt8>) {
    let (dayNumber, second) = dayAndSecond
    let (year, month, day) = Self.date(dayNumber: dayNumber)
    func write(_ separator: Unicode.Scalar, _ number: Int) {
      text.append(UInt8(ascii: separator))
      Self.write(number, to: &text)
    }
    Self.write(year / 100, to: &text)
    Self.write(year % 100, to: &text)
    write("-", month)
    write("-", day)
    write("T", second / 3600)
    write(":", second / 60 % 60)
    write(":", second % 60)
  }

  /// Parses exactly the format of `timestamp`.
  package init?(timestamp text: [UInt8]) { self.init(text.span) }

  /// Parses a date by a template. The 14 zeros in `form` mark the digits from the year to the second; all other bytes
  /// must match literally.
  package init?(_ text: Span<UInt8>, form: String = "0000-00-00T00:00:00Z") {
    let places = form.utf8.span
    guard text.count == places.count else { return nil }
    var digits = 0
    for index in text.indices {
      let isDigit = places[index] == UInt8(ascii: "0")
      guard isDigit ? HTTPByte.isDigit(text[index]) : text[index] == places[index] else { return nil }
      if isDigit { digits = 10 * digits + Int(text[index] - UInt8(ascii: "0")) }
    }
    let (date, time) = digits.quotientAndRemainder(dividingBy: 1_000_000)
    let (year, month, day) = (date / 10_000, date / 100 % 100, date % 100)
    let (hour, minute, second) = (time / 10_000, time / 100 % 100, time % 100)
    guard year >= 1, (1...12).contains(month), (1...Self.days(inMonth: month, year: year)).contains(day),
      hour < 24, minute < 60, second < 60
    else { return nil }
    self.init(secondsSince1970: Self.seconds(year: year, month: month, day: day) + 3600 * hour + 60 * minute + second)
  }

  /// The year, which is needed to interpret two-digit years.
  package var year: Int { Self.date(dayNumber: dayAndSecond.dayNumber).year }

  /// The number of days since 1970-01-01 and the second within that day, clamped to the years 1 to 9999.
  private var dayAndSecond: (dayNumber: Int, second: Int) {
    let seconds = min(max(secondsSince1970, Self.firstMoment), Self.lastMoment)
    let second = Self.modulo(seconds, Self.secondsPerDay)
    return ((seconds - second) / Self.secondsPerDay, second)
  }

  /// Returns the seconds from 1970 to the start of a day. The year must be 1 to 10,000 and the month 1 to 12. A day
  /// beyond the end of the month overflows into the next month.
  package static func seconds(year: Int, month: Int, day: Int) -> Int {
    let daysBeforeMonth = (1..<month).reduce(0) { $0 + days(inMonth: $1, year: year) }
    return (daysBefore(year: year) + daysBeforeMonth + day - 1 - daysBefore(year: 1970)) * secondsPerDay
  }

  /// Returns the number of days in a month, allowing for leap years.
  package static func days(inMonth month: Int, year: Int) -> Int {
    switch month {
    case 2: year % 4 == 0 && (year % 100 != 0 || year % 400 == 0) ? 29 : 28
    case 4, 6, 9, 11: 30
    default: 31
    }
  }

  /// Days from the start of the year 1 to the start of a year.
  private static func daysBefore(year: Int) -> Int {
    let past = year - 1
    return past * daysPerYear + past / 4 - past / 100 + past / 400
  }

  /// Converts a number of days since 1970-01-01 to a date in the years 1 to 9999.
  private static func date(dayNumber: Int) -> (year: Int, month: Int, day: Int) {
    let days = dayNumber + daysBefore(year: 1970)
    var year = days / daysPerYear + 1
    // The estimate ignores leap days, which makes it too high by at most 7 years.
    while daysBefore(year: year) > days { year -= 1 }
    var day = days - daysBefore(year: year)
    var month = 1
    while day >= Self.days(inMonth: month, year: year) {
      day -= Self.days(inMonth: month, year: year)
      month += 1
    }
    return (year, month, day + 1)
  }

  private static func modulo(_ value: Int, _ divisor: Int) -> Int {
    let remainder = value % divisor
    return remainder < 0 ? remainder + divisor : remainder
  }
}

extension HTTPDate {
  /// Parses any of the three formats of RFC 9110 section 5.6.7. Returns nil for an invalid date, so that the field is
  /// ignored.
  ///
  /// A two-digit year means the latest such year that is at most 50 years after `now`. The day name must be valid, but
  /// is not checked against the date.
  package static func parse(_ text: String, now: HTTPDate) -> HTTPDate? {
    let text = HTTPDateText(bytes: Array(text.utf8))
    return text.fixedForm ?? text.longForm(now: now) ?? text.asctimeForm
  }
}

/// Parses the text of a date by reading its parts at fixed offsets.
private struct HTTPDateText {
  let bytes: [UInt8]

  /// `Sun, 06 Nov 1994 08:49:37 GMT`
  var fixedForm: HTTPDate? {
    guard bytes.count == 29, isOne(of: HTTPDate.dayNames, before: ", "), has(" ", at: 7), has(" ", at: 11),
      has(" ", at: 16), has(" GMT", at: 25)
    else { return nil }
    return moment(year: number(at: 12, digits: 4), month: month(at: 8), day: number(at: 5, digits: 2), clockAt: 17)
  }

  /// `Sunday, 06-Nov-94 08:49:37 GMT`
  func longForm(now: HTTPDate) -> HTTPDate? {
    guard let comma = bytes.firstIndex(of: HTTPByte.comma), bytes.count == comma + 24,
      isOne(of: HTTPDate.longDayNames, before: ", "), has("-", at: comma + 4), has("-", at: comma + 8),
      has(" ", at: comma + 11), has(" GMT", at: comma + 20), let shortYear = number(at: comma + 9, digits: 2)
    else { return nil }
    let latestYear = now.year + 50
    let year = latestYear - (latestYear - shortYear) % 100
    return moment(
      year: year, month: month(at: comma + 5), day: number(at: comma + 2, digits: 2), clockAt: comma + 12)
  }

  /// `Sun Nov  6 08:49:37 1994`
  var asctimeForm: HTTPDate? {
    guard bytes.count == 24, isOne(of: HTTPDate.dayNames, before: " "), has(" ", at: 7), has(" ", at: 10),
      has(" ", at: 19)
    else { return nil }
    let day = has(" ", at: 8) ? number(at: 9, digits: 1) : number(at: 8, digits: 2)
    return moment(year: number(at: 20, digits: 4), month: month(at: 4), day: day, clockAt: 11)
  }

  private func moment(year: Int?, month: Int?, day: Int?, clockAt clock: Int) -> HTTPDate? {
    guard let year, let month, let day, year >= 1, day >= 1, day <= HTTPDate.days(inMonth: month, year: year),
      let hour = number(at: clock, digits: 2), has(":", at: clock + 2),
      let minute = number(at: clock + 3, digits: 2), has(":", at: clock + 5),
      let second = number(at: clock + 6, digits: 2), hour < 24, minute < 60, second <= 60
    else { return nil }
    let midnight = HTTPDate.seconds(year: year, month: month, day: day)
    return HTTPDate(secondsSince1970: midnight + 3600 * hour + 60 * minute + second)
  }

  private func isOne(of names: [String], before separator: String) -> Bool {
    names.contains { has($0, at: 0) && has(separator, at: $0.utf8.count) }
  }

  private func month(at start: Int) -> Int? {
    HTTPDate.monthNames.firstIndex { has($0, at: start) }.map { $0 + 1 }
  }

  private func has(_ text: String, at start: Int) -> Bool {
    let (text, all) = (text.utf8.span, bytes.span)
    guard start + text.count <= all.count else { return false }
    for index in text.indices where all[start + index] != text[index] { return false }
    return true
  }

  private func number(at start: Int, digits: Int) -> Int? {
    guard start + digits <= bytes.count else { return nil }
    var number = 0
    for index in start..<start + digits {
      guard HTTPByte.isDigit(bytes[index]) else { return nil }
      number = 10 * number + Int(bytes[index] - UInt8(ascii: "0"))
    }
    return number
  }
}
