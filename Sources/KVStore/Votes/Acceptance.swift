import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// How what was decided about a key becomes what its file says.
extension Store {
  /// Makes something the key's, durably. False if something else lies there by now than at the ballot before.
  func put(
    _ held: AcceptedVersion, of key: Key, from source: Acceptor.Source, over before: Ballot?, if isCurrent: () -> Bool
  ) async throws(StoreError) -> Bool {
    try checkWritable()
    let attribute = ValueAttribute(held)
    switch (source, held.descriptor.kind) {
    case (.staging, _):
      let name = StoreName.upload(held.descriptor.upload, of: key)
      let hasBytes =
        try StoreError.reading { () throws(SystemError) in try dataDirectory.staging.status(of: name) } != nil
      let isPut =
        if hasBytes {
          try await rename(name, attribute, to: key, over: before, if: isCurrent)
        } else {
          try await acceptFields(attribute, of: key, over: before, if: isCurrent)
        }
      if isPut { _ = try? dataDirectory.staging.removeFile(FieldsUpload.name(attribute.upload, of: key)) }
      return isPut
    case (.place, .deletion):
      let name = "\(StoreName.upload(held.descriptor.upload, of: key))-deletion"
      defer { _ = try? dataDirectory.staging.removeFile(name) }
      try freeingSpace { () throws(SystemError) in
        _ = try dataDirectory.staging.removeFile(name)
        _ = try dataDirectory.staging.createFile(name)
      }
      return try await rename(name, attribute, to: key, over: before, if: isCurrent)
    case (.place, .value): return try await note(attribute, of: key, over: before, if: isCurrent)
    }
  }

  /// The same of bytes that came along with the request. They are written once, and get their name with the vote.
  func put(
    _ held: AcceptedVersion, of key: Key, _ content: SmallContent, over before: Ballot?, if isCurrent: () -> Bool
  ) async throws(StoreError) -> Bool {
    let attribute = ValueAttribute(held)
    var value = try stage(key, byteCount: content.bytes.count)
    let listed = try await value.take(content, as: attribute)
    let isPut = try await rename(value.name, attribute, listed, to: key, over: before, if: isCurrent) { true }
    if isPut { value.leave() }
    return isPut
  }

  private func rename(
    _ name: String, _ attribute: ValueAttribute, to key: Key, over before: Ballot?, if isCurrent: () -> Bool
  ) async throws(StoreError) -> Bool {
    let listed = try await describe(name, attribute, key)
    return try await rename(name, attribute, listed, to: key, over: before, if: isCurrent) { () throws(StoreError) in
      try stagedBallot(name) == attribute.ballot
    }
  }

  private func rename(
    _ name: String, _ attribute: ValueAttribute, _ listed: ListedValue?, to key: Key, over before: Ballot?,
    if isCurrent: () -> Bool, isStaged: () throws(StoreError) -> Bool
  ) async throws(StoreError) -> Bool {
    for _ in 0..<Self.placeAttemptsMax {
      let place = try await makePlace(of: key)
      do throws(StoreError) {
        var markedName: [UInt8]?
        let renamed = try locks.withLock(for: key) { () throws(StoreError) in
          guard isCurrent() else { throw .shared }
          let present = try present(in: place)
          guard present.ballot == before, try isStaged() else { return nil as Replaced? }
          markedName = present.markedName
          let replaced = try replacing(
            key, in: place, newBytes: attribute.isDeletion ? nil : attribute.valueBytes, StoreError.init(writing:)
          ) { () throws(SystemError) in
            try dataDirectory.staging.rename(name, to: place.path.fileName, in: place.directory)
          }
          index.note(key.bytes, listed)
          return replaced
        }
        guard let renamed else { return false }
        defer { if let file = renamed.file { free(file) } }
        try await syncName(in: place, after: renamed.change, StoreError.init(writing:))
        if let markedName { dropHealed(markedName, attribute) }
        return true
      } catch {
        guard case .failed(let failure) = error, failure.isAbsent else { throw error }
      }
    }
    throw .failed(.absent(call: "renameat"))
  }

  /// The ballot of what lies in a place, nil if nothing does; and where in quarantine the value lies, where a mark is
  /// there.
  private func present(in place: borrowing Place) throws(StoreError) -> (ballot: Ballot?, markedName: [UInt8]?) {
    do throws(SystemError) {
      guard let file = try place.directory.openFile(place.path.fileName) else { return (nil, nil) }
      let status = try file.status()
      if let markedName = try Quarantine.markedName(file, status) {
        return (try heldInQuarantine(markedName, file, status).ballot, markedName)
      }
      return (try ValueAttribute.read(file)?.ballot, nil)
    } catch {
      throw .failed(error)
    }
  }

