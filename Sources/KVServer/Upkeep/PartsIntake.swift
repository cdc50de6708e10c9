import KVCore
import KVLinux
import KVReplica
import KVStore

/// Lists of parts from a disk that was given up. Their parts were unreferenced meanwhile and may be deleted at any time, so the value is
/// copied from them.
extension Intake {
  /// Nil if the condition of the request does not hold.
  func copyParts(listedIn value: borrowing StoredValue, as request: ValueRequest) async throws(ExchangeError)
    -> Outcome?
  {
    guard value.head.byteCount <= PartList.writtenBytesMax, let bytes = try? value.bytes(value.head.offsets),
      let list = PartList(parsing: bytes), list.byteCount == request.valueBytes
    else { return .refused(.isMalformed) }
    for part in list.parts {
      if let obstacle = try await restore(part.name.key) { return obstacle }
    }
    do throws(ExchangeError) { _ = try await values.copy(list.parts.map(SourceFile.init), as: request) } catch {
      if error.isOfDamagedSource { return .refused(.isDamaged) }
      guard error.kind == .preconditionFailed else { throw error }
      return nil
    }
    return .taken
  }

  /// Nil once the cluster has a part, which may still wait on this disk.
  private func restore(_ part: Key) async throws(ExchangeError) -> Outcome? {
    let store = values.singleFiles.own.store
    // In the order in which `kvctl adopt` moves it meanwhile.
    for shelf in [StoreName.refused, StoreName.joining] {
      let found: (place: Walk.Place, name: String)?
      do throws(SystemError) { found = try await store.shelves.place(of: part, in: shelf) } catch {
        return .obstructed("\(error)")
      }
      guard let (place, name) = found else { continue }
      if case .obstructed(let reason) = await take(part, name, in: place, of: store) { return .obstructed(reason) }
    }
    do throws(ExchangeError) { return try await values.head(part) == nil ? .refused(.lacksPart) : nil } catch {
      guard error.kind == .storeFailed else { throw error }
      return .refused(.isDamaged)
    }
  }
}

extension StoredValue {
  /// The head of the whole value, if this is a list that the administrator has sent back.
  var adoptedWhole: ValueHead? { isAdopted ? head.whole : nil }
}
