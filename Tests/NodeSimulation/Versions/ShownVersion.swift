import KVCore
import KVFollow
import KVHTTP
import KVS3
import SimulationSupport

/// An entry of a listing of versions.
struct ShownVersion: Equatable, Sendable {
  private let members: [String: String]

  var key: String { members["key"] ?? "" }
  var id: String { members["version"] ?? "" }
  var time: String { members["time"] ?? "" }
  var replacedTime: String? { members["replaced"] }
  var entityTag: String? { members["etag"] }
  var s3Tag: String? { members["tag"] }
  var isCurrent: Bool { members["current"] != nil }
  var isMarker: Bool { members["deleted"] != nil }
  var isUndecided: Bool { members["undecided"] != nil }

  var details: VersionOperation.Details {
    VersionOperation.Details(hasHold: members["hold"] != nil, until: members["until"], tagCount: nil)
  }

  var lockedUntilMilliseconds: Int64? { members["until"].flatMap(HTTPDate.milliseconds(iso8601:)) }

  var forFollower: TargetVersion {
    let fingerprint = Fingerprint(
      storedAtMilliseconds: HTTPDate.milliseconds(iso8601: time) ?? 0,
      byteCount: members["size"].flatMap { Int($0) } ?? 0,
      entityTag: isMarker ? nil : s3Tag ?? entityTag ?? "")
    var version = TargetVersion(
      key: Array(key.utf8), name: VersionName(id.utf8) ?? .null, fingerprint, isCurrent: isCurrent)
    version.checksum = entityTag.flatMap { ValueChecksum(entityTag: $0[...]) }
    version.writer = members["writer"].flatMap { VersionWriter(digits: ArraySlice($0.utf8)) }
    (version.isUndecided, version.isDamaged) = (isUndecided, members["damaged"] != nil)
    version.replacedAtMilliseconds = replacedTime.flatMap(HTTPDate.milliseconds(iso8601:))
    version.lock = VersionLock(lockedUntilMilliseconds.map { .init(.compliance, untilMilliseconds: $0) })
    return version
  }

  /// Reads an object whose members are strings, numbers and flags.
  fileprivate init(_ reader: inout JSONReader) throws(JSONError) {
    var members: [String: String] = [:]
    try reader.consume(UInt8(ascii: "{"))
    repeat {
      let name = try reader.readString()
      try reader.consume(UInt8(ascii: ":"))
      members[name] = try? reader.readText()
      guard members[name] == nil else { continue }
      try reader.skipValue()
      members[name] = "true"
    } while reader.consumeIfNext(UInt8(ascii: ","))
    try reader.consume(UInt8(ascii: "}"))
    self.members = members
  }
}

extension VersionOperation.Details {
  private static let month = "2100-01-"

  /// The date for a `retainedDay` from 1 to 9.
  static func date(ofDay day: Int) -> String { "\(month)0\(day)T00:00:00Z" }

  init(hasHold: Bool, until date: String?, tagCount: Int?) {
    self.init()
    (self.hasHold, self.tagCount) = (hasHold, tagCount)
    retainedDay = date.flatMap { Int($0.dropFirst(Self.month.count).prefix(2)) } ?? 0
  }
}

extension SimulatedClient {
  private static let pagesMax = 1000

  /// All pages of the versions of a key, or of a prefix that is empty or ends with a slash. Nil if one has failed.
  func versions(of name: String, limit: Int = 1000, at host: Int) async throws -> [ShownVersion]? {
    let target = "\(name)?\(name.last ?? "/" == "/" ? "list&" : "")versions&limit=\(limit)"
    var (versions, next) = ([ShownVersion](), String?.none)
    for _ in 0..<Self.pagesMax {
      let reply = await send("GET", target + (next.map { "&start=\($0)" } ?? ""), to: host)
      guard reply.status == 200 else { return nil }
      next = try Self.readPage(reply.body, into: &versions)
      if next == nil { return versions }
    }
    throw Violation("a listing of versions does not end")
  }

  /// Returns where the next page starts.
  private static func readPage(_ body: [UInt8], into versions: inout [ShownVersion]) throws(JSONError) -> String? {
    var (reader, next) = (JSONReader(body), String?.none)
    try reader.consume(UInt8(ascii: "{"))
    repeat {
      let name = try reader.readString()
      try reader.consume(UInt8(ascii: ":"))
      switch name {
      case "next": next = try reader.readString()
      case "versions":
        try reader.consume(UInt8(ascii: "["))
        while !reader.consumeIfNext(UInt8(ascii: "]")) {
          versions.append(try ShownVersion(&reader))
          _ = reader.consumeIfNext(UInt8(ascii: ","))
        }
      default: try reader.skipValue()
      }
    } while reader.consumeIfNext(UInt8(ascii: ","))
    return next
  }
}