  /// The ballot that staged bytes say. The same upload may have come once more since that was recorded: what came has not.
  private func stagedBallot(_ name: String) throws(StoreError) -> Ballot? {
    do throws(SystemError) {
      guard let file = try dataDirectory.staging.openFile(name) else { return nil }
      return try ValueAttribute.read(file)?.ballot
    } catch {
      throw .failed(error)
    }
  }

  /// Takes a damaged value out of quarantine whose very bytes, undamaged, have been put in the place of its mark. Where that
  /// fails it stays, as one does that was overwritten.
  private func dropHealed(_ markedName: [UInt8], _ attribute: ValueAttribute) {
    let name = String(decoding: markedName, as: UTF8.self)
    do throws(SystemError) {
      guard let file = try dataDirectory.quarantine.openFile(name), let damaged = try ValueAttribute.read(file),
        damaged.upload == attribute.upload, damaged.checksum == attribute.checksum
      else { return }
      try MovedKey.remove(of: name, in: dataDirectory.quarantine)
      _ = try dataDirectory.quarantine.removeFile(name)
    } catch { return }
  }

  /// Records beside staged bytes at which ballot they are accepted; what listings will tell of them.
  private func describe(
    _ name: String, _ attribute: ValueAttribute, _ key: Key
  ) async throws(StoreError) -> ListedValue? {
    do throws(SystemError) {
      guard let file = try dataDirectory.staging.openFile(name) else { throw .absent(call: "openat") }
      try file.setAttribute(ValueAttribute.name, attribute.encoded)
      try await syncs.settle(file)
      guard !attribute.isDeletion else { return nil }
      return ListedValue(key, attribute, try ValueFields.read(file) ?? ValueFields())
    } catch {
      throw StoreError(writing: error)
    }
  }

  /// Records a new ballot beside a value that is in place.
  private func note(
    _ attribute: ValueAttribute, of key: Key, over before: Ballot?, if isCurrent: () -> Bool
  ) async throws(StoreError) -> Bool {
    guard let place = try openPlace(of: key) else { return false }
    let opened = try StoreError.writing { () throws(SystemError) in
      try place.directory.openFile(place.path.fileName)
    }
    guard let file = opened else { return false }
    let isNoted = try locks.withLock(for: key) { () throws(StoreError) in
      usage.beginChange(shard: place.path.shardNumber)
      defer { usage.endChange(shard: place.path.shardNumber, from: nil, to: nil) }
      guard isCurrent() else { throw .shared }
      return try withDirectoryLock(place, StoreError.init(writing:)) { () throws(SystemError) in
        // A check may have put a mark in its place, which has the same ballot.
        guard try place.directory.status(of: place.path.fileName)?.inode == file.status().inode,
          try ValueAttribute.read(file)?.ballot == before
        else { return false }
        try changing(key) { () throws(SystemError) in
          try file.setAttribute(ValueAttribute.name, attribute.encoded)
        }
        return true
      }
    }
    guard isNoted else { return false }
    do throws(SystemError) { try await syncs.sync(file) } catch { throw StoreError(writing: error) }
    // A packer may have given the file its name just now. A power cut must not bring back the file without the vote.
    try await syncName(in: place, after: nil, StoreError.init(writing:))
    return true
  }

  /// Takes a key's file away, durably, if it is still what was accepted at the ballot.
  package func remove(_ key: Key, holding ballot: Ballot, if isCurrent: () -> Bool) async throws(StoreError) {
    _ = try await takeAway(key, holding: ballot, if: isCurrent) { place throws(SystemError) in
      _ = try place.directory.removeFile(place.path.fileName)
    }
  }

  /// The same, but a value is kept in `aside/`. False if the key had something else by then.
  package func setAside(_ key: Key, holding ballot: Ballot, if isCurrent: () -> Bool) async throws(StoreError) -> Bool {
    try await takeAway(key, holding: ballot, if: isCurrent) { place throws(SystemError) in
      let aside = try dataDirectory.makeAside()
      try place.directory.move(place.path.fileName, of: key, toAside: aside)
      try aside.sync()
    }
  }

  private func takeAway(
    _ key: Key, holding ballot: Ballot, if isCurrent: () -> Bool,
    by change: (borrowing Place) throws(SystemError) -> Void
  ) async throws(StoreError) -> Bool {
    try await perform { () async throws(StoreError) in
      try checkWritable()
      guard let place = try openPlace(of: key) else { return false }
      let removed = try locks.withLock(for: key) { () throws(StoreError) in
        guard isCurrent() else { throw .shared }
        guard try present(in: place).ballot == ballot else { return nil as Replaced? }
        votes.forget(group: UInt8(place.path.shardNumber))
        let removed = try replacing(key, in: place, newBytes: nil, StoreError.failed) { () throws(SystemError) in
          try change(place)
        }
        index.note(key.bytes, nil)
        return removed
      }
      guard let removed else { return false }
      defer { if let file = removed.file { free(file) } }
      try await syncName(in: place, after: removed.change, StoreError.failed)
      try pruneDirectories(of: place.path)
      return true
    }
  }
}
