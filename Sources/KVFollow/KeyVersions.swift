import KVCore
import KVHTTP

/// The time, size and ETag of a version. They identify it across both stores, which give it different ids.
package struct Fingerprint: Hashable, Sendable {
  /// The time at which the version was stored, since 1970.
  package let storedAtMilliseconds: Int64
  package let byteCount: Int
  /// The S3 ETag without quotes; nil for a delete marker, and empty if the store gives the value none.
  package let entityTag: String?

  package init(storedAtMilliseconds: Int64, byteCount: Int = 0, entityTag: String? = nil) {
    self.storedAtMilliseconds = SourceMetadata(storedAtMilliseconds: storedAtMilliseconds).storedAtMilliseconds
    (self.byteCount, self.entityTag) = (entityTag == nil ? 0 : byteCount, entityTag)
  }

  package var isMarker: Bool { entityTag == nil }
  package var lacksTag: Bool { entityTag?.isEmpty == true }

  fileprivate var inWholeSeconds: Fingerprint {
    Fingerprint(storedAtMilliseconds: storedAtMilliseconds / 1000 * 1000, byteCount: byteCount, entityTag: entityTag)
  }
}

/// An entry in a listing of either store. Its key begins with the bucket's name.
package protocol KeyedVersion: Sendable {
  var key: [UInt8] { get }
}

/// A version in the source, the store that is followed.
package struct SourceVersion: KeyedVersion, Equatable {
  package let key: [UInt8]
  /// The source's version id; nil in a bucket without versioning.
  package let id: String?
  package let fingerprint: Fingerprint
  package internal(set) var isCurrent: Bool
  /// Whether the storage class is one that cannot be read until the version is restored.
  package var isArchived = false
  /// A hash of the version's metadata and tags. Only the listing of a slot provides it and `lock`.
  package var detailsHash: UInt64?
  package var lock: VersionLock?
  /// Whether the version's time differs from the time at which it became current.
  package var isMisdated = false

  package init(key: [UInt8], id: String?, _ fingerprint: Fingerprint, isCurrent: Bool) {
    (self.key, self.id, self.fingerprint, self.isCurrent) = (key, id, fingerprint, isCurrent)
  }

  /// Creates a delete marker for a key of which the source has no versions left.
  package init(deletionOf key: [UInt8], atMilliseconds time: Int64) {
    self.init(key: key, id: nil, Fingerprint(storedAtMilliseconds: time), isCurrent: true)
  }

  package var sourceMetadata: SourceMetadata {
    SourceMetadata(storedAtMilliseconds: fingerprint.storedAtMilliseconds, isNull: id == VersionName.null.description)
  }
}

/// A version in the target, which is this cluster.
package struct TargetVersion: KeyedVersion, Equatable {
  package let key: [UInt8]
  package let name: VersionName
  package fileprivate(set) var fingerprint: Fingerprint
  package let isCurrent: Bool
  /// The checksum of the bytes; nil for a delete marker, or if the bytes are damaged.
  package var checksum: ValueChecksum?
  package var writer: VersionWriter?
  package var isDamaged = false
  /// Whether too few of the version's owners respond to determine its state.
  package var isUndecided = false
  /// The time at which an old version was replaced; nil for the current version.
  package var replacedAtMilliseconds: Int64?
  package var lock = VersionLock()
  /// A hash of the version's metadata and tags. Only the listing of a slot provides it.
  package var detailsHash: UInt64?

  package init(key: [UInt8], name: VersionName, _ fingerprint: Fingerprint, isCurrent: Bool) {
    (self.key, self.name, self.fingerprint, self.isCurrent) = (key, name, fingerprint, isCurrent)
  }
}

/// The versions of one key in both stores, newest first.
package struct KeyVersions: Sendable {
  /// The maximum number of versions of a key, since they are held in memory. One more is read, to detect that a key has
  /// too many.
  package static let versionsMax = 100_000

  package let key: [UInt8]
  package let source: [SourceVersion]
  package let target: [TargetVersion]

  package init(key: [UInt8], source: [SourceVersion], target: [TargetVersion]) {
    (self.key, self.source) = (key, source)
    let target = Self.withoutTags(target, like: source)
    // Match times at the precision of whole seconds, which is all that S3 lists without versioning. A former first site
    // knows the milliseconds of the values that it has sent, and so does a source once versioning is enabled.
    guard let plain = source.first(where: { $0.id == nil || $0.sourceMetadata.isNull })?.fingerprint else {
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

  /// Matches the values that have no ETag at the source by their time and size, since their copies do have one.
  private static func withoutTags(_ target: [TargetVersion], like source: [SourceVersion]) -> [TargetVersion] {
    let untagged = Set(source.lazy.map(\.fingerprint).filter(\.lacksTag))
    guard !untagged.isEmpty else { return target }
    let tagged = Set(source.map(\.fingerprint))
    return target.map { version in
      var (alike, own) = (version, version.fingerprint)
      guard !own.isMarker, !tagged.contains(own) else { return version }
      own = Fingerprint(storedAtMilliseconds: own.storedAtMilliseconds, byteCount: own.byteCount, entityTag: "")
      if untagged.contains(own) { alike.fingerprint = own }
      return alike
    }
  }
}

/// Reads a paginated listing one key at a time. An instance must be used by only one task.
package final class VersionListReader<Version: KeyedVersion, Failure: Error> {
  /// Fetches the next page; returns nil after the last.
  private let nextPage: () async throws(Failure) -> [Version]?
  private var page: ArraySlice<Version>? = []

  package init(nextPage: @escaping () async throws(Failure) -> [Version]?) { self.nextPage = nextPage }

  /// Returns the next key without consuming it; nil at the end of the listing.
  package func nextKey() async throws(Failure) -> [UInt8]? {
    while page?.isEmpty == true { page = try await nextPage().map { $0[...] } }
    return page?.first?.key
  }

  /// Consumes and returns the versions of `key`; returns none unless it is the next key.
  package func readVersions(_ key: [UInt8]) async throws(Failure) -> [Version] {
    var versions: [Version] = []
    while try await nextKey() == key, let version = page?.popFirst() {
      if versions.count <= KeyVersions.versionsMax { versions.append(version) }
    }
    return versions
  }
}

extension KeyVersions {
  /// Returns the versions of the next key in any of the listings, and whether the source's plain listing (`witness`)
  /// agrees with them; nil after the last key. A key that a store lists out of order is returned twice, each time with
  /// the versions of one store.
  package static func next<Failure>(
    of source: VersionListReader<SourceVersion, Failure>, and target: VersionListReader<TargetVersion, Failure>,
    witness: VersionListReader<SourceVersion, Failure>? = nil
  ) async throws(Failure) -> (histories: KeyVersions, isConfirmed: Bool)? {
    let keys = [try await target.nextKey(), try await source.nextKey(), try await witness?.nextKey()]
    guard let key = keys.compactMap(\.self).min(by: { $0.lexicographicallyPrecedes($1) }) else { return nil }
    let (listed, current) = (try await source.readVersions(key), try await witness?.readVersions(key).first)
    let isConfirmed = witness == nil || listed.agrees(withCurrent: current)
    let versions = isConfirmed ? listed : listed.corrected(byCurrent: current)
    return (KeyVersions(key: key, source: versions, target: try await target.readVersions(key)), isConfirmed)
  }
}
