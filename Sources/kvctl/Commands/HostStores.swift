import KVCluster
import KVCore
import KVLinux
import KVStore

/// The stores that a command on this host's files works on: the directory that the user named, or the data directory
/// and all further disks.
struct HostStores: Sendable {
  let paths: [String]

  init(named: String?, _ configuration: Configuration?) throws(CommandError) {
    let first = named ?? configuration?.dataDirectory ?? ""
    // The command itself reports why a data directory cannot be opened.
    guard named == nil, let root = try? Directory(path: first) else {
      paths = [first]
      return
    }
    let table: DiskTable
    do throws(SystemError) { table = try DiskFiles.table(in: root) } catch {
      throw CommandError(
        .failure, "data directory \(first): \(error)", cause: error.isPermissionDenied ? .dataDirectoryDenied : nil)
    }
    let disks = table.entries.filter { $0 > 0 && $1.role != .removed && !$1.path.isEmpty }.sorted { $0.key < $1.key }
    var seen: Set<String> = []
    paths = [first] + disks.map { DiskFiles.storePath(on: $1.path) }.filter { seen.insert($0).inserted }
  }

  /// Runs `work` on each store, continuing after failures, and throws the collected errors at the end.
  func forEach(_ work: (String) throws(CommandError) -> Void) throws(CommandError) {
    var errors: [CommandError] = []
    for path in paths {
      do throws(CommandError) { try work(path) } catch { errors.append(error) }
    }
    try Self.fail(with: errors)
  }

  /// Throws the errors combined into one, unless there are none. A checksum mismatch takes precedence for the exit
  /// status.
  static func fail(with errors: [CommandError]) throws(CommandError) {
    guard let worst = errors.first(where: { $0.status == .checksumMismatch }) ?? errors.first else { return }
    let cause = errors.map(\.cause).first { $0 == .dataDirectoryDenied } ?? worst.cause
    throw CommandError(worst.status, errors.map(\.message).joined(separator: "\n"), cause: cause)
  }

  /// Locks a store whose contents are to be replaced or erased.
  static func replacement(of path: String) throws(CommandError) -> StoreReplacement {
    do throws(SystemError) { return try StoreReplacement(path: path) } catch {
      throw CommandError(.failure, "\(path): \(error == .locked ? "a node still uses it; stop it" : error.reason)")
    }
  }
}
