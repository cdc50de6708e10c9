import KVCore
import KVFollow
import KVHTTP
import KVS3

/// The settings and resources shared by all work on importing or following one prefix.
struct ImportContext: Sendable {
  /// The listing request that selects all keys to import. Its `listsVersions` is set once the source's versioning is
  /// known.
  var listing: SourceListRequest
  var source: SourceStore
  var nodes: Nodes
  let rate: RateLimit
  let taskCount: Int
  /// Whether ETags that look like digests are used to verify the bytes.
  let verifiesTags: Bool
  let showsProgress: Bool
  /// Whether only the current versions are imported.
  var isCurrentOnly = false
  /// Whether the keys that cannot be copied are accepted as missing.
  var acceptsMissingKeys = false

  /// This cluster's rules, as read before the import or the current pass.
  var rules: PrefixRules?
  /// The follower's retention policy, or nil for a one-time import. The rules may keep the versions of some keys for
  /// longer.
  var policy: SitePolicy?
  let refusals = RefusalCache()
  /// Set only in a running import.
  var deletionAllowance: DeletionAllowance?
  /// Set only in a running follower, as are the following properties.
  var missingVersions: MissingVersions?
  var deletionGuard: DeletionGuard?
  var backgroundCopies: BackgroundCopies?
  var acceptedSite: SiteIdentity?

  var prefix: [UInt8] { listing.prefixWithBucket }
  /// The number of threads, which compute the ETags of multipart objects.
  var threadCount: Int { min(taskCount, 4) }
  var name: String { PrintableText.escape(prefix) }

  /// Whether the copy of a key is written with a version record, which leaves less room for its name and its headers.
  func writesVersions(of key: [UInt8]) -> Bool {
    listing.listsVersions || policy != nil || rules?.keepsOldVersions(key) == true
  }

  /// Returns the reason why no version of the key can be copied, if its name is the reason.
  func obstacle(inName key: [UInt8]) -> String? {
    let (name, hasVersions) = (Array(key.dropFirst(listing.bucket.utf8.count + 1)), writesVersions(of: key))
    guard let whole = try? Key(key), !hasVersions || whole.oldVersion(.lowest) != nil else {
      return "with its bucket, its key has more than \(hasVersions ? Key.versionedBytesMax : Key.bytesMax) bytes"
    }
    if name.isEmpty { return "S3 cannot address it, because its key is only the name of the bucket" }
    let isValid = (try? S3ObjectKey.checked(name, in: listing.bucket)) != nil
    return isValid ? nil : "S3 cannot address it, because its key is not UTF-8"
  }

  func expiredBeforeMilliseconds(_ key: [UInt8]) -> Int64? {
    guard let rules, let seconds = rules.lifecycleSeconds.filter({ key.starts(with: $0.key) }).values.min() else {
      return nil
    }
    return rules.now.earlier(bySeconds: seconds).milliseconds
  }
}
