import KVCore
import KVReplica

/// The result of checking whether all parts of a key's value exist.
enum Completeness: Equatable, Sendable {
  /// All parts exist, or the key has no value that is stored in parts.
  case complete
  case incomplete(IncompleteValues.Finding)
  /// No part is known to be missing, but some parts could not be checked.
  case inconclusive
}

extension LargeValues {
  /// The number of parts that are checked concurrently in one batch.
  private static let partsAtOnce = 64

  /// Checks that all parts of a key's value exist. A missing part is recorded in `IncompleteValues` if this host owns
  /// the key.
  func examine(_ key: Key) async -> Completeness {
    let (completeness, incomplete) = (await completeness(of: key), singleFiles.listing.incomplete)
    switch completeness {
    case .complete: incomplete.remove(key)
    case .incomplete(let finding): if current.value.topology.owns(key.slot) { incomplete.add(finding, of: key) }
    case .inconclusive: break
    }
    return completeness
  }

  /// Checks a key's parts for a peer that has seen one of them fail. Throws if the check is inconclusive and the peer
  /// should retry.
  func examineForPeer(_ key: Key) async throws(ExchangeError) {
    guard singleFiles.listing.incomplete.finding(of: key) == nil, await examine(key) == .inconclusive else { return }
    throw .refused(Failure(.unavailable, "PARTS \(key): not all hosts with its parts answer"))
  }

  /// Requests the head of each part from its owners. The parts' bytes are not read, because each host's scrub verifies
  /// them.
  private func completeness(of key: Key) async -> Completeness {
    do throws(ExchangeError) {
      guard let (list, head) = try await partList(of: key) else { return .complete }
      var isAnswered = true
      for start in stride(from: 0, to: list.parts.count, by: Self.partsAtOnce) {
        let parts = Array(list.parts[start...].prefix(Self.partsAtOnce))
        let answers = await parts.requestEach { [singleFiles] part throws(ExchangeError) in
          try await singleFiles.has(part)
        }
        let found = answers.map { try? $0.get() }
        isAnswered = isAnswered && !found.contains(nil)
        guard let place = found.firstIndex(of: false) else { continue }
        // Missing parts are expected if the value has been replaced in the meantime.
        guard try await partList(of: key)?.list == list else { return .complete }
        return .incomplete(IncompleteValues.Finding(list: head.checksum, offset: parts[place].offsets.lowerBound))
      }
      return isAnswered ? .complete : .inconclusive
    } catch {
      return .inconclusive
    }
  }
}

extension ValueService {
  /// Returns whether a GET would find the part. Throws if the part's owners give no conclusive response.
  fileprivate func has(_ part: ValuePart) async throws(ExchangeError) -> Bool {
    do throws(ExchangeError) {
      return try await head(part.name.key, consistency: .majority).map(part.isDescribed(by:)) ?? false
    } catch {
      guard error.kind == .storeFailed else { throw error }
      return false
    }
  }
}
