import KVCore
import KVHTTP

/// A bucket's lifecycle configuration, translated into expiry rules.
///
/// A rule without a time stands for `ExpiredObjectDeleteMarker`. An S3 rule that also has other actions becomes two
/// rules with the same name.
package struct S3Lifecycle: Equatable, Sendable {
  /// The maximum number of rules, as in S3.
  package static let rulesMax = 1000
  static let daySeconds = Geometry.lifecycleDaySeconds
  /// The time span stored for a rule that only limits the number of versions, as MinIO allows. Every release can read
  /// this form.
  static let immediateExpirySeconds = 1
  private static let validDays = 1...Expiry.secondsMax / daySeconds

  /// The translated rules, each of which has a name.
  package private(set) var rules: [PrefixRule] = []

  package init(_ document: XMLElement, for bucket: S3BucketRules) throws(S3Error) {
    guard document.name == "LifecycleConfiguration" else {
      throw S3Error(.malformedXML, "the document is not a LifecycleConfiguration")
    }
    // MinIO notes in its exports when the rules were changed.
    try document.check(holdsOnly: ["ExpiryUpdatedAt"], repeated: ["Rule"])
    let elements = document.all("Rule")
    guard elements.count <= Self.rulesMax else {
      throw S3Error(.invalidRequest, "a bucket has at most \(Self.rulesMax) lifecycle rules")
    }
    var names: Set<String> = []
    for element in elements {
      guard let name = try S3BucketRules.validatedRuleID(element.leaf("ID")?.text) else { continue }
      guard names.insert(name).inserted else {
        throw S3Error(argument: "ID", name, "two rules have the ID \(name.quoted)")
      }
    }
    // The same document gets the same IDs, so that putting it again changes nothing.
    var freeNames = (1...).lazy.map { "rule-\($0)" }.filter { [names] in !names.contains($0) }.makeIterator()
    for element in elements {
      rules += try Self.rules(
        element, named: S3BucketRules.validatedRuleID(element["ID"]?.text) ?? freeNames.next(), bucket)
    }
  }

  private static func rules(_ element: XMLElement, named name: String?, _ bucket: S3BucketRules) throws(S3Error)
    -> [PrefixRule]
  {
    try checkIsSupported(element)
    try element.check(holdsOnly: [
      "ID", "Status", "Prefix", "Filter", "Expiration", "NoncurrentVersionExpiration", "AbortIncompleteMultipartUpload",
    ])
    guard let status = try element.leaf("Status")?.trimmedText, ["Enabled", "Disabled"].contains(status) else {
      throw S3Error(.malformedXML, "the Status of a rule is neither Enabled nor Disabled")
    }
    var expiry = Expiry(try element["Expiration"].flatMap(moment))
    expiry.isEnabled = status == "Enabled"
    let prefix = try bucket.prefix(try readFilter(of: element, into: &expiry))
    let removesMarkers = try element["Expiration"]?.boolean("ExpiredObjectDeleteMarker") ?? false
    guard !removesMarkers || expiry.moment == nil else {
      throw S3Error(.malformedXML, "an Expiration cannot have ExpiredObjectDeleteMarker beside Days or Date")
    }
    var expiries = removesMarkers ? [expiry] : []
    if let abort = element["AbortIncompleteMultipartUpload"] {
      expiry.uploadSeconds = try uploadSeconds(abort, expiry)
    }
    if let old = element["NoncurrentVersionExpiration"] { try readOldVersions(old, into: &expiry) }
    if expiry.hasTimeLimit { expiries.append(expiry) }
    guard !expiries.isEmpty else {
      throw S3Error(
        .invalidRequest,
        "a rule needs an Expiration, a NoncurrentVersionExpiration or an AbortIncompleteMultipartUpload")
    }
    return expiries.map { PrefixRule(prefix: prefix, name: name, .expiry($0)) }
  }

  private static func checkIsSupported(_ rule: XMLElement) throws(S3Error) {
    for element in rule.children {
      switch element.name {
      case "Transition", "NoncurrentVersionTransition":
        throw S3Error(
          .invalidStorageClass, "a rule cannot have a \(element.name): the only storage class is STANDARD",
          details: element["StorageClass"].map { [.storageClassRequested: $0.trimmedText] } ?? [:])
      case "DelMarkerExpiration", "AllVersionsExpiration": throw unsupportedElementError(element.name)
      case "Expiration" where try element.boolean("ExpiredObjectAllVersions") == true:
        throw unsupportedElementError("ExpiredObjectAllVersions")
      default: continue
      }
    }
  }

  private static func unsupportedElementError(_ name: String) -> S3Error {
    S3Error(
      .notImplemented, "a rule cannot have \(name): use NoncurrentVersionExpiration and ExpiredObjectDeleteMarker")
  }

  private static func moment(_ expiration: XMLElement) throws(S3Error) -> Expiry.Moment? {
    try expiration.check(holdsOnly: ["Days", "Date", "ExpiredObjectDeleteMarker", "ExpiredObjectAllVersions"])
    let days = try expiration.number("Days", in: validDays)
    guard let text = try expiration.leaf("Date")?.trimmedText else {
      return days.map { .after(seconds: $0 * daySeconds) }
    }
    guard days == nil else { throw S3Error(.malformedXML, "an Expiration has both Days and Date") }
    guard let date = HTTPDate(iso8601: text),
      (0..<HTTPDate.seconds(year: 10_000, month: 1, day: 1)) ~= date.secondsSince1970,
      date.secondsSince1970.isMultiple(of: daySeconds)
    else { throw S3Error(argument: "Date", text, "a Date must be at midnight UTC, such as 2030-01-01T00:00:00Z") }
    return .at(date)
  }

  private static func readOldVersions(_ element: XMLElement, into expiry: inout Expiry) throws(S3Error) {
    guard element["MaxNoncurrentVersions"] == nil else {
      throw S3Error(.notImplemented, "a rule cannot have MaxNoncurrentVersions: use NewerNoncurrentVersions")
    }
    try element.check(holdsOnly: ["NoncurrentDays", "NewerNoncurrentVersions"])
    let days = try element.number("NoncurrentDays", in: validDays)
    expiry.newerVersionCount = try element.number("NewerNoncurrentVersions", in: 0...Int(Int32.max))
    guard days != nil || expiry.newerVersionCount ?? 0 > 0 else {
      throw S3Error(
        .malformedXML, "NoncurrentVersionExpiration needs NoncurrentDays, or NewerNoncurrentVersions above 0")
    }
    expiry.oldVersionSeconds = days.map { $0 * daySeconds } ?? immediateExpirySeconds
  }

  private static func uploadSeconds(_ abort: XMLElement, _ expiry: Expiry) throws(S3Error) -> Int {
    try abort.check(holdsOnly: ["DaysAfterInitiation"])
    guard let days = try abort.number("DaysAfterInitiation", in: validDays) else {
      throw S3Error(.malformedXML, "AbortIncompleteMultipartUpload lacks DaysAfterInitiation")
    }
    guard expiry.conditionCount == 0 else {
      throw S3Error(.invalidRequest, "a rule with AbortIncompleteMultipartUpload cannot filter by tags or size")
    }
    return days * daySeconds
  }

  /// Stores the filter's conditions in `expiry`, and returns its prefix. All conditions must hold, with or without an
  /// enclosing `And`.
  private static func readFilter(of rule: XMLElement, into expiry: inout Expiry) throws(S3Error) -> String {
    var filter = rule["Filter"] ?? XMLElement(name: "Filter")
    if let all = filter["And"] {
      try filter.check(holdsOnly: ["And"])
      filter = all
    }
    try filter.check(holdsOnly: ["Prefix", "ObjectSizeGreaterThan", "ObjectSizeLessThan"], repeated: ["Tag"])
    expiry.tags = try tags(filter)
    expiry.largerThanBytes = try filter.number("ObjectSizeGreaterThan", in: 0...HTTPHeadLimits.bodyBytesMax)
    expiry.smallerThanBytes = try filter.number("ObjectSizeLessThan", in: 1...HTTPHeadLimits.bodyBytesMax)
    guard expiry.largerThanBytes ?? 0 < expiry.smallerThanBytes ?? .max else {
      throw S3Error(.invalidRequest, "ObjectSizeGreaterThan must be less than ObjectSizeLessThan")
    }
    let prefix = try filter.leaf("Prefix")?.text ?? ""
    guard let bare = try rule.leaf("Prefix")?.text else {
      // OpenTofu distinguishes an empty Filter from one with an empty Prefix.
      expiry.hasBarePrefix = filter.children.isEmpty
      return prefix
    }
    // Some libraries write an empty Filter with every rule.
    guard prefix.isEmpty, expiry.conditionCount == 0 else {
      throw S3Error(.malformedXML, "a rule has both a Prefix and a Filter")
    }
    expiry.hasBarePrefix = !bare.isEmpty
    return bare
  }

  private static func tags(_ filter: XMLElement) throws(S3Error) -> [Expiry.Tag] {
    var tags: [S3Tags.Tag] = []
    for element in filter.all("Tag") {
      try element.check(holdsOnly: ["Key", "Value"])
      guard let key = try element.leaf("Key") else { throw S3Error(.malformedXML, "a Tag lacks its Key") }
      tags.append(S3Tags.Tag(key: key.text, value: try element.leaf("Value")?.text ?? ""))
    }
    // Validate against the limits of an object's tags, but keep the client's order.
    _ = try S3Tags(tags)
    return tags.map { Expiry.Tag(name: $0.key, value: $0.value) }
  }
}

extension Expiry {
  var hasTimeLimit: Bool { moment != nil || uploadSeconds != nil || oldVersionSeconds != nil }

  /// How many conditions a value must meet besides its prefix.
  var conditionCount: Int { tags.count + [largerThanBytes, smallerThanBytes].count { $0 != nil } }
}
