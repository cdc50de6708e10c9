import ArgumentParser
import KVCore
import KVStore

/// `kvctl verify-backup`.
struct VerifyBackupCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "verify-backup", abstract: "Read a whole backup and verify every checksum, without restoring it.",
    discussion: """
      The command reads the latest backup of each host in the target. You can run it on any machine that can read the \
      backups. The exit status is 3 if a backup is damaged. A backup on another host passes through TMPDIR or \
      /var/tmp, about 1 GiB at a time.
      """)

  @OptionGroup var choice: BackupChoice

  @Option(help: ArgumentHelp("Verify only this host's backup.", valueName: "name"))
  var host: String?

  @OptionGroup var progress: ProgressOption
  @OptionGroup(visibility: .private) var configurationOption: ConfigurationOption

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let all = try choice.archives(of: host)
      // A backup may be missing for some hosts. If no host has it, each host's error lists the backups that it does
      // have.
      let having = all.filter { _, archive in choice.name.map(archive.complete.contains) ?? true }
      var (errors, listed) = ([CommandError](), Set<String>())
      for (host, archive) in (having.isEmpty ? all : having).sorted(by: { $0.key < $1.key }) {
        do throws(CommandError) {
          let name = try archive.choose(choice.name)
          listed.formUnion(try archive.manifest(of: name).peers.map(\.name))
          try BackupVerification(host: host, archive: archive, name: name).run(showsProgress: !progress.isOff)
        } catch { errors.append(error) }
      }
      try HostStores.fail(with: errors)
      let absent = host == nil ? listed.subtracting(having.keys).sorted() : []
      let rest = absent.isEmpty ? "" : " The target has none of \(absent.listed)."
      try StandardOutput().write("The backup of \(having.keys.sorted().listed) is intact.\(rest)\n")
    }
  }
}
