import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// The parts of a value that is stored in parts, and the hosts that own each part.
struct PartMap: Sendable {
  let list: PartList
  let layout: Layout

  /// Requests the map from a node. Returns nil if the value is a single file, does not exist, or the request fails.
  static func find(_ key: Key, _ nodes: Nodes) async -> PartMap? {
    let head = HTTPRequestHead(method: "GET", target: HTTPTarget(key: key.bytes, query: Array("parts".utf8)))
    guard
      let connection = try? await NodeConnection.open(
        nodes.candidates(for: key), nodes.configuration.limits.withShortTimeout, subject: "PARTS \(key)"),
      let text = try? await connection.fetchBody(head, bytesMax: PartList.encodedBytesMax),
      let list = PartList(parsing: text), let layout = try? await LayoutClient.report(connection).layout
    else { return nil }
    return PartMap(list: list, layout: layout)
  }

  /// Returns the names of the hosts that have a copy of a part.
  func owners(of part: ValuePart) -> [String] { layout.coordinators(of: part.name.key.slot).map(\.host) }
}

/// Downloads a value that is stored in parts from all hosts in parallel, fetching each part from a host that owns it.
struct PartsDownload {
  let key: Key
  let map: PartMap
  let entityTag: EntityTag
  let nodes: Nodes
  let progress: ProgressBar

  /// Writes the missing parts to the file at their offsets. Returns false if the value has been replaced.
  ///
  /// Each part is verified by its own checksum, including the parts that an earlier run left in the file.
  func run(into partial: inout PartialFile) async throws(CommandError) -> Bool {
    let (file, keptBytes) = try partial.share(byteCount: map.list.byteCount)
    progress.begin("GET \(key)", totalBytes: map.list.byteCount)
    var lacking: [ValuePart] = []
    for part in map.list.parts {
      if part.offsets.upperBound <= keptBytes, try await file.checksum(of: part.offsets) == part.checksum {
        progress.addTransferredBytes(part.offsets.count)
      } else {
        lacking.append(part)
      }
    }
    let (key, map, entityTag) = (key, map, entityTag)
    let transfer = ParallelUpload(lacking, isEligibleHost: { map.owners(of: $0).contains($1) }) {
      part, connection, moved throws(CommandError) in
      try await Self.fetch(part, of: key, entityTag, over: connection, into: file, moved)
    }
    for part in await transfer.run(on: nodes, subject: "GET \(key)", moved: progress.addTransferredBytes) {
      let connection = try await NodeConnection.open(
        nodes.candidates(for: key), nodes.configuration.limits, subject: "GET \(key)")
      do throws(CommandError) {
        try await Self.fetch(part, of: key, entityTag, over: connection, into: file, progress.addTransferredBytes)
      } catch {
        if error.status == .preconditionFailed { return false }
        throw error
      }
    }
    return true
  }

  private static func fetch(
    _ part: ValuePart, of key: Key, _ entityTag: EntityTag, over connection: NodeConnection, into file: SharedFile,
    _ moved: (Int) -> Void
  ) async throws(CommandError) {
    let checksum = Checksum()
    var offset = part.offsets.lowerBound
    try await connection.receive(part.offsets, of: key, entityTag) { bytes throws(CommandError) in
      try CommandError.wrappingFileError(file.name) { () throws(SystemError) in try file.file.write(bytes, at: offset) }
      checksum.update(bytes)
      offset += bytes.byteCount
      moved(bytes.byteCount)
    }
    guard checksum.value == part.checksum else {
      throw CommandError(
        .checksumMismatch,
        "GET \(key): the part at byte \(part.offsets.lowerBound) has the checksum \(part.checksum), "
          + "the bytes received \(checksum.value)")
    }
  }
}
