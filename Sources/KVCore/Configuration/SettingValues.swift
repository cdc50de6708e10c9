import KVHTTP

/// A setting that is one of a few words.
package protocol WordSetting: RawRepresentable, CaseIterable where RawValue == String {}

extension WordSetting {
  /// Reads one of the words, in any case.
  package init(parsing text: String) throws(SettingError) {
    guard let value = Self(rawValue: text.lowercased()) else {
      throw SettingError(expected: Self.allCases.map(\.rawValue).joined(separator: " or "))
    }
    self = value
  }
}

/// A number of bytes as it is written in the configuration: `4096`, `128M`, `1.5 TiB`.
///
/// The suffixes K, M, G and T are powers of 1024, as in systemd. They may be written in any case, and as `Gi` or `GiB`.
package struct ByteSize: Sendable, Equatable {
  /// The size in bytes, 0 or more.
  package let bytes: Int

  /// Reads a number with an optional suffix; throws if the text is anything else or the size passes `Int.max`.
  package init(parsing text: String) throws(SettingError) {
    let number = Substring(text.utf8.prefix { $0.isASCIIDigit || $0 == HTTPByte.dot })
    let suffix = Substring(text.utf8[number.endIndex...].drop { $0 == UInt8(ascii: " ") }).lowercased()
    let parts = number.split(separator: ".", omittingEmptySubsequences: false)
    // At most two decimals are allowed, because 1.000 means a thousand in many countries.
    let hasDecimals = parts.count == 2 && (1...2).contains(parts[1].count)
    guard !parts[0].isEmpty, parts.count == 1 || hasDecimals else { throw Self.malformed }
    if ["kb", "mb", "gb", "tb"].contains(suffix) {
      let letter = suffix.prefix(1).uppercased()
      throw SettingError(expected: "\(letter) or \(letter)iB, which count in 1024s; \(letter)B may mean 1000s too")
    }
    guard let unit = Self.unitBytes[suffix], unit > 1 || !hasDecimals else { throw Self.malformed }
    guard let count = Int(decimalDigits: parts[0]) else { throw Self.overflow }
    let (whole, overflowed) = count.multipliedReportingOverflow(by: unit)
    guard !overflowed else { throw Self.overflow }
    let hundredths = hasDecimals ? Int(decimalDigits: (parts[1] + "0").prefix(2)) ?? 0 : 0
    // Adding less than one unit cannot overflow, because 2^63 is a multiple of each unit.
    bytes = whole + unit * hundredths / 100
  }

  /// Reads a number of bytes per second: a size, with or without `/s`.
  package init(parsingRate text: String) throws(SettingError) {
    try self.init(parsing: text.hasSuffix("/s") ? String(text.dropLast(2)) : text)
  }

  private static let malformed = SettingError(
    expected: "a size such as 128M: a number of bytes, or a number and one of K, M, G, T")
  private static let overflow = SettingError(expected: "a size of at most \(Int.max) bytes")

  private static let unitBytes: [String: Int] = ["k", "m", "g", "t"].enumerated().reduce(into: ["": 1, "b": 1]) {
    for ending in ["", "i", "ib"] { $0[$1.element + ending] = 1024 << (10 * $1.offset) }
  }
}

