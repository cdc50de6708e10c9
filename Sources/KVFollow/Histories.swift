import KVCore
import KVHTTP

/// What a version is recognised by in both stores, which give it different ids.
package struct Fingerprint: Hashable, Sendable {
  /// Since 1970.
  package let storedAtMilliseconds: Int64
  package let byteCount: Int
  /// S3's, without quotes; nil for a delete marker.
  package let entityTag: String?

  package init(storedAtMilliseconds: Int64, byteCount: Int = 0, entityTag: String? = nil) {
    self.storedAtMilliseconds = Original(storedAtMilliseconds: storedAtMilliseconds).storedAtMilliseconds
    (self.byteCount, self.entityTag) = (entityTag == nil ? 0 : byteCount, entityTag)
  }

  package var isMarker: Bool { entityTag == nil }

  fileprivate var inWholeSeconds: Fingerprint {
    Fingerprint(storedAtMilliseconds: storedAtMilliseconds / 1000 * 1000, byteCount: byteCount, entityTag: entityTag)
  }
}

/// An entry of a listing of either store. Its key begins with the bucket.
package protocol KeyedVersion: Sendable {
  var key: [UInt8] { get }
}

/// A version in the store that is followed.
package struct SourceVersion: KeyedVersion, Equatable {
  package let key: [UInt8]
  /// Nil in a bucket without versioning.
  package let id: String?
  package let fingerprint: Fingerprint
  package let isCurrent: Bool
  /// Only the listing of a slot tells these.
  package var detailsHash: UInt64?
  package var lock: VersionLock?
  /// Whether its time does not say when it has become the current version.
  package var isMisdated = false

  package init(key: [UInt8], id: String?, _ fingerprint: Fingerprint, isCurrent: Bool) {
    (self.key, self.id, self.fingerprint, self.isCurrent) = (key, id, fingerprint, isCurrent)
  }

  /// What stands for the deletion of a key of which the source has nothing left.
  package init(deletionOf key: [UInt8], atMilliseconds time: Int64) {
    self.init(key: key, id: nil, Fingerprint(storedAtMilliseconds: time), isCurrent: true)
  }

  package var original: Original {
    Original(storedAtMilliseconds: fingerprint.storedAtMilliseconds, isNull: id == VersionName.null.description)
  }
}

/// A version in this cluster.
package struct TargetVersion: KeyedVersion, Equatable {
  package let key: [UInt8]
  package let name: VersionName
  package fileprivate(set) var fingerprint: Fingerprint
  package let isCurrent: Bool
  /// Nil for a marker, and if the bytes are damaged.
  package var checksum: ValueChecksum?
  package var writer: VersionWriter?
  package var isDamaged = false
  /// Whether too few of its hosts answer.
  package var isUndecided = false
  /// Of an old version.
  package var replacedAtMilliseconds: Int64?
  package var lock = VersionLock()
  /// Only the listing of a slot tells it.
  package var detailsHash: UInt64?

  package init(key: [UInt8], name: VersionName, _ fingerprint: Fingerprint, isCurrent: Bool) {
    (self.key, self.name, self.fingerprint, self.isCurrent) = (key, name, fingerprint, isCurrent)
  }
}

/// The versions of one key in both stores, newest first.
package struct Histories: Sendable {
  /// Each history is held in memory. Of a longer one, only so many versions and one more are read.
  package static let versionsMax = 100_000

  package let key: [UInt8]
  package let source: [SourceVersion]
  package let target: [TargetVersion]

  package init(key: [UInt8], source: [SourceVersion], target: [TargetVersion]) {
    (self.key, self.source) = (key, source)
    // Without versioning, S3 lists whole seconds. A former first site knows the milliseconds of what it has sent, and so does a source
    // once it has versioning.
    guard let plain = source.first(where: { $0.id == nil || $0.original.isNull })?.fingerprint else {
      self.target = target
      return
    }
    self.target = target.map { version in
      var alike = version
      if version.fingerprint.inWholeSeconds == plain || version.fingerprint == plain.inWholeSeconds {
        alike.fingerprint = plain
      }
      return alike
    }
  }
}

/// A listing that is read key by key. It belongs to one task.
package final class HistoryReader<Version: KeyedVersion, Failure: Error> {
  /// Gives nil after the last page.
  private let nextPage: () async throws(Failure) -> [Version]?
  private var page: ArraySlice<Version>? = []

  package init(nextPage: @escaping () async throws(Failure) -> [Version]?) { self.nextPage = nextPage }

  /// The key that comes next; nil at the end.
  package func nextKey() async throws(Failure) -> [UInt8]? {
    while page?.isEmpty == true { page = try await nextPage().map { $0[...] } }
    return page?.first?.key
  }

  /// The versions of that key, if it comes next.
  package func take(_ key: [UInt8]) async throws(Failure) -> [Version] {
    var versions: [Version] = []
    while try await nextKey() == key, let version = page?.popFirst() {
      if versions.count <= Histories.versionsMax { versions.append(version) }
    }
    return versions
  }
}

extension Histories {
  /// The next key of either listing; nil after the last. A key that a store lists out of order comes twice, with one history each time.
  package static func next<Failure>(
    of source: HistoryReader<SourceVersion, Failure>, and target: HistoryReader<TargetVersion, Failure>
  ) async throws(Failure) -> Histories? {
    let keys = [try await target.nextKey(), try await source.nextKey()].compactMap(\.self)
    guard let key = keys.min(by: { $0.lexicographicallyPrecedes($1) }) else { return nil }
    return Histories(key: key, source: try await source.take(key), target: try await target.take(key))
  }
}
