import KVHTTP

/// The conditions under which a request is carried out (RFC 9110 section 13), as stated in its header fields.
package struct Preconditions: Equatable, Sendable {
  /// The field by which a node narrows If-Match to one version.
  package static let versionField = "Kvnode-If-Version"

  /// The result of evaluating the conditions.
  package enum Outcome: Equatable, Sendable {
    case proceed
    /// The client already has the current value: 304.
    case notModified
    /// A condition does not hold: 412.
    case failed
  }

  /// The validator in an If-Range field.
  private enum Validator: Equatable, Sendable {
    case tag(EntityTag)
    case date(HTTPDate)
    /// A malformed validator, which matches no value.
    case unreadable
  }

  /// Boxes the conditions, because most requests have none and requests are copied often.
  private indirect enum Stated: Equatable, Sendable {
    case conditions(Conditions)
  }

  /// The parsed conditional fields.
  private struct Conditions: Equatable, Sendable {
    var ifMatch: EntityTagList?
    var ifVersion: BlobID?
    var ifNoneMatch: EntityTagList?
    var ifUnmodifiedSince: HTTPDate?
    var ifModifiedSince: HTTPDate?
    var ifRange: Validator?
    /// The fields as they were sent, for a relayed request.
    var fields = HTTPFields()
    var ignoresUnreadable = false

    mutating func readField<Condition>(
      _ name: String, _ sent: HTTPFields, _ parse: ([String]) throws(HTTPSyntaxError) -> Condition
    ) throws(HTTPSyntaxError) -> Condition? {
      let values = sent.all(name)
      if values.isEmpty { return nil }
      let condition: Condition
      do throws(HTTPSyntaxError) { condition = try parse(values) } catch {
        if ignoresUnreadable { return nil }
        throw .bad("\(name): \(error.reason)")
      }
      for value in values { fields.append(name, value) }
      return condition
    }
  }

  private var stated: Stated?

  /// Creates an empty set of conditions.
  package init() {}

  /// The conditions in a request's fields. A malformed one is ignored if `ignoresUnreadable` (RFC 9110 section 13.1).
  /// Otherwise it is an error, since a write must not ignore the condition that was to prevent it.
  package init(_ fields: HTTPFields, now: HTTPDate, ignoresUnreadable: Bool = false) throws(HTTPSyntaxError) {
    var read = Conditions()
    read.ignoresUnreadable = ignoresUnreadable
    read.ifMatch = try read.readField("If-Match", fields, EntityTagList.parse)
    if read.ifMatch != nil {
      read.ifVersion = try read.readField(Self.versionField, fields) { values throws(HTTPSyntaxError) in
        guard values.count == 1, let version = BlobID(values[0]) else { throw .bad("expected two numbers") }
        return version
      }
    }
    read.ifUnmodifiedSince = try read.readField("If-Unmodified-Since", fields) { values throws(HTTPSyntaxError) in
      try Self.date(values, now)
    }
    read.ifNoneMatch = try read.readField("If-None-Match", fields, EntityTagList.parse)
    read.ifModifiedSince = try read.readField("If-Modified-Since", fields) { values throws(HTTPSyntaxError) in
      try Self.date(values, now)
    }
    read.ifRange = try read.readField("If-Range", fields) { values throws(HTTPSyntaxError) in
      do throws(HTTPSyntaxError) { return try Self.validator(values, now) } catch {
        guard ignoresUnreadable else { throw error }
        return .unreadable
      }
    }
    if !read.fields.isEmpty { stated = .conditions(read) }
  }

  /// Creates the condition that the key holds the value with `checksum`, or no value if `checksum` is nil. With
  /// `version`, the same bytes stored by another write do not match.
  package init(holding checksum: ValueChecksum?, version: BlobID? = nil) {
    guard let tag = checksum?.entityTag else {
      self.init()
      requireAbsence()
      return
    }
    self.init(matching: tag, version)
  }

  private init(matching tag: String, _ version: BlobID?) {
    var fields: HTTPFields = ["If-Match": "\"\(tag)\""]
    if let version { fields.append(Self.versionField, version.text) }
    stated = .conditions(Conditions(ifMatch: EntityTagList(strong: tag), ifVersion: version, fields: fields))
  }

  /// A condition that always fails, whether or not the key has a value.
  package static let alwaysFailing = Preconditions(matching: "never", nil)

  /// Whether there are no conditions.
  package var isEmpty: Bool { stated == nil }

  /// Adds the condition that there is no value.
  package mutating func requireAbsence() {
    var conditions = if case .conditions(let stated) = stated { stated } else { Conditions() }
    conditions.ifNoneMatch = .any
    conditions.fields.replace("If-None-Match", by: "*")
    stated = .conditions(conditions)
  }

  /// Appends the conditions to the fields of a relayed request.
  package func append(to fields: inout HTTPFields) {
    guard case .conditions(let stated) = stated else { return }
    fields.append(contentsOf: stated.fields)
  }

  /// The conditions as header lines, for sending to the node that evaluates them.
  package var lines: [UInt8] {
    guard case .conditions(let stated) = stated else { return [] }
    return stated.fields.lines
  }

  /// Whether If-Match names a value by its checksum, and whether If-None-Match does.
  package var namesChecksum: (inMatch: Bool, inNoneMatch: Bool) {
    guard case .conditions(let stated) = stated else { return (false, false) }
    let names = { (list: EntityTagList?) in
      list?.tags.contains { ValueChecksum(entityTag: $0.opaque) != nil } ?? false
    }
    return (names(stated.ifMatch), names(stated.ifNoneMatch))
  }

  /// Returns the conditions for owners that hold a part list instead of the value. Wherever a condition matches the
  /// whole value, it also matches the list's checksum.
  package func translatedForPartList(_ list: ValueChecksum, like whole: ValueState, now: HTTPDate) -> Preconditions {
    guard case .conditions(let stated) = stated else { return self }
    var fields = stated.fields
    let tag = "\"\(list.entityTag)\""
    if let tags = stated.ifMatch, !tags.isAny, tags.matchesStrongly(whole) { fields.append("If-Match", tag) }
    if let tags = stated.ifNoneMatch, !tags.isAny, tags.matchesWeakly(whole) { fields.append("If-None-Match", tag) }
    guard let conditions = try? Preconditions(fields, now: now) else { preconditionFailure("they were read before") }
    return conditions
  }

  /// Parses the format of `lines`.
  package init(lines: [UInt8], now: HTTPDate) throws(HTTPSyntaxError) {
    try self.init(lines.isEmpty ? [:] : try HTTPFields.parse(section: lines), now: now)
  }

  /// Evaluates the conditions in the order of RFC 9110 section 13.2.2. `state` is nil if the key has no value.
  package func evaluate(_ state: ValueState?, for operation: Operation) -> Outcome {
    guard case .conditions(let stated) = stated else { return .proceed }
    if let ifMatch = stated.ifMatch {
      if !ifMatch.matchesStrongly(state) { return .failed }
      if let wanted = stated.ifVersion, let present = state?.version, present != wanted { return .failed }
    } else if let ifUnmodifiedSince = stated.ifUnmodifiedSince, let state, ifUnmodifiedSince < state.modifiedAt {
      return .failed
    }
    let isRead = operation.isRead
    if let ifNoneMatch = stated.ifNoneMatch {
      if ifNoneMatch.matchesWeakly(state) { return isRead ? .notModified : .failed }
    } else if isRead, let ifModifiedSince = stated.ifModifiedSince, let state, state.modifiedAt <= ifModifiedSince {
      return .notModified
    }
    return .proceed
  }

  /// Returns whether a Range field applies. If-Range, if present, must match the current value exactly (RFC 9110
  /// section 13.1.5). A date in the current second does not match, because the value could change again within that
  /// second.
  package func permitsRange(of state: ValueState, now: HTTPDate) -> Bool {
    guard case .conditions(let stated) = stated else { return true }
    return switch stated.ifRange {
    case nil: true
    case .tag(let tag): !tag.isWeak && state.matchesTag(tag)
    case .date(let date): date == state.modifiedAt && state.modifiedAt < now
    case .unreadable: false
    }
  }

  private static func date(_ values: [String], _ now: HTTPDate) throws(HTTPSyntaxError) -> HTTPDate {
    guard values.count == 1, let date = HTTPDate.parse(values[0], now: now) else {
      throw .bad("\(HTTPSyntaxError.quote(values.joined(separator: ", ").utf8.span)) is not a date")
    }
    return date
  }

  private static func validator(_ values: [String], _ now: HTTPDate) throws(HTTPSyntaxError) -> Validator {
    if values.count == 1, values[0].hasPrefix("\"") || values[0].hasPrefix("W/") {
      return .tag(try EntityTagList.parseTag(values[0]))
    }
    return .date(try date(values, now))
  }
}

