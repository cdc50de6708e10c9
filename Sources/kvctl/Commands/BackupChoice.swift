import ArgumentParser
import KVCore
import KVStore

/// The arguments that select a backup to read.
struct BackupChoice: ParsableArguments {
  @Argument(help: "The target of kvctl backup: a directory, or HOST:PATH.", completion: .directory)
  var source: String

  @Option(help: ArgumentHelp("The name of the backup's directory (default: the latest).", valueName: "time"))
  var from: String?

  /// The backup's name, or nil for the latest backup.
  var name: BackupName? { from.flatMap(BackupName.init) }

  func validate() throws {
    if from != nil, name == nil { throw ValidationError("--from: expected a name such as 2026-03-01T020000.123Z") }
  }

  func place() throws(CommandError) -> BackupPlace { try BackupPlace(parsing: source) }

  /// Returns the archives that contain a complete backup, by host name, limited to `host` if given. Throws if there are
  /// none.
  func archives(of host: String?) throws(CommandError) -> [String: BackupArchive] {
    if let host, (try? NodeName.parse(host)) == nil { throw CommandError(.usage, "--host: expected a host's name") }
    let place = try place()
    let archives = try BackupArchive.all(in: place, host: host ?? "*").filter { !$1.complete.isEmpty }
    guard archives.isEmpty else { return archives }
    throw CommandError(
      .failure, "\(place) has no complete backup\(host.map { " of \($0)" } ?? ""); name the target of kvctl backup")
  }
}
