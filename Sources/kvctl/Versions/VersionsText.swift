import KVCore
import KVHTTP

/// Formats the output of `kvctl versions`, as a table or as JSON.
struct VersionsText: Sendable {
  let isJSON: Bool
  /// Whether keys are percent-encoded.
  let isEncoded: Bool
  /// Whether sizes have units.
  let isHumanReadable: Bool
  /// The names of the access keys that are known, by their `VersionWriter`.
  var writers: [String: String] = [:]
  private(set) var count = 0

  init(isJSON: Bool, isEncoded: Bool, isHumanReadable: Bool) {
    (self.isJSON, self.isEncoded, self.isHumanReadable) = (isJSON, isEncoded, isHumanReadable)
  }

  var header: String { Self.line(["VERSION", "TIME", "SIZE", "STATE", "WRITER", "KEY"]) }

  var closing: String { isJSON ? "\(count == 0 ? Self.opening : "")]}\n" : "" }

  private static let opening = "{\"versions\":["

  mutating func entry(_ version: KeyVersion) -> String {
    count += 1
    if isJSON { return "\(count == 1 ? Self.opening : ",")\(json(version))" }
    let size = version.isMarker ? "-" : isHumanReadable ? Quantity.bytes(version.byteCount) : "\(version.byteCount)"
    let writer = version.session.map(Self.printable) ?? version.writer.map { writers[$0] ?? Self.printable($0) } ?? "-"
    let key = isEncoded ? version.key.encodedText : "\(version.key)"
    return Self.line(["\(version.name)", "\(version.time)", size, Self.state(version), writer, key])
  }

  /// Returns the version's state as a single word without blanks, so that scripts can split the line.
  private static func state(_ version: KeyVersion) -> String {
    var words = [version.isMarker ? "deleted" : version.isCurrent ? "current" : "old"]
    if let lock = version.lock, let until = version.lockedUntil { words.append("\(printable(lock)):\(until)") }
    let flags = [("hold", version.hasLegalHold), ("damaged", version.isDamaged), ("undecided", version.isUndecided)]
    return (words + flags.filter(\.1).map(\.0)).joined(separator: ",")
  }

  private static func printable(_ text: String) -> String { PrintableText.escape(Array(text.utf8)) }

  private static func line(_ cells: [String]) -> String {
    let padded = zip(cells, [20, 24, 12, 7, 16, 0]).enumerated().map { column, cell in
      let blanks = String(repeating: " ", count: max(cell.1 - cell.0.count, 0))
      return column == 2 ? blanks + cell.0 : cell.0 + blanks
    }
    return padded.joined(separator: "  ") + "\n"
  }

  private func json(_ version: KeyVersion) -> JSONObject {
    var object = JSONObject()
    object.add("key", version.key.encodedText)
    object.add("version", version.name.description)
    object.add("modified", version.time.description)
    if !version.isMarker { object.add("bytes", version.byteCount) }
    version.entityTag?.add(to: &object)
    let texts = [
      ("type", version.contentType), ("replaced", version.replacedAt?.description), ("writer", version.writer),
      ("token", version.writer.flatMap { writers[$0] }), ("lock", version.lock),
      ("until", version.lockedUntil?.description), ("session", version.session),
    ]
    for case (let name, let text?) in texts { object.add(name, text) }
    let flags = [
      ("current", version.isCurrent), ("deleted", version.isMarker), ("created", version.isCreation),
      ("hold", version.hasLegalHold), ("damaged", version.isDamaged), ("undecided", version.isUndecided),
    ]
    for (name, isSet) in flags where isSet { object.add(name, true) }
    return object
  }
}
