import KVCore
import KVLinux
import KVReplica
import KVStore

/// Intake of part lists from a disk that was given up. Their parts have been unreferenced in the meantime and may be
/// deleted at any time, so the value is copied from the parts.
extension Intake {
  /// Stores a copy of the value that the part list describes. Returns nil if the request's precondition does not hold.
  func copyParts(listedIn value: borrowing StoredValue, as request: ValueRequest) async throws(ExchangeError)
    -> Outcome?
  {
    guard value.head.byteCount <= PartList.encodedBytesMax, let bytes = try? value.bytes(value.head.offsets),
      let list = PartList(parsing: bytes), list.byteCount == request.valueBytes
    else { return .refused(.isMalformed) }
    for part in list.parts {
      if let obstacle = try await restore(part.name.key) { return obstacle }
    }
    do throws(ExchangeError) { _ = try await values.copy(list.parts.map(SourceFile.init), as: request) } catch {
      if error.isCausedByDamagedSource { return .refused(.isDamaged) }
      guard error.kind == .preconditionFailed else { throw error }
      return nil
    }
    return .imported
  }

  /// Ensures that the cluster has a part, importing it if it is still waiting on this disk. Returns nil on success, and
  /// otherwise the outcome that prevents the copy.
  private func restore(_ part: Key) async throws(ExchangeError) -> Outcome? {
    let store = values.singleFiles.local.store
    // The directories are searched in the order in which a concurrent `kvctl adopt` moves the part.
    for shelf in [StoreName.refused, StoreName.joining] {
      let found: (place: Walk.Place, name: String)?
      do throws(SystemError) { found = try await store.holdingDirectories.place(of: part, in: shelf) } catch {
        return .obstructed("\(error)")
      }
      guard let (place, name) = found else { continue }
      if case .obstructed(let reason) = await importValue(part, name, in: place, of: store) {
        return .obstructed(reason)
      }
    }
    do throws(ExchangeError) { return try await values.head(part) == nil ? .refused(.lacksPart) : nil } catch {
      guard error.kind == .storeFailed else { throw error }
      return .refused(.isDamaged)
    }
  }
}

extension StoredValue {
  /// The head of the whole value, if this file is a part list that the administrator has submitted for adoption.
  var adoptedWholeHead: ValueHead? { isAdopted ? head.wholeValueHead : nil }
}
