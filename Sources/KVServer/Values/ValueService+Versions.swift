import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore

/// Reads the registers of a key and of its old versions. Any node can do this, whether or not it owns the key.
extension ValueService {
  /// Returns the key's chosen value, even if its bytes are damaged, or nil if there is none or it is a tombstone.
  /// Before the first layout no key has versions.
  func chosenValue(_ key: Key, about subject: String) async throws(ExchangeError) -> RegisterValue? {
    try await current.retryingIfStale(current.value) { cluster throws(ExchangeError) in
      let decision: Decision
      do throws(StaleLayout) { decision = try await replicated.coordinator.decision(key, cluster) } catch {
        throw .staleLayout(about: subject)
      }
      guard case .chosen(let held, _) = decision else {
        throw .refused(replicated.unavailableFailure(ValueRequest(.get, key), about: subject))
      }
      return held.flatMap { $0.registerValue.isTombstone ? nil : $0.registerValue }
    }
  }

  /// Returns a page of the old versions and current delete markers of keys, under their reserved names. Fails if the
  /// page may be incomplete.
  func oldVersions(_ request: ListRequest) async throws(ExchangeError) -> ListPage {
    let page = try await list(request, current.value)
    guard page.missingNodes.isEmpty else { throw .refused(.incompleteListing(by: page.missingNodes)) }
    return page
  }

  /// Calls `look` for a key's old versions, newest first, and returns its first non-nil result.
  func firstOldVersion<Result>(
    of key: Key, before number: VersionID = .highest, pageSize: Int = ListRequest.entriesDefault,
    _ look: (Key, ListedValue) async throws(ExchangeError) -> Result?
  ) async throws(ExchangeError) -> Result? {
    guard let start = key.oldVersion(number) else { return nil }
    var request = ListRequest(prefix: key.oldVersionsStem)
    (request.from, request.limit) = (start.bytes, pageSize)
    while true {
      guard !Task.isCancelled else { throw .broken(reason: "the node stops") }
      let page = try await oldVersions(request)
      for case .value(let value) in page.entries where value.key != start.bytes {
        if let old = try? Key(value.key), let result = try await look(old, value) { return result }
      }
      guard let next = page.next else { return nil }
      (request.from, request.limit) = (next, ListRequest.entriesDefault)
    }
  }
}

extension ValueRequest {
  /// Returns whether the request changes the key's version history, which needs a vote even if there is only one owner.
  func changesHistory(_ rules: [PrefixRule]) -> Bool {
    !operation.isRead
      && (key.isOldVersion || options.versionTerms.needsHistory || !VersionPolicy(of: key.bytes, rules).isOff)
  }

  /// Refuses, before its first byte, a value that could not be kept as a version.
  func checkFitsVersions(in store: Store) throws(ExchangeError) {
    guard key.isOldVersion || key.oldVersion(.lowest) != nil else {
      throw .refused(Failure(.keyTooLong, about: subject))
    }
    let byteCount = options.fields.byteCount(with: options.wantedDigests)
    guard byteCount > 0, case let bytesMax = store.versionFieldsBytesMax, byteCount > bytesMax else { return }
    let reason =
      "the fields to be kept have \(byteCount) bytes; with versions the most is \(bytesMax)"
    throw .refused(Failure(.badRequest, "\(subject): \(reason)"))
  }
}

extension Failure {
  /// Creates the failure that is reported to a client when a change of a version history is refused.
  init(_ refusal: VersionRefusal, about subject: String) {
    let (kind, reason): (Kind, String) =
      switch refusal {
      case .absent: (.notFound, "no such version")
      case .locked: (.forbidden, "the version is locked")
      case .outdated: (.preconditionFailed, "another version is the current one")
      case .keyTooLong:
        (
          .badRequest,
          "a key with versions has at most \(Key.versionedBytesMax) bytes; use a shorter one, and remove an older value by its id null"
        )
      case .fieldsTooLarge:
        (.conflict, "its value has too many bytes of headers to be kept; remove that version first, whose id is null")
      }
    self.init(kind, "\(subject): \(reason)", code: refusal == .keyTooLong ? .keyTooLong : nil)
  }
}