/// A span of time as it is written in the configuration: `500ms`, `90`, `1min 30s`.
///
/// The syntax is the part of systemd.time(7) that timeouts need: whole numbers, each with a unit from ms to
/// weeks, added up; a number alone means seconds.
package struct TimeSpan: Sendable, Equatable {
  /// The sum, a whole number of milliseconds, 0 or more.
  package let duration: Duration

  /// Reads the sum; throws where the text is anything else or the span passes `Int.max` milliseconds.
  package init(parsing text: String) throws(SettingError) {
    var milliseconds = 0
    var rest = text.utf8[...]
    repeat {
      let digits = rest.prefix(while: \.isASCIIDigit)
      rest = Self.droppingSpaces(rest[digits.endIndex...])
      let unit = rest.prefix(while: \.isASCIILetter)
      rest = Self.droppingSpaces(rest[unit.endIndex...])
      guard !digits.isEmpty, let factor = Self.unitMilliseconds(name: String(Substring(unit))) else {
        throw SettingError(expected: "a time span such as 10s or 1min 30s, in ms, s, min, h or d")
      }
      guard let count = Int(decimalDigits: Substring(digits)) else { throw Self.overflow }
      let (term, termOverflowed) = count.multipliedReportingOverflow(by: factor)
      let (sum, sumOverflowed) = milliseconds.addingReportingOverflow(term)
      guard !termOverflowed, !sumOverflowed else { throw Self.overflow }
      milliseconds = sum
    } while !rest.isEmpty
    duration = .milliseconds(milliseconds)
  }

  private static let overflow = SettingError(expected: "a time span of at most \(Int.max) milliseconds")

  private static func droppingSpaces(_ text: Substring.UTF8View) -> Substring.UTF8View {
    text.drop(while: { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") })
  }

  private static func unitMilliseconds(name: String) -> Int? {
    switch name {
    case "ms", "msec": 1
    case "", "s", "sec", "second", "seconds": 1000
    case "m", "min", "minute", "minutes": 60_000
    case "h", "hr", "hour", "hours": 3_600_000
    case "d", "day", "days": 86_400_000
    case "w", "week", "weeks": 604_800_000
    default: nil
    }
  }
}

/// An amount of the data filesystem: a share of its size, or a number of bytes.
package enum DiskAmount: Sendable, Equatable {
  /// Ten-thousandths of the filesystem's size, 0 to 9999: 2 % is 200.
  case share(permyriad: Int)
  /// A number of bytes, 0 or more.
  case bytes(Int)

  /// Reads a percentage below 100 with at most two decimals (`2%`, `0.25%`) or a size (`10G`).
  package init(parsing text: String) throws(SettingError) {
    let expected = SettingError(expected: "a percentage such as 2% or a size such as 10G")
    guard text.utf8.last == UInt8(ascii: "%") else {
      guard text.utf8.first?.isASCIIDigit == true else { throw expected }
      self = .bytes(try ByteSize(parsing: text).bytes)
      return
    }
    let number = text.dropLast(text.hasSuffix(" %") ? 2 : 1)
    let parts = number.split(separator: ".", maxSplits: 1, omittingEmptySubsequences: false)
    let decimals = parts.count == 2 ? parts[1] : "0"
    guard let whole = Int(decimalDigits: parts[0]), let fraction = Int(decimalDigits: decimals),
      decimals.utf8.count <= 2
    else { throw expected }
    guard whole < 100 else { throw SettingError(expected: "a percentage below 100%") }
    self = .share(permyriad: whole * 100 + fraction * (decimals.utf8.count == 1 ? 10 : 1))
  }

  /// The amount in bytes on a filesystem of `filesystemBytes` bytes, rounded down.
  package func bytes(filesystemBytes: Int) -> Int {
    switch self {
    case .bytes(let bytes):
      bytes
    case .share(let permyriad):
      // Divided before multiplied, so that no size of a filesystem overflows.
      filesystemBytes / 10_000 * permyriad + filesystemBytes % 10_000 * permyriad / 10_000
    }
  }
}

/// A list as it is written in the configuration or the environment.
package enum WordList {
  /// The words between commas and white space.
  package static func words(of text: String) -> [Substring] { text.split { $0 == "," || $0.isWhitespace } }
}

/// Parses a Boolean setting in the syntax of systemd.syntax(7).
enum Switch {
  /// Reads `yes`, `true`, `on`, `1`, or `no`, `false`, `off`, `0`.
  static func parse(_ text: String) throws(SettingError) -> Bool {
    switch text.lowercased() {
    case "yes", "true", "on", "1": return true
    case "no", "false", "off", "0": return false
    default: throw SettingError(expected: "yes or no")
    }
  }
}

/// The path of a directory as it is written in the configuration.
enum DirectoryPath {
  /// The longest path, in bytes. PATH_MAX is 4096, and the store appends to it.
  static let bytesMax = 1024

  /// The absolute path without doubled and trailing slashes. The root, `.` and `..` are refused.
  static func parse(_ text: String) throws(SettingError) -> String { try parse(text, example: "/var/lib/kvnode") }

  /// Parses any absolute path in the same way. `example` appears in the error message.
  fileprivate static func parse(_ text: String, example: String) throws(SettingError) -> String {
    // Split by bytes, as the kernel does: a slash and a following combining mark would form one `Character`.
    let components = text.utf8.split(separator: UInt8(ascii: "/")).map { String(Substring($0)) }
    guard text.utf8.first == UInt8(ascii: "/"), !components.isEmpty, !components.contains("."),
      !components.contains("..")
    else {
      throw SettingError(expected: "an absolute path such as \(example), without . and ..")
    }
    guard text.utf8.count <= bytesMax else {
      throw SettingError(expected: "a path of at most \(bytesMax) bytes")
    }
    return "/" + components.joined(separator: "/")
  }
}

/// The path of a file that holds a secret, which other users must not be able to read.
enum CredentialPath {
  /// Accepts an absolute path, or the name (without a slash) of a credential that the service manager passes
  /// (systemd.exec(5)).
  static func parse(_ text: String) throws(SettingError) -> String {
    guard text.hasPrefix("/") else {
      do throws(SettingError) { return try NodeName.parse(text) } catch {
        throw SettingError(expected: "an absolute path such as /etc/kvnode/secret, or the name of a credential")
      }
    }
    return try DirectoryPath.parse(text, example: "/etc/kvnode/secret")
  }
}

/// The path of a file that the configuration refers to, such as a certificate.
enum FilePath {
  /// Returns the normalized absolute path, by the rules of `DirectoryPath`.
  static func parse(_ text: String) throws(SettingError) -> String {
    try DirectoryPath.parse(text, example: "/etc/kvnode/tokens")
  }
}
