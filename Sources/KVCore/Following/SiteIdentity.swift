import KVHTTP

/// A follower's request for a description of the site that it follows. The raw value is the value of the parameter.
package enum SiteRequest: String, Sendable {
  /// Asks only for the `SiteIdentity`.
  case identity = ""
  /// Also asks for what applications would miss at another site.
  case all

  package static let parameter = "kvnode-site"
}

/// Identifies the history of a first site. A follower must not copy from a site whose history is not the one that it
/// has followed so far, because it would undo the writes that only the second site still has.
package struct SiteIdentity: Equatable, Sendable {
  /// The reason why a site does not continue an earlier one.
  package enum Break: Equatable, Sendable {
    case otherCluster
    case restored(atMilliseconds: Int64)
  }

  package static let clusterBytesMax = 64

  package let cluster: String
  /// When the site gave this identity, by its own clock and since 1970.
  package let seenAtMilliseconds: Int64
  /// When the site was last restored from a backup; nil if it never was.
  package let restoredAtMilliseconds: Int64?
  /// The identifier of the responding host's store, which a single host gives as its `cluster` until it founds one. It
  /// is not stored.
  package var store: String?

  package init(cluster: String, seenAtMilliseconds: Int64, restoredAtMilliseconds: Int64?) {
    self.cluster = PrintableText.sanitize(cluster.utf8.prefix(Self.clusterBytesMax).filter(HTTPByte.isVisible))
    (self.seenAtMilliseconds, self.restoredAtMilliseconds) = (seenAtMilliseconds, restoredAtMilliseconds)
  }

  /// Returns how the site that now responds differs from this accepted one; nil if it continues it. `present` is nil
  /// for a store that gives no identity.
  package func breakOfHistory(in present: SiteIdentity?) -> Break? {
    guard let present, present.cluster == cluster || present.store == cluster else { return .otherCluster }
    // The hosts of one cluster are restored at slightly different times, all before the identity was accepted.
    guard let time = present.restoredAtMilliseconds, time != restoredAtMilliseconds, time > seenAtMilliseconds
    else { return nil }
    return .restored(atMilliseconds: time)
  }

  package func write(to writer: inout ByteWriter) {
    writer.write(cluster)
    writer.write(seenAtMilliseconds)
    writer.write(restoredAtMilliseconds) { $0.write($1) }
  }

  package init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    self.init(
      cluster: try reader.text(max: Self.clusterBytesMax), seenAtMilliseconds: try reader.milliseconds(),
      restoredAtMilliseconds: try reader.optional { reader throws(ByteReader.Malformed) in try reader.milliseconds() })
  }
}
