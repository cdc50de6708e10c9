import KVCore
import KVHTTP
import KVLinux

/// Warnings about arguments that are valid but probably mistakes. The arguments are never corrected, because scripts
/// rely on their meanings.
enum ArgumentWarnings {
  static func warn(_ warnings: [String?]) {
    for case let warning? in warnings { Process.writeError("kvctl: warning: \(warning)\n") }
  }

  /// Returns a warning if a prefix is written like a path, a pattern, a URL or a bucket name.
  static func of(prefix: [UInt8]) -> String? {
    let (likely, shown) = (likelyForm(of: prefix), PrintableText.escape(prefix))
    guard likely != prefix else { return nil }
    let advice =
      likely.isEmpty
      ? "no prefix stands for all keys, so name each bucket, such as photos/"
      : "did you mean \(PrintableText.escape(likely))?"
    return likely.starts(with: prefix)
      ? "the prefix \(shown) also covers \(shown)s/ and all other keys that begin so; \(advice)"
      : "the prefix '\(shown)' covers only keys that begin with exactly these characters; \(advice)"
  }

  private static func likelyForm(of prefix: [UInt8]) -> [UInt8] {
    var rest = TextFile.trimmed(prefix[...])
    if rest.starts(with: "s3://".utf8) { rest = rest.dropFirst("s3://".count) }
    let isPattern = rest.contains(UInt8(ascii: "*"))
    rest = rest.prefix { $0 != UInt8(ascii: "*") }
    let names = rest.split(separator: HTTPByte.slash).drop { $0.elementsEqual(".".utf8) }
    let isFolder = rest.last == HTTPByte.slash || names.count == 1 && !isPattern
    return Array(names.joined(separator: [HTTPByte.slash])) + (isFolder && !names.isEmpty ? [HTTPByte.slash] : [])
  }

  /// Returns a warning if a time span ends without a unit, or in `m`, which could be mistaken for months.
  static func of(span text: String?, option: String) -> String? {
    guard let text, let seconds = try? Expiry.seconds(in: text) else { return nil }
    let span = text.filter { !$0.isWhitespace }
    let meaning = "\(option) \(span) is \(Quantity.spanInWords(seconds: seconds))"
    if Int(span) != nil { return "\(meaning); for days write \(span)d" }
    if span.last?.isNumber == true { return "\(meaning); give its last number a unit: s, min, h or d" }
    guard span.last == "m", let count = Int(span.dropLast()) else { return nil }
    return "\(meaning); for months write \(count * 30)d, and for minutes \(count)min"
  }

  /// Returns warnings about repeated options of which only the last takes effect. `meaning` parses a command line,
  /// which is needed because ArgumentParser does not reveal which options are lists.
  static func repeatedOptionWarnings(in arguments: [String], meaning: ([String]) -> String?) -> [String] {
    let words = arguments.prefix { $0 != "--" }
    var uses: [Substring: [Range<Int>]] = [:]
    for (index, word) in words.enumerated() where word.hasPrefix("-") {
      let name = word.prefix { $0 != "=" }
      guard name != word || index + 1 < words.count && !words[index + 1].hasPrefix("-") else { continue }
      uses[name, default: []].append(index..<index + (name == word ? 2 : 1))
    }
    return uses.sorted { $0.key < $1.key }.compactMap { name, ranges in
      guard let last = ranges.last, let other = ranges.first(where: { words[$0] != words[last] }),
        meaning(Array(arguments[..<other.lowerBound] + arguments[other.upperBound...])) == meaning(arguments)
      else { return nil }
      let text =
        "\(name) is given \(ranges.count) times, and only the last counts: \(words[last].joined(separator: " "))"
      return PrintableText.escape(Array(text.utf8))
    }
  }
}
