import KVCore
import KVReplica

/// Whether all parts of a key's value are there.
enum Completeness: Equatable, Sendable {
  /// They are; or the key has no value in parts.
  case complete
  case incomplete(IncompleteValues.Finding)
  /// None is known to be missing, but not all could be asked for.
  case unanswered
}

extension LargeValues {
  /// So many parts are asked for before the answers are looked at.
  private static let partsAtOnce = 64

  /// Looks for the parts of a key's value, and notes what is found if this host has the list.
  func examine(_ key: Key) async -> Completeness {
    let (completeness, incomplete) = (await completeness(of: key), singleFiles.listing.incomplete)
    switch completeness {
    case .complete: incomplete.remove(key)
    case .incomplete(let finding): if current.value.topology.owns(key.slot) { incomplete.add(finding, of: key) }
    case .unanswered: break
    }
    return completeness
  }

  /// The same for a host that has seen one of the parts fail. Fails if that host is to ask again.
  func examineForPeer(_ key: Key) async throws(ExchangeError) {
    guard singleFiles.listing.incomplete.finding(of: key) == nil, await examine(key) == .unanswered else { return }
    throw .refused(Failure(.unavailable, "PARTS \(key): not all hosts with its parts answer"))
  }

  /// Asks the owners of each part for its head. No byte of a part is read: the check of its own host does that.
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
        // The parts of a value that has been replaced meanwhile are rightly gone.
        guard try await partList(of: key)?.list == list else { return .complete }
        return .incomplete(IncompleteValues.Finding(list: head.checksum, offset: parts[place].offsets.lowerBound))
      }
      return isAnswered ? .complete : .unanswered
    } catch {
      return .unanswered
    }
  }
}

extension ValueService {
  /// Whether a GET would find the part. Fails if its owners do not say.
  fileprivate func has(_ part: ValuePart) async throws(ExchangeError) -> Bool {
    do throws(ExchangeError) {
      return try await head(part.name.key, consistency: .majority).map(part.isDescribed(by:)) ?? false
    } catch {
      guard error.kind == .storeFailed else { throw error }
      return false
    }
  }
}
