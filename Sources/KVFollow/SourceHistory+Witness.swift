/// Checks a key's versions, newest first, against its current value, as the plain listing or a HEAD shows it. Some
/// stores omit keys or versions from their listings of versions, or mark two versions as the latest.
extension [SourceVersion] {
  /// Whether the first version is not current, or a later one is.
  var isInconsistent: Bool { first?.isCurrent == false || dropFirst().contains(where: \.isCurrent) }

  /// Returns whether the history needs no correction. A witness that lacks the key, or shows an older value,
  /// proves nothing, because it may be the incomplete one.
  package func agrees(withCurrent current: SourceVersion?) -> Bool {
    guard !isInconsistent else { return false }
    guard let current = current?.fingerprint else { return true }
    guard let newest = first?.fingerprint else { return false }
    return newest.isSameValue(as: current) || newest.storedAtMilliseconds / 1000 > current.storedAtMilliseconds / 1000
  }

  /// Returns the history with `current` as its only current version. If `current` is nil, the key must be deleted, so a
  /// delete marker that is marked as the latest becomes current; without such a marker, nothing is corrected.
  package func corrected(byCurrent current: SourceVersion?) -> [SourceVersion] {
    let isCurrent = { (version: SourceVersion) in
      guard let current = current?.fingerprint else { return version.isCurrent && version.fingerprint.isMarker }
      return version.fingerprint.isSameValue(as: current)
        && (version.isCurrent || version.fingerprint.hasTime(of: current))
    }
    var history = self
    guard let newest = firstIndex(where: isCurrent).map({ history.remove(at: $0) }) ?? current else { return self }
    history.insert(newest, at: 0)
    for index in history.indices { history[index].isCurrent = index == 0 }
    return history
  }
}

extension Fingerprint {
  /// Compares the times in whole seconds, which is the precision of some listings.
  func hasTime(of other: Fingerprint) -> Bool { storedAtMilliseconds / 1000 == other.storedAtMilliseconds / 1000 }

  fileprivate func isSameValue(as other: Fingerprint) -> Bool {
    guard !isMarker else { return false }
    if lacksTag || other.lacksTag { return byteCount == other.byteCount && hasTime(of: other) }
    return entityTag == other.entityTag || byteCount == 0 && other.byteCount == 0 && hasTime(of: other)
  }
}
