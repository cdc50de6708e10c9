import KVCore
import KVHTTP

/// The HTTP form of version requests: `?versions`, `?version=` and `?restore=`.
extension VersionRequest {
  /// Returns whether a query parameter of a GET asks about versions. `version=` counts only with a valid ID, because
  /// links often have `version=3` for other programs.
  static func isRequested(by parameter: ArraySlice<UInt8>) -> Bool {
    let name = "version=".utf8
    return parameter.equals("versions") || parameter.equals("versions=yes")
      || parameter.starts(with: name) && VersionName(parameter.dropFirst(name.count)) != nil
  }

  /// Parses the request. Returns nil if the head is another kind of request.
  init?(_ head: HTTPRequestHead, _ query: HTTPQuery, now: HTTPDate) throws(Failure) {
    let parameters = query.parameters
    if head.method == "GET",
      parameters.contains(where: { $0.name == "versions" && ($0.value.isEmpty || $0.value[...].equals("yes")) })
    {
      self = .list(try VersionListRequest(head, query))
      return
    }
    switch Operation(method: head.method) {
    case .get?, .head?:
      guard let name = parameters.lazy.compactMap({ $0.name == "version" ? VersionName($0.value) : nil }).first else {
        return nil
      }
      self = .read(try HTTPDialect.valueRequest(head, now: now), name)
    case .delete? where parameters.map(\.name) == ["version"]:
      let request = try HTTPDialect.valueRequest(head, now: now)
      guard request.preconditions.isEmpty, !request.options.versionTerms.needsHistory else {
        throw Failure(.badRequest, "\(request.subject): a version is removed without conditions; nothing was done")
      }
      self = .remove(
        request.key, try Self.name(in: parameters[0], about: request.subject), isOfFollower: request.isFromFollower)
    case .put? where parameters.map(\.name) == ["restore"]:
      var request = ValueRequest(.put, try HTTPDialect.key(head.target))
      let subject = "RESTORE \(request.key)"
      do throws(HTTPSyntaxError) {
        request.preconditions = try Preconditions(head.fields, now: now)
        try HTTPDialect.readVersionTerms(head.fields, &request)
      } catch { throw Failure(.badRequest, "\(subject): \(error.reason)") }
      self = .restore(request, try Self.name(in: parameters[0], about: subject))
    default: return nil
    }
  }

  private static func name(in parameter: HTTPQuery.Parameter, about subject: String) throws(Failure) -> VersionName {
    guard let name = VersionName(parameter.value) else {
      let reason = "\(parameter.name)= is not the id of a version, as ?versions lists it"
      throw Failure(.badRequest, "\(subject): \(reason); nothing was done")
    }
    return name
  }

  /// The request head that a client sends, without header fields.
  package var head: HTTPRequestHead {
    let (method, query): (String, String) =
      switch self {
      case .list(let request): ("GET", request.query)
      case .read(let request, let name): (request.operation.method, "version=\(name)")
      case .remove(_, let name, _): ("DELETE", "version=\(name)")
      case .restore(_, let name): ("PUT", "restore=\(name)")
      }
    return HTTPRequestHead(method: method, target: HTTPTarget(key: keyOrPrefix, query: Array(query.utf8)))
  }
}

extension VersionListRequest {
  fileprivate init(_ head: HTTPRequestHead, _ query: HTTPQuery) throws(Failure) {
    do throws(HTTPSyntaxError) { self.init(prefix: try head.target.keyBytes(), listsExactKeyOnly: true) } catch {
      throw Failure(error)
    }
    for parameter in query.parameters {
      switch parameter.name {
      case "versions": break
      case "list": listsExactKeyOnly = false
      case "start":
        guard let place = VersionCursor(token: parameter.value) else {
          throw Self.badRequestFailure("start= is not a page's next")
        }
        from = place
      case "limit":
        guard let count = Int(decimalDigits: parameter.value), (1...Self.entriesMax).contains(count) else {
          throw Self.badRequestFailure("limit= is not a number from 1 to \(Self.entriesMax)")
        }
        limit = count
      case "delimiter":
        guard (1...ListRequest.delimiterBytesMax).contains(parameter.value.count) else {
          throw Self.badRequestFailure("delimiter= is not 1 to \(ListRequest.delimiterBytesMax) bytes")
        }
        delimiter = parameter.value
      default:
        throw Self.badRequestFailure(
          "the query \(HTTPSyntaxError.quote(Array(parameter.name.utf8).span)) has no meaning here")
      }
    }
    guard prefix.count <= Key.bytesMax else {
      throw Self.badRequestFailure("no key is longer than \(Key.bytesMax) bytes")
    }
    if listsExactKeyOnly, prefix.isEmpty {
      throw Self.badRequestFailure("name a key, or ask for all with ?list&versions")
    }
  }

  private static func badRequestFailure(_ reason: String) -> Failure { Failure(.badRequest, "VERSIONS: \(reason)") }

  /// The query string. It uses `versions=yes`, because a bare `?versions` after a key without a slash would be S3's
  /// listing of a bucket.
  fileprivate var query: String {
    var query = "\(listsExactKeyOnly ? "" : "list&")versions=yes&limit=\(limit)"
    if from != .start(of: []) { query += "&start=\(from.token)" }
    if !delimiter.isEmpty {
      query += "&delimiter=\(String(decoding: PercentCoding.encode(component: delimiter), as: UTF8.self))"
    }
    return query
  }
}