/// The properties of a value against which preconditions are evaluated.
package struct ValueState: Equatable, Sendable {
  /// The value's checksum; nil if none was recorded, in which case no checksum tag matches.
  package let checksum: ValueChecksum?
  /// When the value was committed, to the second.
  package let modifiedAt: HTTPDate
  /// An additional entity tag that matches the value on reads. The owners' vote on a write does not know this tag.
  package var alternateEntityTag: String?
  /// Which write has stored the value, if that is known.
  package var version: BlobID?

  package init(checksum: ValueChecksum?, modifiedAt: HTTPDate, version: BlobID? = nil) {
    self.checksum = checksum
    self.version = version
    self.modifiedAt = modifiedAt
  }

  /// Returns whether `tag` matches the value, ignoring weakness. The checksum's digits alone match too.
  fileprivate func matchesTag(_ tag: EntityTag) -> Bool {
    if let alternateEntityTag, tag.opaque == alternateEntityTag { return true }
    guard let checksum else { return false }
    return tag.opaque == checksum.entityTag || tag.opaque == checksum.description
  }
}

extension EntityTagList {
  /// Returns whether the list matches the value by strong comparison (RFC 9110 section 8.8.3.2). An absent value never
  /// matches.
  func matchesStrongly(_ state: ValueState?) -> Bool {
    guard let state else { return false }
    return isAny || tags.contains { !$0.isWeak && state.matchesTag($0) }
  }

  /// Returns whether the list matches the value by weak comparison. An absent value never matches.
  func matchesWeakly(_ state: ValueState?) -> Bool {
    guard let state else { return false }
    return isAny || tags.contains { state.matchesTag($0) }
  }
}
