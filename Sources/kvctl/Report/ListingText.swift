import KVCore
import KVHTTP

/// Formats a listing of keys incrementally, and keeps the totals for its end.
struct ListingText: Sendable {
  /// The output format of the keys.
  enum Style: Equatable, Sendable {
    case plain
    /// Percent-encoded keys.
    case encoded
    /// The raw bytes of each key, followed by a NUL.
    case null
    case json
  }

  private static let sizeCharacters = 14
  private static let timeCharacters = 20

  let style: Style
  let isLong: Bool
  /// Whether sizes have units.
  var isHumanReadable = false
  /// Whether the listing ends with the total number and size of the values.
  var hasTotal = false
  private var count = 0
  private var byteCount = 0
  private var undecidedCount = 0
  private var damagedCount = 0

  init(style: Style, isLong: Bool) {
    self.style = style
    self.isLong = isLong
  }

  /// The text that precedes the first key.
  var opening: String { style == .json ? "{\"keys\":[" : "" }

  /// The text that follows the last key.
  var closing: String {
    let total =
      "\(Quantity.values(count)), \(isHumanReadable ? Quantity.bytes(byteCount) : Quantity.exactBytes(byteCount))"
    return switch (style, hasTotal) {
    case (.json, false): "]}\n"
    case (.json, true): "],\"values\":\(count),\"bytes\":\(byteCount)}\n"
    case (_, false): ""
    case (_, true): "\(total)\n"
    }
  }

  /// A warning about undecided or damaged values in the listing, or nil if there were none.
  var warning: String? {
    var texts: [String] = []
    if undecidedCount > 0 {
      texts.append(
        "\(Counted(undecidedCount, "key is", "keys are")) undecided (? after the size in ls -l):"
          + " too few of the hosts with copies answer, and get fails until they do")
    }
    if damagedCount > 0 {
      texts.append(
        "\(Counted(damagedCount, "value is", "values are")) damaged (! after the size in ls -l):"
          + " get fails until the key is stored again")
    }
    return texts.isEmpty ? nil : "warning: \(texts.joined(separator: "; "))"
  }

  /// Formats the values and common prefixes of one page, merged in key order.
  mutating func entries(_ page: KeyListing.Page) -> [UInt8] {
    var groups = page.prefixes[...]
    var bytes: [UInt8] = []
    for value in page.values {
      while let group = groups.first, group.lexicographicallyPrecedes(value.key) { bytes += line(groups.removeFirst()) }
      bytes += entry(value)
    }
    for group in groups { bytes += line(group) }
    return bytes
  }

  /// Formats a common prefix, which stands for keys that are not listed individually.
  private func line(_ group: [UInt8]) -> [UInt8] {
    let figures = isLong ? String(repeating: " ", count: Self.sizeCharacters + Self.timeCharacters + 4) : ""
    let name =
      style == .encoded ? String(decoding: PercentCoding.encode(group), as: UTF8.self) : PrintableText.escape(group)
    return Array("\(figures)\(name)\n".utf8)
  }

  /// Formats one value, with its details in a long listing, and adds it to the totals.
  mutating func entry(_ value: ListedValue) -> [UInt8] {
    let isFirst = count == 0
    count += 1
    byteCount += value.byteCount ?? 0
    undecidedCount += value.isUndecided ? 1 : 0
    damagedCount += value.isDamaged ? 1 : 0
    let encoded = String(decoding: PercentCoding.encode(value.key), as: UTF8.self)
    let figures = isLong ? sizeAndTimeColumns(value) : ""
    switch style {
    case .plain: return Array("\(figures)\(PrintableText.escape(value.key))\n".utf8)
    case .encoded: return Array("\(figures)\(encoded)\n".utf8)
    case .null: return Array(figures.utf8) + value.key + [0]
    case .json:
      let text = isLong ? Self.json(encoded, value) : JSONText.quoted(encoded)
      return Array("\(isFirst ? "" : ",")\(text)".utf8)
    }
  }

  private func sizeAndTimeColumns(_ value: ListedValue) -> String {
    let known = value.byteCount.map { isHumanReadable ? Quantity.bytes($0) : "\($0)" }
    let size = (known ?? "") + (known == nil || value.isUndecided ? "?" : value.isDamaged ? "!" : "")
    let time = value.time ?? "?"
    let before = String(repeating: " ", count: max(Self.sizeCharacters - size.count, 0))
    return "\(before)\(size)  \(time)\(String(repeating: " ", count: max(Self.timeCharacters - time.count, 0)))  "
  }

  private static func json(_ encodedKey: String, _ value: ListedValue) -> String {
    var object = JSONObject()
    object.add("key", encodedKey)
    if let byteCount = value.byteCount { object.add("bytes", byteCount) }
    if let entityTag = value.entityTag { entityTag.add(to: &object) }
    if let time = value.time { object.add("modified", time) }
    if value.isUndecided { object.add("undecided", true) }
    if value.isDamaged { object.add("damaged", true) }
    return object.description
  }
}
