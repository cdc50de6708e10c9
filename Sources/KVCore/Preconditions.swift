import KVHTTP

/// Under which conditions a request is to be carried out (RFC 9110 section 13), as the client's fields say it.
package struct Preconditions: Equatable, Sendable {
  /// The field by which a node narrows If-Match to one version. Earlier releases ignore it, and compare the checksum alone.
  package static let versionField = "Kvnode-If-Version"

  /// What the conditions come to.
  package enum Outcome: Equatable, Sendable {
    case proceed
    /// The client has what it asks for: 304.
    case notModified
    /// 412.
    case failed
  }

  /// What If-Range names.
  private enum Validator: Equatable, Sendable {
    case tag(EntityTag)
    case date(HTTPDate)
    /// Nothing that can be read, and so no value that there is.
    case unreadable
  }

  /// What was said. Most requests say nothing, and all of them are passed from hand to hand: so it lies apart.
  private indirect enum Stated: Equatable, Sendable {
    case conditions(Conditions)
  }

  private struct Conditions: Equatable, Sendable {
    var ifMatch: EntityTagList?
    var ifVersion: VersionID?
    var ifNoneMatch: EntityTagList?
    var ifUnmodifiedSince: HTTPDate?
    var ifModifiedSince: HTTPDate?
    var ifRange: Validator?
    /// The fields as they were sent, for a relayed request.
    var fields = HTTPFields()
    var ignoresUnreadable = false

    mutating func take<Condition>(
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

  /// No condition.
  package init() {}

  /// The conditions in a request's fields. A malformed one is ignored if `ignoresUnreadable` (RFC 9110 section 13.1). Otherwise it
  /// is an error, since a write must not ignore the condition that was to prevent it.
  package init(_ fields: HTTPFields, now: HTTPDate, ignoresUnreadable: Bool = false) throws(HTTPSyntaxError) {
    var read = Conditions()
    read.ignoresUnreadable = ignoresUnreadable
    read.ifMatch = try read.take("If-Match", fields, EntityTagList.parse)
    if read.ifMatch != nil {
      read.ifVersion = try read.take(Self.versionField, fields) { values throws(HTTPSyntaxError) in
        guard values.count == 1, let version = VersionID(values[0]) else { throw .bad("expected two numbers") }
        return version
      }
    }
    read.ifUnmodifiedSince = try read.take("If-Unmodified-Since", fields) { values throws(HTTPSyntaxError) in
      try Self.date(values, now)
    }
    read.ifNoneMatch = try read.take("If-None-Match", fields, EntityTagList.parse)
    read.ifModifiedSince = try read.take("If-Modified-Since", fields) { values throws(HTTPSyntaxError) in
      try Self.date(values, now)
    }
    read.ifRange = try read.take("If-Range", fields) { values throws(HTTPSyntaxError) in
      do throws(HTTPSyntaxError) { return try Self.validator(values, now) } catch {
        guard ignoresUnreadable else { throw error }
        return .unreadable
      }
    }
    if !read.fields.isEmpty { stated = .conditions(read) }
  }

  /// The condition that a key holds the value with that checksum, or none. With a version, the same bytes stored again are another value.
  package init(holding checksum: ValueChecksum?, version: VersionID? = nil) {
    guard let tag = checksum?.entityTag else {
      self.init()
      demandAbsence()
      return
    }
    self.init(matching: tag, version)
  }

  private init(matching tag: String, _ version: VersionID?) {
    var fields: HTTPFields = ["If-Match": "\"\(tag)\""]
    if let version { fields.append(Self.versionField, version.text) }
    stated = .conditions(Conditions(ifMatch: EntityTagList(strong: tag), ifVersion: version, fields: fields))
  }

  /// A condition that holds for no value, nor for its absence.
  package static let never = Preconditions(matching: "never", nil)

  /// Whether there is any condition.
  package var isEmpty: Bool { stated == nil }

  /// Adds the condition that there is no value.
  package mutating func demandAbsence() {
    var conditions = if case .conditions(let stated) = stated { stated } else { Conditions() }
    conditions.ifNoneMatch = .any
    conditions.fields.replace("If-None-Match", by: "*")
    stated = .conditions(conditions)
  }

  /// The conditions as fields, for a relayed request.
  package func append(to fields: inout HTTPFields) {
    guard case .conditions(let stated) = stated else { return }
    fields.append(contentsOf: stated.fields)
  }

  /// The conditions as lines of a head, for another node that decides.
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

  /// The conditions for owners that hold the list of a value's parts: they name the list's checksum wherever they name the value's.
  package func naming(_ list: ValueChecksum, like whole: ValueState, now: HTTPDate) -> Preconditions {
    guard case .conditions(let stated) = stated else { return self }
    var fields = stated.fields
    let tag = "\"\(list.entityTag)\""
    if let tags = stated.ifMatch, !tags.isAny, tags.matchesStrongly(whole) { fields.append("If-Match", tag) }
    if let tags = stated.ifNoneMatch, !tags.isAny, tags.matchesWeakly(whole) { fields.append("If-None-Match", tag) }
    guard let conditions = try? Preconditions(fields, now: now) else { preconditionFailure("they were read before") }
    return conditions
  }

  /// Reads such lines.
  package init(lines: [UInt8], now: HTTPDate) throws(HTTPSyntaxError) {
    try self.init(lines.isEmpty ? [:] : try HTTPFields.parse(section: lines), now: now)
  }

  /// Whether to carry the request out on a key in that state, by the order of RFC 9110 section 13.2.2.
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

  /// Whether a Range is to be heeded: If-Range, where given, must name the very value there is (RFC 9110 section
  /// 13.1.5). A date is none of a second that has not passed: the value could change in it once more.
  package func permitsRange(of state: ValueState, now: HTTPDate) -> Bool {
    guard case .conditions(let stated) = stated else { return true }
    return switch stated.ifRange {
    case nil: true
    case .tag(let tag): !tag.isWeak && state.isNamed(tag)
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

/// What conditions are compared with.
package struct ValueState: Equatable, Sendable {
  /// The value's checksum; nil if none was recorded, and then no tag names the value.
  package let checksum: ValueChecksum?
  /// When the value was committed, to the second.
  package let modifiedAt: HTTPDate
  /// Another tag that names the value where it is read. What the owners decide together about a write knows no such.
  package var otherTag: String?
  /// Which write has stored the value, if that is known.
  package var version: VersionID?

  /// The state of a value.
  package init(checksum: ValueChecksum?, modifiedAt: HTTPDate, version: VersionID? = nil) {
    self.checksum = checksum
    self.version = version
    self.modifiedAt = modifiedAt
  }

  /// Whether a tag is the value's own, weak or not. Tags were the bare hex digits once, and clients may hold such.
  fileprivate func isNamed(_ tag: EntityTag) -> Bool {
    if let otherTag, tag.opaque == otherTag { return true }
    guard let checksum else { return false }
    return tag.opaque == checksum.entityTag || tag.opaque == checksum.description
  }
}

extension EntityTagList {
  /// Whether the tag of what there is, or nothing, is in the list by the strong comparison (RFC 9110 section 8.8.3.2).
  func matchesStrongly(_ state: ValueState?) -> Bool {
    guard let state else { return false }
    return isAny || tags.contains { !$0.isWeak && state.isNamed($0) }
  }

  /// The same by the weak comparison.
  func matchesWeakly(_ state: ValueState?) -> Bool {
    guard let state else { return false }
    return isAny || tags.contains { state.isNamed($0) }
  }
}
