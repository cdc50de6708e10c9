import KVHTTP

/// What holds for all keys that begin with a prefix, on every host and in every dialect.
package struct PrefixRule: Equatable, Sendable {
  /// The longest name, as in S3.
  package static let nameBytesMax = 255

  /// What a rule does.
  package enum Effect: Equatable, Sendable {
    /// Values, or unfinished uploads, are deleted when their time has come.
    case expiry(Expiry)
    /// Clients need no token for this.
    case publicAccess(PublicAccess)
    /// No rule makes this public. Access keys keep their permissions.
    case denial(PublicAccess)
    /// Scripts of other sites may make requests.
    case origins(AllowedOrigins)
    /// What is replaced or deleted stays for so long; 1 to `Expiry.secondsMax`.
    case keep(seconds: Int)
    /// A bucket has S3's versioning. The prefix is the bucket's.
    case versioning(BucketVersioning)
    /// The values come from another store.
    case following(Following)
    /// Writes are refused beyond so many bytes; within `PrefixSize.byteCounts`.
    case size(bytes: Int)
  }

  /// Not empty. Those of a bucket begin with its name and a slash.
  package var prefix: [UInt8]
  /// The ID that a client of S3 has given it; nil for a rule of `kvctl rule set`.
  package var name: String?
  package var effect: Effect

  package init(prefix: [UInt8], name: String? = nil, _ effect: Effect) {
    (self.prefix, self.name, self.effect) = (prefix, name, effect)
  }

  /// Whether it holds for some keys that begin so.
  package func overlaps(_ other: [UInt8]) -> Bool { prefix.overlaps(prefix: other) }

  package var expiry: Expiry? { if case .expiry(let expiry) = effect { expiry } else { nil } }
  package var publicAccess: PublicAccess? { if case .publicAccess(let access) = effect { access } else { nil } }
  package var denial: PublicAccess? { if case .denial(let access) = effect { access } else { nil } }
  /// Whether a bucket's policy stands for it.
  package var isOfPolicy: Bool { (publicAccess ?? denial)?.isAccessList == false }
  package var origins: AllowedOrigins? { if case .origins(let origins) = effect { origins } else { nil } }
}

/// When values are deleted, and which of them.
package struct Expiry: Equatable, Sendable {
  /// The longest time span: about 100 years.
  package static let secondsMax = 36_500 * 86_400

  /// When a value expires.
  package enum Moment: Equatable, Sendable {
    /// So many seconds after it was stored; 1 to `secondsMax`.
    case after(seconds: Int)
    /// At that time, whenever it was stored.
    case at(HTTPDate)
  }

  /// A tag of S3 that a value must have.
  package struct Tag: Equatable, Sendable {
    package let name: String
    package let value: String

    package init(name: String, value: String) { (self.name, self.value) = (name, value) }

    /// By their bytes: strings are equal also if they only look alike.
    package static func == (one: Tag, other: Tag) -> Bool {
      one.name.utf8.elementsEqual(other.name.utf8) && one.value.utf8.elementsEqual(other.value.utf8)
    }
  }

  /// Nil if the rule is only about uploads or old versions.
  package var moment: Moment?
  /// How long after its beginning an unfinished upload is aborted.
  package var uploadSeconds: Int?
  /// How long after it was replaced an old version is removed, unless it is among the newest `newerVersionCount` old ones.
  package var oldVersionSeconds: Int?
  package var newerVersionCount: Int?
  /// Whether a delete marker without old versions is removed; nil if S3's document does not say. A `moment` implies it.
  package var removesLoneMarkers: Bool?
  /// A rule that is not enabled does nothing.
  package var isEnabled = true
  /// Only values with all of these expire.
  package var tags: [Tag] = []
  /// Only values with more, or fewer, bytes expire.
  package var largerThanBytes: Int?
  package var smallerThanBytes: Int?
  /// Whether S3's document had the prefix outside of a `Filter`, or an empty `Filter`. Tools compare what they get with what they put.
  package var hasBarePrefix = false

  package init(_ moment: Moment?) { self.moment = moment }

  /// Whether the rule is about values of that size.
  package func fits(byteCount: Int) -> Bool {
    byteCount > largerThanBytes ?? -1 && byteCount < smallerThanBytes ?? .max
  }

  /// When a value expires if it has the tags; nil if it never does by this rule.
  package func end(ofBytes byteCount: Int, storedAt: HTTPDate) -> HTTPDate? {
    guard isEnabled, let moment, fits(byteCount: byteCount) else { return nil }
    return switch moment {
    case .after(let seconds): HTTPDate(secondsSince1970: storedAt.secondsSince1970 + seconds)
    case .at(let date): date
    }
  }
}

/// What every client may do below a prefix.
package struct PublicAccess: Equatable, Sendable {
  /// The permissions that can be given to all.
  package static let possible: Set<Permission> = [.read, .create, .write, .delete, .list]

  /// Some of `possible`, and at least one.
  package var permissions: Set<Permission>
  /// Whether it comes from a bucket's canned ACL, which S3 sets and resets apart from the bucket's policy.
  package var isAccessList: Bool
  /// What must follow the prefix; nil for anything. A listing has none.
  package var pattern: KeyPattern?
  /// Whether it is about reading or listing the old versions that S3 shows, and not about values.
  package var isOfVersions = false

  /// Whether releases before 0.7.0 can read it.
  var isPlain: Bool { pattern == nil && !isOfVersions }

  package init(_ permissions: Set<Permission>, isAccessList: Bool = false) {
    (self.permissions, self.isAccessList) = (permissions, isAccessList)
  }
}

/// Which sites' scripts may make which requests: a CORS rule of S3.
package struct AllowedOrigins: Equatable, Sendable {
  /// What `kvctl rule set --origins` allows.
  package static let allMethods = ["GET", "HEAD", "PUT", "POST", "DELETE"]

  /// Each may have one `*`, which stands for any text.
  package var origins: [String]
  package var methods: [String]
  /// The request headers that scripts may send. Each may have one `*`.
  package var headers: [String]
  /// The response headers that scripts may read.
  package var exposedHeaders: [String]
  /// How long a browser may remember the answer to its preflight.
  package var maxAgeSeconds: Int?

  /// By default these sites may do all that a token, or a public prefix, allows them.
  package init(
    _ origins: [String], methods: [String] = allMethods, headers: [String] = ["*"],
    exposedHeaders: [String] = ["ETag", "*"], maxAgeSeconds: Int? = 600
  ) {
    (self.origins, self.methods, self.headers) = (origins, methods, headers)
    (self.exposedHeaders, self.maxAgeSeconds) = (exposedHeaders, maxAgeSeconds)
  }
}

extension [UInt8] {
  /// Whether some key begins with both.
  package func overlaps(prefix other: [UInt8]) -> Bool { starts(with: other) || other.starts(with: self) }
}
