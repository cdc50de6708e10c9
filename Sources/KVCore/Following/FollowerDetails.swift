import KVHTTP

/// The part of a `FollowerReport` that says where the follower runs, and in what the second site differs from the
/// first.
package struct FollowerDetails: Equatable, Sendable {
  /// The limit for the text of `remarks`, so that a report fits into the head of a request.
  private static let remarksBytesMax = 3000
  private static let remarkCharactersMax = 240
  private static let hostBytesMax = 64

  /// The name of the machine that runs the follower.
  package let host: String
  /// The first site whose history the follower has copied; nil if that store gives no identity.
  package var acceptedSite: SiteIdentity?
  /// Whether the follower copies nothing, because the first site was restored or is another cluster.
  package var isPaused = false
  /// The number of keys that cannot be copied, and of those among them that the administrator has not accepted.
  package var skippedKeyCount = 0
  package var unacceptedKeyCount = 0
  /// The number of bucket settings that differ between the sites.
  package var differenceCount = 0
  /// Lines for the administrator about the differences, sanitized for a terminal.
  package private(set) var remarks: [String] = []

  package init(host: String) {
    self.host = String(decoding: host.utf8.filter(HTTPByte.isVisible).prefix(Self.hostBytesMax), as: UTF8.self)
  }

  /// Sets as many remarks as fit, and says how many do not.
  package mutating func setRemarks(_ lines: [String]) {
    var (kept, byteCount) = ([String](), 0)
    for line in lines {
      let shown = PrintableText.shortened(PrintableText.sanitize(line.utf8), to: Self.remarkCharactersMax)
      byteCount += shown.utf8.count + 8
      guard byteCount <= Self.remarksBytesMax else { break }
      kept.append(shown)
    }
    let rest = lines.count - kept.count
    remarks = kept + (rest > 0 ? ["and \(rest) more, which kvctl follow --dry-run lists"] : [])
  }

  func write(to writer: inout ByteWriter) {
    writer.write(host)
    writer.write(acceptedSite) { $1.write(to: &$0) }
    writer.write(isPaused)
    for count in [skippedKeyCount, unacceptedKeyCount, differenceCount] { writer.write(UInt32(clamping: count)) }
    writer.write(remarks) { $0.write($1) }
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    self.init(host: try reader.text(max: Self.hostBytesMax))
    (acceptedSite, isPaused) = (try reader.optional(SiteIdentity.init(reading:)), try reader.bool())
    (skippedKeyCount, unacceptedKeyCount) = (Int(try reader.integer32()), Int(try reader.integer32()))
    differenceCount = Int(try reader.integer32())
    remarks = try reader.list(max: Self.remarksBytesMax) { reader throws(ByteReader.Malformed) in
      PrintableText.sanitize(try reader.bytes(max: Self.remarksBytesMax))
    }
  }

  /// Adds the fields to the JSON object of the follower's rule. All are flat, like the rule's other members.
  func add(to object: inout JSONObject) {
    object.add("host", host)
    if isPaused { object.add("paused", 1) }
    if skippedKeyCount > 0 { object.add("skipped", skippedKeyCount) }
    for (index, remark) in remarks.enumerated() { object.add("remark.\(index)", remark) }
    guard let acceptedSite else { return }
    object.add("source_cluster", acceptedSite.cluster)
    object.add("source_accepted", HTTPDate.timestamp(milliseconds: acceptedSite.seenAtMilliseconds))
  }
}
