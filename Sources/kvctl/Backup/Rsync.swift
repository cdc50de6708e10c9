import KVCore
import KVHTTP
import KVLinux

/// Runs rsync(1). All changes to a backup go through rsync, so a local directory and `HOST:PATH` behave the same.
enum Rsync {
  /// A line of a listing.
  struct Entry {
    let mode: Substring
    let byteCount: Int
    let path: Substring

    var isFile: Bool { mode.hasPrefix("-") }
  }

  /// The options for a copy that only its owner can read. Ownership is not preserved, because the node's user ID
  /// differs between machines.
  static let privateCopyOptions = ["--recursive", "--perms", "--chmod=D700,F600"]
  /// The options for copying a store, which needs its extended attributes and its hard links: a version may be a link
  /// to its value's file.
  static let storeOptions = privateCopyOptions + ["--times", "--hard-links"] + attributeOptions
  static let attributeOptions = ["--xattrs", "--filter=-x! user.*"]

  /// Error messages that rrsync(1) prints before it has changed anything.
  private static let parentPathErrorText = "do not use .. in"
  private static let concurrentRunErrorText = "Another instance of rrsync"

  /// Runs rsync, and throws unless it succeeds. The last two arguments are the source and the destination.
  static func run(_ arguments: [String], input: [UInt8] = [], onLine: (String) -> Void = { _ in }) throws(CommandError)
  {
    let login = arguments.suffix(2).lazy.compactMap { (try? BackupPlace(parsing: $0))?.remote?.login }.first.map(
      TargetLogin.init)
    let command = ["rsync", "--no-human-readable", "--no-motd"] + (login?.rsyncOptions ?? []) + arguments
    let deadline = Instant.after(ExternalProgram.outputTimeout)
    var child = try ExternalProgram.runUnchecked(command, input: input, onLine: onLine)
    // Without -no-lock, rrsync serves one of the hosts at a time.
    while child.status != 0, child.errors.contains(concurrentRunErrorText.utf8), Instant.now < deadline {
      Process.sleep(milliseconds: Int.random(in: 100...2000))
      child = try ExternalProgram.runUnchecked(command, input: input, onLine: onLine)
    }
    if let refusal = login?.refusal(in: child) { throw refusal }
    do throws(CommandError) { try ExternalProgram.check(child, named: "rsync") } catch {
      var error = error
      if child.errors.contains(parentPathErrorText.utf8) { error.cause = .parentPathRefused }
      throw error
    }
  }

  static func list(_ place: BackupPlace, _ options: [String], onEntry: (Entry) -> Void) throws(CommandError) {
    try run(["--list-only", "--recursive"] + options + ["\(place)"]) { line in
      let words = line.split(separator: " ", maxSplits: 4)
      guard words.count == 5, let byteCount = Int(words[1]) else { return }
      onEntry(Entry(mode: words[0], byteCount: byteCount, path: words[4]))
    }
  }

  /// Returns the option that makes the receiver compare times to the nanosecond. For a remote target, rsync would
  /// forward the plain option as `-@-1`, which rrsync refuses.
  static func nanosecondTimesOption(at target: BackupPlace) -> String {
    (target.localPath == nil ? "--remote-option=" : "") + "--modify-window=-1"
  }

  /// Copies a store, and reports how many bytes are done. Returns the files whose bytes were taken from `--link-dest`
  /// although their attributes differ.
  static func copyStore(_ arguments: [String], onProgress: (Int) -> Void) throws(CommandError) -> Set<String> {
    var (sentBytes, keptBytes, guessed) = (0, 0, Set<String>())
    let reports = ["--itemize-changes", "--itemize-changes", "--out-format=%i|%l|%n|%L", "--info=progress2"]
    try run(storeOptions + reports + arguments) { line in
      let fields = line.split(separator: "|", omittingEmptySubsequences: false)
      if fields.count == 4, line.hasPrefix("hf") || line.hasPrefix("cf") {
        keptBytes += Int(fields[1]) ?? 0
        let firstName = String(fields[3].dropFirst(" => ".count))
        if line.hasPrefix("cf") || guessed.contains(firstName) { guessed.insert(String(fields[2])) }
      } else if let count = line.split(separator: " ").first.flatMap({ Int($0) }) {
        sentBytes = count
      }
      onProgress(sentBytes + keptBytes)
    }
    return guessed
  }
}
