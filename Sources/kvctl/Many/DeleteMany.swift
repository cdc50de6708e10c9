import KVCore
import KVHTTP
import KVLinux

/// Deletes many values: the named ones, or all below a prefix.
struct DeleteMany: Sendable {
  /// The source of the keys to delete.
  enum Source: Sendable {
    case keys([Key])
    case prefix([UInt8])
    /// A file, or standard input (`-`), in which each key is terminated by the byte `end`.
    case file(String, end: UInt8, isEncoded: Bool)
  }

  /// The deletion of one key.
  struct Job: Sendable {
    let key: Key
    /// The entity tag of the listed value. A value that has replaced it since the listing is not deleted.
    let entityTag: EntityTag?
  }

  private static let readBytes = 64 * 1024
  /// The length of the longest key with every byte encoded as `%XX`.
  private static let lineBytesMax = 3 * Key.bytesMax

  let source: Source
  let nodes: Nodes
  let retries: Retries
  let report: BulkReport
  let isDryRun: Bool
  let permission: PermissionCheck

  /// The error to report if there is nothing to delete, or nil if that is no error.
  var errorIfEmpty: CommandError? {
    if case .prefix(let prefix) = source, !prefix.isEmpty { .noKeys("DEL", below: prefix) } else { nil }
  }

  func plan(_ queue: JobQueue<Job>) async throws(CommandError) {
    switch source {
    case .keys(let keys):
      report.setTotal(keys.count)
      for key in keys { await queue.add(Job(key: key, entityTag: nil)) }
    case .prefix(let prefix):
      let listing = KeyListing(ListRequest(prefix: prefix), nodes, retries: retries)
      while !shouldStop, let page = try await listing.next() {
        for value in page.values { await queue.add(Job(key: try Key(listed: value.key), entityTag: value.entityTag)) }
      }
    case .file(let path, let end, let isEncoded): try await plan(queue, path, end: end, isEncoded: isEncoded)
    }
  }

  private func plan(
    _ queue: JobQueue<Job>, _ path: String, end: UInt8, isEncoded: Bool
  ) async throws(CommandError) {
    let name = path == "-" ? "standard input" : path
    let file = try CommandError.wrappingFileError(name) { () throws(SystemError) in
      path == "-" ? try File.standardInput() : try File(path: path, waiting: true)
    }
    var line: [UInt8] = []
    var buffer = [UInt8](repeating: 0, count: Self.readBytes)
    while !shouldStop {
      let count = try CommandError.wrappingFileError(name) { () throws(SystemError) in
        try buffer.withMutableBytes { bytes throws(SystemError) in try file.readNext(into: &bytes) }
      }
      for byte in buffer[..<count] {
        if byte == end {
          try await add(line, queue, isEncoded: isEncoded, name)
          line = []
        } else {
          guard line.count < Self.lineBytesMax else {
            throw CommandError(.usage, "\(name): a line is too long for a key")
          }
          line.append(byte)
        }
      }
      if count == 0 { break }
    }
    // A truncated list may end in the middle of a key, and the fragment would name a different key.
    if !line.isEmpty, !shouldStop {
      throw CommandError(.usage, "\(name): the last key, \(PrintableText.escape(line)), has no end: it is not deleted")
    }
  }

  private func add(
    _ line: [UInt8], _ queue: JobQueue<Job>, isEncoded: Bool, _ name: String
  ) async throws(CommandError) {
    if line.isEmpty { return }
    do {
      let key = try Key(isEncoded ? try PercentCoding.decode(line.span) : line)
      await queue.add(Job(key: key, entityTag: nil))
    } catch {
      report.fail(CommandError(.usage, "\(name): \(PrintableText.escape(line)): \(error)"))
    }
  }

  /// Whether the command was interrupted or has failed as a whole, so that no further deletion may start.
  private var shouldStop: Bool { report.isStopped || report.hasEnded }

  func run(_ job: Job, _ connections: ConnectionCache) async throws(CommandError) {
    guard !shouldStop else { return }
    if isDryRun {
      Process.writeOutput("del \(job.key)\n")
      return report.add(.deleted)
    }
    if let refusal = await permission.refusal(of: .delete, job.key) { return report.end(with: refusal) }
    let isGone = try await retries.run { () async throws(CommandError) -> Bool in
      try await Deletion(key: job.key, entityTag: job.entityTag).run(nodes, connections)
    }
    report.add(isGone ? .deleted : .absent)
  }
}
