import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVStore

/// Imports a waiting file into the cluster: stores its value as a client would, provided that the key has no value yet.
/// The methods may block on the disk.
struct Intake: Sendable {
  /// The reason why a file is permanently refused. The status and the metrics count refusals by these raw values.
  enum Refusal: String, Sendable {
    case isOccupied = "the cluster has another value"
    case isOccupiedByDamage = "the cluster has a damaged value that may be another"
    case isDamaged = "damaged"
    case isUnreadable = "the disk does not give it"
    case isTooLarge = "larger than MaxValueSize="
    case isLate = "the value that it was to replace is gone"
    case lacksPart = "one of its parts is gone"
    case isOldVersion = "an old version, which only --prefix takes"
    case isMalformed = "not to be stored like this"
  }

  /// The result of an attempt to import one file.
  enum Outcome: Sendable {
    /// The cluster has the value.
    case imported
    /// The file no longer exists.
    case gone
    /// The value previously belonged to a cluster, which may have replaced or deleted it since.
    case outdated
    case refused(Refusal)
    /// The import failed for the given reason, but may succeed later.
    case obstructed(String)
  }

  /// The number of bytes that are read at a time.
  private static let pieceBytes = 64 << 10

  let current: CurrentCluster
  let values: LargeValues
  let settingsGate: SettingsGate
  let pace: MovePace
  /// Returns whether a client is waiting for the key's value.
  let hasWaitingClient: @Sendable (Key) -> Bool

  /// Stores the file's value under the key.
  func importValue(_ key: Key, _ name: String, in place: Walk.Place, of store: Store) async -> Outcome {
    do throws(StoreError) {
      guard let value = try store.holdingDirectories.open(name, in: place) else { return .gone }
      // A host that belongs to no cluster is member 0.
      if let ballot = value.attribute?.ballot, ballot.member != Member(0), !value.isAdopted { return .outdated }
      // The access keys and rules of a standalone host do not apply to the cluster.
      if key == SettingsVersion.key || key.bytes.starts(with: FollowerReport.keyPrefix) { return .outdated }
      if key.isOldVersion, value.isAdopted { return .refused(.isOldVersion) }
      if await importLocally(key, value, in: store) { return .imported }
      return await importValue(key, value)
    } catch {
      return switch error {
      case .damaged: .refused(.isDamaged)
      case .failed(let failure) where failure.isDiskFault: .refused(.isUnreadable)
      default: .obstructed(error.reason)
      }
    }
  }

  private func importValue(_ key: Key, _ value: borrowing StoredValue) async -> Outcome {
    do throws(ExchangeError) {
      if let outcome = try await put(key, value, if: try await conditions(key, value)) { return outcome }
      let outcome = try await compare(key, value)
      // A bucket or an upload that the cluster also has cannot be adopted under another prefix.
      if case .refused(.isOccupied) = outcome, key.isReserved, value.isAdopted { return .outdated }
      return outcome
    } catch {
      return Self.outcome(error)
    }
  }

  /// Stores the value in the cluster, trying each condition in turn. Returns nil if none of the conditions holds.
  func put(_ key: Key, _ value: borrowing StoredValue, if conditions: [Preconditions]) async throws(ExchangeError)
    -> Outcome?
  {
    for condition in conditions {
      if let outcome = try await put(key, value, if: condition) { return outcome }
    }
    return nil
  }

  private func put(_ key: Key, _ value: borrowing StoredValue, if condition: Preconditions) async throws(ExchangeError)
    -> Outcome?
  {
    let request = try request(key, value, if: condition)
    if value.adoptedWholeHead != nil { return try await copyParts(listedIn: value, as: request) }
    let file = try mappingStoreErrors(request) { () throws(StoreError) in try value.duplicate() }
    let bytes = VerifiedBytes(of: file, about: request.subject, values.singleFiles.local.store)
    do throws(ExchangeError) {
      _ = try await bytes.closeAfter { () async throws(ExchangeError) in
        try await values.put(request) { () async throws(ExchangeError) in
          let piece = try await bytes.next()
          if let piece, !hasWaitingClient(key) { await pace.recordAndThrottle(piece.count) }
          return piece
        }
      }
      return .imported
    } catch {
      if let fault = bytes.fault { return .refused(fault == .wrongBytes ? .isDamaged : .isUnreadable) }
      guard case .refused(let failure) = error, failure.kind == .preconditionFailed else { throw error }
      return nil
    }
  }

