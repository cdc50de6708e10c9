import KVCore
import KVHTTP
import KVLinux
import KVStore

/// The action that `kvctl adopt` performs. A nil list of keys means all refused values.
enum AdoptionWork: Sendable {
  case list
  case remove([Key]?)
  case retry([Key]?, below: [UInt8], replacing: Bool)
  case adoptFiles(directory: String, prefix: [UInt8], DiskAmount)

  func run(_ adoption: borrowing Adoption, isJSON: Bool) async throws(CommandError) {
    if case .list = self { return try Self.list(adoption, isJSON: isJSON) }
    let report = BulkReport()
    var awaited = PendingAdoptions(report: report)
    switch self {
    case .list: return
    case .remove(let keys):
      try Self.forEach(keys, of: adoption, report) { key throws(SystemError) in
        guard try adoption.remove(key) else { return false }
        report.add(.removed)
        return true
      }
    case .retry(let keys, let prefix, let replacing):
      var moved: [Key] = []
      try Self.forEach(keys, of: adoption, report) { key throws(SystemError) in
        guard let newKey = try? Key(Self.name(of: key, below: prefix)) else {
          report.fail(CommandError(.failure, "'\(key)': the key would be too long"))
          return true
        }
        guard try adoption.retry(key, as: newKey, replacing: replacing) else { return false }
        moved.append(newKey)
        return true
      }
      for key in moved { try await awaited.add(key, adoption) }
    case .adoptFiles(let directory, let prefix, let reserve):
      try await Self.adoptFiles(directory, prefix, reserve, adoption, &awaited)
    }
    try await awaited.wait(adoption, downTo: 0)
    try report.finish(isJSON: isJSON)
  }

  /// Returns the key under which a refused value is retried. Below a prefix, an old version becomes a value of its own.
  /// Other reserved keys keep their names, because below a prefix clients could read the access keys.
  static func name(of key: Key, below prefix: [UInt8]) -> [UInt8] {
    guard key.isReserved else { return prefix + key.bytes }
    guard !prefix.isEmpty, case (let owner, let number?)? = key.clientKeyAndVersion else { return key.bytes }
    return prefix + owner.bytes + "@\(number)".utf8
  }

  /// Returns a warning if an expiry rule would delete values that are about to be stored, or nil otherwise. Unreadable
  /// files are skipped here, and reported by `run`.
  func expiryWarning(_ adoption: borrowing Adoption, dataDirectory: String) -> String? {
    switch self {
    case .list, .remove: return nil
    case .retry(let keys, let prefix, _):
      guard var forecast = ExpiryForecast(dataDirectory: dataDirectory, prefix: prefix) else { return nil }
      let named = keys.map(Set.init)
      for group in (try? adoption.refusedGroups()) ?? [] {
        for value in (try? adoption.refusedValues(of: group)) ?? [] where named?.contains(value.key) != false {
          forecast.add(
            prefix + value.key.bytes, byteCount: value.byteCount, storedAtNanoseconds: value.storedAtNanoseconds)
        }
      }
      return forecast.warning
    case .adoptFiles(let directory, let prefix, _):
      guard var forecast = ExpiryForecast(dataDirectory: dataDirectory, prefix: prefix),
        let root = try? TreeRoot(directory, making: false), var walk = try? TreeWalk(root)
      else { return nil }
      while let item = walk.next() {
        guard case .file(let path) = item, let name = path.names.last,
          let status = try? root.directory.descend(path.names.dropLast()).file(name).status()
        else { continue }
        forecast.add(prefix + path.key, byteCount: status.byteCount, storedAtNanoseconds: status.modifiedAtNanoseconds)
      }
      return forecast.warning
    }
  }

  /// Calls `act` for each of `keys`, or for all refused values if `keys` is nil. A failure is reported, and the
  /// remaining keys are still processed.
  private static func forEach(
    _ keys: [Key]?, of adoption: borrowing Adoption, _ report: BulkReport, _ act: (Key) throws(SystemError) -> Bool
  ) throws(CommandError) {
    func take(_ key: Key) {
      do throws(SystemError) {
        if try !act(key) { report.fail(CommandError(.noSuchKey, "'\(key)': no such value in refused/")) }
      } catch {
        report.fail(CommandError(.failure, "'\(key)': \(error.reason)"))
      }
    }
    if let keys {
      for key in keys { take(key) }
      return
    }
    for group in try CommandError.wrappingFileError(
      StoreName.refused, { () throws(SystemError) in try adoption.refusedGroups() })
    {
      for value in try refusedKeys(group, adoption) { take(value.key) }
    }
  }

  private static func refusedKeys(
    _ group: Int, _ adoption: borrowing Adoption
  ) throws(CommandError) -> [Adoption.Refused] {
    try CommandError.wrappingFileError(StoreName.refused) { () throws(SystemError) in
      try adoption.refusedValues(of: group)
    }
  }

