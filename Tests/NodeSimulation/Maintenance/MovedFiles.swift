import KVCluster
import KVCore
import KVLinux
import KVStore

/// Values that leave `values/` or wait to get there.
extension Maintenance {
  func setAside() async throws {
    let store = try open()
    for key in keys {
      let stored = try await put(key, in: store)
      try await check.expectSafe("the setting aside of a key") {
        _ = try await store.acceptor.setAside(key, holding: stored.ballot) { true }
      }
      try await put(key, in: store)
      // So that the key is written into a file of its own.
      check.disk.before(.setAttribute) { throw Violation("no room") }
      try await check.expectSafe("the setting aside of a group") {
        _ = try store.groupFiles.setAside(group: key.slot.group) { _ in true }
      }
      try await put(key, in: store)
      // A power cut amid it may take a file's reason, which `Adoption.retry` makes up for.
      try await check.expectDurable("the refusal of a slot") { try store.groupFiles.refuseValues(of: [key.slot]) }
    }
  }

  func join() async throws {
    let store = try await openFilled()
    let slots = keys.map(\.slot)
    try await check.expectSafe("the joining of some slots") {
      _ = try store.joining.moveValuesToJoining { !slots.contains($0) }
    }
    for key in keys { try await put(key, in: store) }
    try await check.expectSafe("a return to taken names") { try store.joining.moveValuesBackFromJoining() }
    try await check.expectSafe("the joining of whole groups") {
      _ = try store.joining.moveValuesToJoining { _ in false }
    }
    try await check.expectSafe("a return from joining") { try store.joining.moveValuesBackFromJoining() }
    try await check.expectSafe("a repeated joining") {
      try check.retrying(after: .rename) { _ = try store.joining.moveValuesToJoining { _ in false } }
    }
    try await check.expectSafe("a repeated return") {
      try check.retrying(after: .rename, store.joining.moveValuesBackFromJoining)
    }
    _ = try store.joining.moveValuesToJoining { _ in false }
    let taken = try await required(store.holdingDirectories.place(of: keys[0], in: StoreName.joining))
    try await check.expectSafe("the removal of a joined value", discards: true) {
      try await store.holdingDirectories.removeStored(taken.name, in: taken.place)
    }
    let outdated = try await required(store.holdingDirectories.place(of: keys[1], in: StoreName.joining))
    try await check.expectSafe("the setting aside of a joining value") {
      try store.holdingDirectories.putAside(outdated.name, of: keys[1], in: outdated.place)
    }
  }

  func adopt() async throws {
    let store = try open()
    let adoption = try Adoption(dataDirectory: path)
    try write("source", in: check.disk.path)
    for key in keys {
      try await check.expectSafe("an adoption") {
        try adoption.importFile(File(path: "\(check.disk.path)/source"), as: key, leaving: .bytes(0))
      }
      let (place, name) = try await required(store.holdingDirectories.place(of: key, in: StoreName.joining))
      try await check.expectSafe("a refusal") {
        try store.holdingDirectories.refuse(key, name, in: place, because: "it differs")
      }
      try await check.expectSafe("the retry of a refused value") {
        _ = try adoption.retry(key, as: key, replacing: true)
      }
      try await check.expectSafe("the choice of the value to replace") {
        try store.holdingDirectories.open(name, in: place)?.noteReplaced(entityTag: "\"0\"")
      }
      check.disk.before(.rename) { throw Violation("no room") }
      try? store.holdingDirectories.refuse(key, name, in: place, because: "it is late")
      if try place.directory.openFile(name)?.attribute(StoreName.replacedEntityTagAttribute, bytesMax: 64) == nil {
        throw Violation("a failed refusal forgets which value was to be replaced")
      }
      try store.holdingDirectories.refuse(key, name, in: place, because: "it is late")
      try await check.expectSafe("the removal of a refused value", discards: true) { _ = try adoption.remove(key) }
    }
  }
}
