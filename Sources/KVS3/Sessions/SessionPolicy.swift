import KVCore
import KVHTTP

/// The IAM policy that limits a temporary access key. It is evaluated by the names of S3's actions, as AWS does, and
/// only ever narrows the permissions of the parent key. docs/temporary-keys.md lists the supported forms.
package struct SessionPolicy: Sendable {
  /// The maximum size without whitespace. Any policy within AWS's limit of 2,048 Latin-1 characters fits.
  package static let bytesMax = 4096

  /// The policy without the whitespace between its tokens.
  package let text: [UInt8]
  private var allowing: [SessionStatement] = []
  private var denying: [SessionStatement] = []
  /// Why each ignored `Allow` statement is not understood.
  package private(set) var ignoredStatements: [String] = []

  /// Parses a policy. An `Allow` that is not understood grants nothing, and a `Deny` that is not understood is an
  /// error.
  package init(_ document: [UInt8]) throws(S3Error) {
    text = Self.compacted(document)
    guard text.count <= Self.bytesMax else {
      throw S3Error(
        .packedPolicyTooLarge,
        "the Policy has \(text.count) bytes without whitespace; shorten it to \(Self.bytesMax)")
    }
    let policy: PolicyDocument
    do throws(S3Error) { policy = try PolicyDocument(document) } catch {
      throw S3Error(.malformedPolicyDocument, error.message)
    }
    for (index, value) in policy.statements.enumerated() {
      let name = "statement \(index + 1)"
      var members = value.nonEmptyMembers ?? [:]
      // An empty text is more likely a template's unset variable than the absence of a condition.
      if let text = value.members?["Condition"]?.text { members["Condition"] = .text(text) }
      guard let effect = members["Effect"]?.text, effect == "Allow" || effect == "Deny" else {
        throw S3Error(.malformedPolicyDocument, "the Effect of \(name) is neither Allow nor Deny")
      }
      do throws(UnsupportedPolicy) {
        let statement = try SessionStatement(members, hasVariables: policy.hasVariables)
        if effect == "Allow" { allowing.append(statement) } else { denying.append(statement) }
      } catch {
        guard effect == "Allow" else {
          throw S3Error(.malformedPolicyDocument, "the Deny in \(name) cannot be enforced: \(error.reason)")
        }
        ignoredStatements.append("\(name) grants nothing: \(error.reason)")
      }
    }
  }

  /// Returns whether a statement allows the request and none denies it.
  package func allows(_ request: PolicyRequest) -> Bool {
    allowing.contains { $0.applies(to: request) } && !denying.contains { $0.applies(to: request) }
  }

  /// Removes the whitespace outside of JSON strings.
  private static func compacted(_ document: [UInt8]) -> [UInt8] {
    var (isInString, isEscaped) = (false, false)
    return document.filter { byte in
      guard isInString else {
        isInString = byte == UInt8(ascii: "\"")
        return !HTTPByte.isBlank(byte) && byte != HTTPByte.lineFeed && byte != HTTPByte.carriageReturn
      }
      isInString = isEscaped || byte != UInt8(ascii: "\"")
      isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
      return true
    }
  }
}
