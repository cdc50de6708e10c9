import KVCore
import KVHTTP
import KVStore

/// The result of `kvctl compress`, which can be formatted as text or JSON.
enum CompressReport {
  case forecast(PackingForecast)
  case packed(PackingSummary)
  case unpacked(PackingSummary)

  /// Formats a file that was skipped after an error, such as `left: values/12/hashme: …`.
  static func line(_ problem: PackingSelection.Problem) -> String {
    "left: \(PrintableText.escape(Array(problem.path.utf8))): \(problem.error.reason)\n"
  }

  var text: String {
    switch self {
    case .forecast(let forecast) where forecast.groups.isEmpty: return Self.nothingToCompressMessage
    case .forecast(let forecast):
      let rows = forecast.sorted.map { Self.row($0.key.isEmpty ? "(other)" : PrintableText.escape($0.key), [$0.value]) }
      let total = Self.row("(total)", Array(forecast.groups.values))
      return TableText.text([["PREFIX", "VALUES", "SIZE", "WOULD SAVE"]] + rows + [total])
    case .packed(let done) where done.values + done.incompressible + done.changed + done.withoutSpace == 0:
      return Self.nothingToCompressMessage
    case .packed(let done):
      let saved = Self.saving(done.bytes - done.packedBytes, of: done.bytes)
      let left = [(done.incompressible, "less than an eighth would be saved"), (done.changed, "changed meanwhile")]
      return "compressed \(Quantity.values(done.values)) of \(Quantity.bytes(done.bytes)), saved \(saved)\n"
        + left.filter { $0.0 > 0 }.map { "left \(Quantity.values($0.0)): \($0.1)\n" }.joined()
    case .unpacked(let done):
      return
        """
        decompressed \(Quantity.values(done.values)), from \(Quantity.bytes(done.packedBytes)) to \
        \(Quantity.bytes(done.bytes))\n
        """
    }
  }

  private static let nothingToCompressMessage =
    "nothing to compress: values are compressed already, small, or too new (--older-than)\n"

  private static func row(_ name: String, _ groups: [PackingForecast.Group]) -> [String] {
    let bytes = groups.sum(\.bytes)
    return [name, "\(groups.sum(\.values))", Quantity.bytes(bytes), saving(groups.sum(\.savedBytes), of: bytes)]
  }

  private static func saving(_ savedBytes: Int, of bytes: Int) -> String {
    "\(Quantity.bytes(savedBytes)) (\(Int(100 * Double(savedBytes) / Double(max(bytes, 1)))) %)"
  }

  func json(_ progress: PackingProgress, _ findings: [PackingSelection.Problem], store path: String) -> String {
    var object = JSONObject()
    switch self {
    case .forecast(let forecast):
      object = Array(forecast.groups.values).json()
      object.add("prefixes", forecast.sorted.map { [$0.value].json(prefix: $0.key) })
    case .packed(let done), .unpacked(let done):
      object.add("values", done.values)
      object.add("bytes", done.bytes)
      object.add("packed_bytes", done.packedBytes)
      if case .packed = self { object.add("saved", done.bytes - done.packedBytes) }
      object.add("incompressible", done.incompressible)
      object.add("changed", done.changed)
      object.add("without_room", done.withoutSpace)
    }
    object.add("damaged", progress.damagedCount)
    object.add("failed", progress.failedCount)
    object.add("findings", findings.map(Self.json))
    object.add("store", path)
    return "\(object)\n"
  }

  private static func json(_ problem: PackingSelection.Problem) -> JSONObject {
    var object = JSONObject()
    object.add("path", problem.path)
    object.add("error", problem.error.reason)
    return object
  }

  /// Returns the error with which the command ends, or nil if it succeeded.
  func failure(_ progress: PackingProgress) -> CommandError? {
    var reasons = [
      (progress.damagedCount, "damaged: run kvctl check --repair"), (progress.failedCount, "left after errors"),
    ]
    switch self {
    case .forecast: break
    case .packed(let done), .unpacked(let done):
      reasons.append((done.withoutSpace, "skipped for lack of free space: delete values, or lower MinFree= or Cache="))
      if case .unpacked = self { reasons.append((done.changed, "changed meanwhile: run it again")) }
    }
    let message = reasons.filter { $0.0 > 0 }.map { "\(Quantity.values($0.0)) \($0.1)" }.joined(separator: "; ")
    if message.isEmpty { return nil }
    return CommandError(progress.damagedCount > 0 ? .checksumMismatch : .failure, "COMPRESS: \(message)")
  }
}

extension PackingForecast {
  fileprivate var sorted: [(key: [UInt8], value: Group)] { groups.sorted { $0.key.lexicographicallyPrecedes($1.key) } }
}

extension [PackingForecast.Group] {
  fileprivate func sum(_ measure: (Element) -> Int) -> Int { reduce(0) { $0 + measure($1) } }

  fileprivate func json(prefix: [UInt8]? = nil) -> JSONObject {
    var object = JSONObject()
    if let prefix { object.add("prefix", String(decoding: PercentCoding.encode(prefix), as: UTF8.self)) }
    object.add("values", sum(\.values))
    object.add("bytes", sum(\.bytes))
    object.add("saved", sum(\.savedBytes))
    return object
  }
}