  /// Returns the preconditions for storing the value: the key must be absent, unless the administrator asked to replace
  /// its value. The value to be replaced is recorded on the file first, so that a retry after a crash never replaces a
  /// newer value.
  private func conditions(
    _ key: Key, _ value: borrowing StoredValue
  ) async throws(ExchangeError) -> [Preconditions] {
    let isFree = [Preconditions(holding: nil)]
    let noted: [UInt8]?
    do throws(SystemError) {
      noted = try value.file.attribute(StoreName.replacedEntityTagAttribute, bytesMax: Self.tagBytesMax)
    } catch {
      throw .refused(Failure(.storeFailed, "\(error)"))
    }
    guard let noted else { return isFree }
    guard noted.isEmpty else {
      do throws(HTTPSyntaxError) {
        return [try Preconditions(["If-Match": String(decoding: noted, as: UTF8.self)], now: .now)]
      } catch {
        throw .refused(Failure(error))
      }
    }
    let present: ValueHead?
    do throws(ExchangeError) { present = try await values.head(key) } catch {
      guard error.kind == .storeFailed else { throw error }
      return await values.singleFiles.conditionsIfLost(key)
    }
    guard let checksum = present?.checksum else { return isFree }
    let tag = "\"\(checksum.entityTag)\""
    do throws(SystemError) { try value.noteReplaced(entityTag: tag) } catch {
      throw .refused(Failure(.storeFailed, "\(error)"))
    }
    return [Preconditions(holding: checksum)]
  }

  static let tagBytesMax = 64

  /// Compares the file with the key's existing value, which may be identical because an earlier attempt stored it.
  private func compare(_ key: Key, _ value: borrowing StoredValue) async throws(ExchangeError) -> Outcome {
    let found: ValueHead?
    do throws(ExchangeError) { found = try await values.head(key) } catch {
      guard error.kind == .storeFailed else { throw error }
      guard let own = Self.checksum(of: value) else { return .refused(.isUnreadable) }
      return try await repair(key, from: value, own)
    }
    guard let present = found else {
      // An earlier attempt may have replaced the value, which was then deleted.
      let replaced = try? value.file.attribute(StoreName.replacedEntityTagAttribute, bytesMax: Self.tagBytesMax)
      return (replaced ?? nil) == nil ? .obstructed("'\(key)' was deleted just now") : .refused(.isLate)
    }
    guard present.byteCount == (value.adoptedWholeHead ?? value.head).byteCount else { return .refused(.isOccupied) }
    guard let own = Self.checksum(of: value) else { return .refused(.isUnreadable) }
    return present.checksum == own ? try await complete(key, from: value, own) : .refused(.isOccupied)
  }

  /// Returns the recorded checksum, or else computes it from the bytes. Returns nil if the bytes cannot be read.
  private static func checksum(of value: borrowing StoredValue) -> ValueChecksum? {
    if let whole = value.adoptedWholeHead { return whole.checksum }
    if let attribute = value.attribute { return attribute.checksum }
    let reader = DecompressingReader(value.compressionLabel)
    let checksum = Checksum()
    var offset = 0
    while offset < value.head.byteCount {
      guard let piece = Self.piece(of: value, by: reader, at: offset) else { return nil }
      piece.withBytes { checksum.update($0) }
      offset += piece.count
    }
    return checksum.value
  }

  private static func outcome(_ error: ExchangeError) -> Outcome {
    switch error {
    case .broken(let reason): .obstructed(reason)
    case .refused(let failure), .staleLayout(let failure):
      switch failure.kind {
      case .tooLarge: .refused(.isTooLarge)
      case .badRequest, .lengthRequired, .headTooLarge, .notImplemented: .refused(.isMalformed)
      default: .obstructed(failure.message)
      }
    }
  }

  /// Builds a PUT request that preserves the value's original time, its metadata and the digests that were requested
  /// for it.
  private func request(_ key: Key, _ value: borrowing StoredValue, if condition: Preconditions) throws(ExchangeError)
    -> ValueRequest
  {
    let head = value.adoptedWholeHead ?? value.head
    var request = ValueRequest(.put, key)
    (request.body, request.valueBytes) = (.length(head.byteCount), head.byteCount)
    request.options.storedAtNanoseconds = max(value.storedAtNanoseconds, 0)
    try request.copyFields(of: head, about: request.subject)
    request.preconditions = condition
    return request
  }

  /// Returns the piece that starts at `offset`, or nil if it cannot be read.
  private static func piece(of value: borrowing StoredValue, by reader: DecompressingReader, at offset: Int) -> [UInt8]?
  {
    try? reader.bytes(value.file, offset..<min(offset + pieceBytes, value.head.byteCount))
  }
}
