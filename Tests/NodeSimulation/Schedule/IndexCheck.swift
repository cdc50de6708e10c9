import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVStore

/// Compares what a store reports from its index with its files. Nothing may change the files while a group is judged.
struct IndexCheck {
  let store: Store

  /// What differs; nil if nothing does.
  func difference() async throws -> String? {
    for group in ValuePath.shards.indices {
      let digest = try await store.groupFiles.summary(of: group).digest
      // The index knows of a label that has rotted only if the file has been read since.
      guard try digest == digestOfFiles(group) || digest == digestOfFiles(group, readsLabels: true) else {
        return "the digest of group \(group) is not that of the files"
      }
    }
    return nil
  }

  /// The same, and the listing too. The files must all be whole.
  func differenceWithListing() async throws -> String? {
    if let difference = try await difference() { return difference }
    var expected: [ListedValue] = []
    for group in ValuePath.shards.indices {
      try forEachFile(group) { key, place, name in
        guard let value = try store.holdingDirectories.open(name, in: place) else { return }
        expected.append(ListedValue(key: key.bytes, value.head))
      }
    }
    expected.sort { $0.key.lexicographicallyPrecedes($1.key) }
    let page = try await store.page(ListRequest(prefix: [])) { _ in true }
    return page.entries == expected.map { .value($0) } ? nil : "the listing is not that of the files"
  }

  private func digestOfFiles(_ group: Int, readsLabels: Bool = false) throws -> GroupDigest {
    var digest = GroupDigest()
    try forEachFile(group) { key, place, name in
      guard let file = try place.directory.openFile(name) else { return }
      let own = try ValueAttribute.read(file, of: key)
      let (attributes, hash) = (
        try file.ownerSettableAttributes(), Hexadecimal.digits(Array(SHA256.digest(key.bytes).prefix(16)))
      )
      let marked = try (attributes["user.kvnode.marked.\(hash)"] ?? attributes["user.kvnode.marked"]).map {
        try ValueAttribute(decoding: $0)
      }
      let ballot = try required(own ?? marked).ballot
      let status = try file.status()
      let isWhole =
        try !readsLabels
        || (CompressedFileHeader.read(file, status, own)?.valueBytes ?? status.byteCount) == own?.valueBytes
      digest.add(KeyState(key: key, ballot: ballot, hasBytes: own != nil && isWhole), key.slot)
    }
    return digest
  }

  private func forEachFile(_ group: Int, _ visit: (Key, Walk.Place, String) throws -> Void) throws {
    var walk = try Walk(values: store.dataDirectory.values, shard: ValuePath.shards[group])
    while let entry = walk.next() {
      if case .value(let key, let place, let name) = entry { try visit(key, place, name) }
    }
  }
}
