import KVCore
import KVHTTP

/// Writes the responses of the Security Token Service.
package struct STSDocuments {
  /// The account in all ARNs. A cluster has no accounts, but clients expect twelve digits.
  private static let account = "000000000000"

  private let requestID: String

  package init(requestID: String) { self.requestID = requestID }

  package func assumedRole(_ session: Session, secret: String, token: SessionToken) -> [UInt8] {
    response("AssumeRoleResponse", "AssumeRoleResult") { writer in
      writer.element("Credentials") { writer in
        writer.element("AccessKeyId", session.accessKeyID)
        writer.element("SecretAccessKey", secret)
        writer.element("SessionToken", token.text)
        writer.element("Expiration", session.expiration.timestamp)
      }
      writer.element("AssumedRoleUser") { writer in
        writer.element("AssumedRoleId", Self.userID(session))
        writer.element("Arn", Self.arn(session))
      }
    }
  }

  /// Describes the holder of the permanent key `name`, or of one of its sessions.
  package func callerIdentity(name: String, _ session: Session?) -> [UInt8] {
    response("GetCallerIdentityResponse", "GetCallerIdentityResult") { writer in
      writer.element("Arn", session.map(Self.arn) ?? "arn:aws:iam::\(Self.account):user/\(name)")
      writer.element("UserId", session.map(Self.userID) ?? name)
      writer.element("Account", Self.account)
    }
  }

  func error(_ error: S3Error) -> [UInt8] {
    XMLWriter.document("ErrorResponse", namespace: .tokenService) { writer in
      writer.element("Error") { writer in
        writer.element("Type", error.status < 500 ? "Sender" : "Receiver")
        writer.element("Code", error.code == .invalidAccessKeyID ? "InvalidClientTokenId" : error.code.rawValue)
        writer.element("Message", error.message)
      }
      writer.element("RequestId", requestID)
    }
  }

  private func response(_ root: XMLWriter.Name, _ result: XMLWriter.Name, _ content: (inout XMLWriter) -> Void)
    -> [UInt8]
  {
    XMLWriter.document(root, namespace: .tokenService) { writer in
      writer.element(result, content)
      writer.element("ResponseMetadata") { $0.element("RequestId", requestID) }
    }
  }

  private static func userID(_ session: Session) -> String { "\(session.parent):\(session.name)" }

  private static func arn(_ session: Session) -> String {
    "arn:aws:sts::\(account):assumed-role/\(session.parent)/\(session.name)"
  }
}
