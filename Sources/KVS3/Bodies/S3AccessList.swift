import KVCore

/// An S3 access control list (ACL) of a bucket or an object.
package struct S3AccessList: Equatable, Sendable {
  package enum Grantee: Equatable, Sendable {
    case user(S3Owner)
    case everyone
    /// Every client that has an access key here.
    case authenticated

    fileprivate static let groups = "http://acs.amazonaws.com/groups/global/"
  }

  package enum Permission: String, Sendable {
    case fullControl = "FULL_CONTROL"
    case read = "READ"
    case write = "WRITE"
    case readList = "READ_ACP"
    case writeList = "WRITE_ACP"
  }

  package struct Grant: Equatable, Sendable {
    package let grantee: Grantee
    package let permission: Permission

    package init(grantee: Grantee, permission: Permission) { (self.grantee, self.permission) = (grantee, permission) }
  }

  /// The maximum number of grants in a list.
  package static let grantsMax = 100

  package let owner: S3Owner
  package let grants: [Grant]

  /// Creates the canned ACL with the given name.
  package init(canned name: String = "private", owner: S3Owner) throws(S3Error) {
    let others: [Grant]
    switch name {
    case "private", "bucket-owner-full-control", "bucket-owner-read": others = []
    case "public-read": others = [Grant(grantee: .everyone, permission: .read)]
    case "public-read-write":
      others = [Grant(grantee: .everyone, permission: .read), Grant(grantee: .everyone, permission: .write)]
    case "authenticated-read": others = [Grant(grantee: .authenticated, permission: .read)]
    default: throw S3Error(argument: "x-amz-acl", name, "x-amz-acl: there is no such list")
    }
    self.owner = owner
    grants = [Grant(grantee: .user(owner), permission: .fullControl)] + others
  }

  package init(_ document: XMLElement) throws(S3Error) {
    let malformed = S3Error(
      .malformedXML, "the document is not an AccessControlPolicy with at most \(Self.grantsMax) grants")
    guard document.name == "AccessControlPolicy", let owner = document["Owner"].flatMap({ S3Owner($0) }),
      let elements = document["AccessControlList"]?.all("Grant"), elements.count <= Self.grantsMax
    else { throw malformed }
    var grants: [Grant] = []
    for element in elements {
      guard let permission = element["Permission"].flatMap({ Permission(rawValue: $0.trimmedText) }),
        let grantee = element["Grantee"].flatMap({ Grantee($0) })
      else { throw malformed }
      grants.append(Grant(grantee: grantee, permission: permission))
    }
    (self.owner, self.grants) = (owner, grants)
  }

  /// Returns the name of the equivalent canned ACL for a resource of `owner`, or nil if the list matches no supported
  /// canned ACL.
  package func cannedName(owner: S3Owner) -> String? {
    let others = grants.filter { grant in
      guard case .user(let user) = grant.grantee else { return true }
      return user.id != owner.id || grant.permission != .fullControl
    }
    guard self.owner.id == owner.id, others.count < grants.count else { return nil }
    if others.isEmpty { return "private" }
    guard others.allSatisfy({ $0.grantee == .everyone }) else { return nil }
    return [[.read]: "public-read", [.read, .write]: "public-read-write"][Set(others.map(\.permission))]
  }

  /// The response to GetBucketAcl or GetObjectAcl.
  package var document: [UInt8] {
    XMLWriter.document("AccessControlPolicy") { writer in
      writer.element("Owner", owner)
      writer.element("AccessControlList") { writer in
        for grant in grants {
          writer.element("Grant") { writer in
            grant.grantee.write(to: &writer)
            writer.element("Permission", grant.permission.rawValue)
          }
        }
      }
    }
  }
}

extension S3AccessList.Grantee {
  fileprivate init?(_ element: XMLElement) {
    if let user = S3Owner(element) {
      self = .user(user)
      return
    }
    switch element["URI"]?.trimmedText {
    case "\(Self.groups)AllUsers": self = .everyone
    case "\(Self.groups)AuthenticatedUsers": self = .authenticated
    default: return nil
    }
  }

  fileprivate func write(to writer: inout XMLWriter) {
    switch self {
    case .user(let user):
      writer.element("Grantee", type: "CanonicalUser") { writer in
        writer.element("ID", user.id)
        writer.element("DisplayName", user.displayName)
      }
    case .everyone: writer.element("Grantee", type: "Group") { $0.element("URI", "\(Self.groups)AllUsers") }
    case .authenticated:
      writer.element("Grantee", type: "Group") { $0.element("URI", "\(Self.groups)AuthenticatedUsers") }
    }
  }
}

extension S3Owner {
  fileprivate init?(_ element: XMLElement) {
    guard let id = element["ID"]?.trimmedText, !id.isEmpty else { return nil }
    self.init(id: id, displayName: element["DisplayName"]?.trimmedText ?? id)
  }
}