  private static func list(_ adoption: borrowing Adoption, isJSON: Bool) throws(CommandError) {
    let output = try StandardOutput()
    let waitingCount = try CommandError.wrappingFileError(StoreName.joining) { () throws(SystemError) in
      try adoption.waitingCount()
    }
    var isFirst = true
    if isJSON { try output.write("{\"joining\":\(waitingCount),\"refused\":[") }
    for group in try CommandError.wrappingFileError(
      StoreName.refused, { () throws(SystemError) in try adoption.refusedGroups() })
    {
      for value in try refusedKeys(group, adoption) {
        let time = HTTPDate(nanosecondsSince1970: value.storedAtNanoseconds).timestamp
        if isJSON {
          var object = JSONObject()
          object.add("key", value.key.encodedText)
          object.add("bytes", value.byteCount)
          object.add("stored", time)
          object.add("reason", value.reason)
          try output.write("\(isFirst ? "" : ",")\(object)")
        } else {
          try output.write("\(value.key)  \(value.byteCount)  \(time)  \(value.reason)\n")
        }
        isFirst = false
      }
    }
    if isJSON { return try output.write("]}\n") }
    if waitingCount > 0 { try output.write("\(Quantity.values(waitingCount)) still being taken into the cluster\n") }
    if isFirst, waitingCount == 0 { try output.write("there is no value that the cluster has not taken\n") }
  }

  /// Hands each file below `directory` to the node.
  private static func adoptFiles(
    _ directory: String, _ prefix: [UInt8], _ reserve: DiskAmount, _ adoption: borrowing Adoption,
    _ awaited: inout PendingAdoptions
  ) async throws(CommandError) {
    let root = try TreeRoot(directory, making: false)
    var walk = try TreeWalk(root)
    while let item = walk.next() {
      switch item {
      case .leftOut(let path, let reason, let isFailure):
        let name = root.name(of: path)
        if isFailure {
          awaited.report.fail(CommandError(.failure, "\(name): \(reason)"))
        } else {
          awaited.report.recordSkipped(name, reason)
        }
      case .file(let path):
        do throws(CommandError) {
          let key = try key(of: path, prefix, root)
          try adoptFile(path, root, as: key, reserve, adoption, awaited.report)
          try await awaited.add(key, adoption)
        } catch {
          if error.status == .unreachable { throw error }
          awaited.report.fail(error)
        }
      }
    }
  }

  private static func key(of path: TreePath, _ prefix: [UInt8], _ root: TreeRoot) throws(CommandError) -> Key {
    do throws(KeyError) { return try Key(prefix + path.key) } catch {
      throw CommandError(.failure, "\(root.name(of: path)): \(error)")
    }
  }

  private static func adoptFile(
    _ path: TreePath, _ root: TreeRoot, as key: Key, _ reserve: DiskAmount, _ adoption: borrowing Adoption,
    _ report: BulkReport
  ) throws(CommandError) {
    guard let fileName = path.names.last else { return }
    let name = root.name(of: path)
    let file = try CommandError.wrappingFileError(name) { () throws(SystemError) in
      try root.directory.descend(path.names.dropLast()).file(fileName)
    }
    do throws(StoreError) { try adoption.importFile(file, as: key, leaving: reserve) } catch {
      throw CommandError(.failure, "\(name): \(error.reason)")
    }
    report.addTransferredBytes((try? file.status().byteCount) ?? 0)
  }
}

/// Tracks the values that were handed to the node, until it has stored or refused each.
struct PendingAdoptions {
  /// The maximum number of values that may be pending before more are handed to the node.
  private static let countMax = 256
  private static let pause = Duration.milliseconds(50)
  /// How long the node may go without finishing any pending value.
  private static let stallTimeout = Duration.seconds(300)

  let report: BulkReport
  private var keys: [Key] = []

  init(report: BulkReport) { self.report = report }

  /// Adds a pending value, and waits while too many are pending.
  mutating func add(_ key: Key, _ adoption: borrowing Adoption) async throws(CommandError) {
    keys.append(key)
    try await wait(adoption, downTo: Self.countMax)
  }

  /// Waits until at most `count` values are pending, and reports the outcome of the others.
  mutating func wait(_ adoption: borrowing Adoption, downTo count: Int) async throws(CommandError) {
    var deadline = Instant.after(Self.stallTimeout)
    while keys.count > count {
      let before = keys.count
      var left: [Key] = []
      for key in keys {
        switch try CommandError.wrappingFileError(
          "'\(key)'", { () throws(SystemError) in try adoption.importStatus(of: key) })
        {
        case .waiting: left.append(key)
        case .taken: report.add(.stored)
        case .refused(let reason): report.fail(CommandError(.preconditionFailed, "'\(key)': \(reason)"))
        }
      }
      keys = left
      if keys.count < before { deadline = .after(Self.stallTimeout) }
      guard keys.count > count else { return }
      guard Instant.now < deadline, await IOExecutor.current.wait(until: .after(Self.pause)) == .timedOut else {
        throw CommandError(
          .unreachable,
          "the node has not stored \(Quantity.values(keys.count)) yet, and goes on by itself; kvctl status says what it waits for"
        )
      }
    }
  }
}
