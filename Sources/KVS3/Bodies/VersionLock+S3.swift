import KVCore
import KVHTTP

extension VersionLock.Mode {
  static let byS3Name: [String: Self] = ["GOVERNANCE": .governance, "COMPLIANCE": .compliance]

  var s3Name: String { self == .compliance ? "COMPLIANCE" : "GOVERNANCE" }
}

/// The lock of a version in S3's headers and documents.
extension VersionLock {
  static let s3FieldPrefix = "x-amz-object-lock-"
  static let s3Fields = [modeField, untilField, holdField]
  private static let modeField = "x-amz-object-lock-mode"
  private static let untilField = "x-amz-object-lock-retain-until-date"
  private static let holdField = "x-amz-object-lock-legal-hold"
  fileprivate static let holdStates = ["ON": true, "OFF": false]

  /// Parses the lock that a request's headers specify for the new version.
  package init(s3 fields: HTTPFields, now: HTTPDate) throws(S3Error) {
    self.init()
    guard fields.contains(prefix: Self.s3FieldPrefix) else { return }
    if let twice = Self.s3Fields.first(where: { fields.all($0).count > 1 }) {
      throw S3Error(argument: twice, nil, "the request has \(twice) twice")
    }
    if let text = fields[Self.holdField] {
      guard let isOn = Self.holdStates[text] else {
        throw S3Error(argument: Self.holdField, text, "\(Self.holdField) is neither ON nor OFF")
      }
      hasLegalHold = isOn
    }
    let (name, until) = (fields[Self.modeField], fields[Self.untilField])
    if name == nil, until == nil { return }
    guard let name, let until else {
      let missing = name == nil ? Self.modeField : Self.untilField
      throw S3Error(argument: missing, nil, "a retention needs a mode and a date, and \(missing) is missing")
    }
    guard let mode = Mode.byS3Name[name] else {
      throw S3Error(argument: Self.modeField, name, "\(Self.modeField) is neither GOVERNANCE nor COMPLIANCE")
    }
    retention = try Retention(mode, until: until, named: Self.untilField, now: now)
  }

  /// Appends the Object Lock headers of a GET or HEAD response.
  func appendForS3(to fields: inout HTTPFields) {
    if let retention {
      fields.append(Self.modeField, retention.mode.s3Name)
      fields.append(Self.untilField, HTTPDate.timestamp(milliseconds: retention.untilMilliseconds))
    }
    if hasLegalHold { fields.append(Self.holdField, "ON") }
  }

  /// Returns the response to GetObjectRetention or GetObjectLegalHold.
  package func document(of part: S3LockPart) throws(S3Error) -> [UInt8] {
    if part == .legalHold {
      return XMLWriter.document("LegalHold") { $0.element("Status", hasLegalHold ? "ON" : "OFF") }
    }
    guard let retention else { throw S3Error(.noSuchObjectLockConfiguration, "The version has no retention.") }
    return XMLWriter.document("Retention") { writer in
      writer.element("Mode", retention.mode.s3Name)
      writer.element("RetainUntilDate", HTTPDate.timestamp(milliseconds: retention.untilMilliseconds))
    }
  }
}

/// The two components of an object lock, named as in the query string.
package enum S3LockPart: String, CaseIterable, Sendable {
  case retention
  case legalHold = "legal-hold"
}

extension VersionLock.Change {
  /// Reads the document of PutObjectRetention or PutObjectLegalHold. An empty retention removes the present one.
  package init(of part: S3LockPart, _ document: XMLElement, now: HTTPDate) throws(S3Error) {
    if part == .legalHold {
      // Some libraries name the root after its type in S3's model.
      try document.check(isNamed: ["LegalHold", "ObjectLockLegalHold"], holdsOnly: ["Status"])
      guard let isOn = try document.choice("Status", VersionLock.holdStates) else {
        throw S3Error(.malformedXML, "a LegalHold lacks its Status")
      }
      self = .legalHold(isOn)
      return
    }
    try document.check(isNamed: ["Retention", "ObjectLockRetention"], holdsOnly: ["Mode", "RetainUntilDate"])
    switch (try document.choice("Mode", VersionLock.Mode.byS3Name), try document.leaf("RetainUntilDate")?.trimmedText) {
    case (nil, nil): self = .retention(nil)
    case (let mode?, let until?):
      self = .retention(try VersionLock.Retention(mode, until: until, named: "RetainUntilDate", now: now))
    default: throw S3Error(.malformedXML, "a Retention needs both Mode and RetainUntilDate, or neither")
    }
  }
}

extension VersionLock.Retention {
  fileprivate init(_ mode: VersionLock.Mode, until text: String, named name: String, now: HTTPDate) throws(S3Error) {
    guard let time = HTTPDate.milliseconds(iso8601: text), time <= HTTPDate.millisecondsMax else {
      throw S3Error(argument: name, text, "\(name) is not a date such as 2030-01-01T00:00:00Z")
    }
    guard time > now.millisecondsSince1970 else { throw S3Error(argument: name, text, "\(name) must be in the future") }
    self.init(mode, untilMilliseconds: time)
  }
}

extension HTTPRequestHead {
  /// Whether the request has any Object Lock header for the version that it stores.
  package var statesLock: Bool { fields.contains(prefix: VersionLock.s3FieldPrefix) }

  package var asksToBypassGovernance: Bool { fields["x-amz-bypass-governance-retention"]?.lowercased() == "true" }

  /// Whether a CreateBucket request enables Object Lock.
  package var asksForLocks: Bool {
    get throws(S3Error) {
      let name = "x-amz-bucket-object-lock-enabled"
      guard let isEnabled = Bool(fields[name]?.lowercased() ?? "false") else {
        throw S3Error(argument: name, fields[name], "\(name) is neither true nor false")
      }
      return isEnabled
    }
  }
}
