import ArgumentParser
import KVCore
import KVHTTP

/// `kvctl host`.
struct HostCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "host", abstract: "Add, remove, replace or move a host of a cluster created by kvctl init.",
    discussion: """
      Run this command as root on a host that remains in the cluster. It shows the plan, asks for confirmation, \
      updates the configuration of all hosts, and waits until the values have moved. Without --ssh, it writes a bundle \
      for each other host, which you install there with kvctl join.
      """,
    subcommands: [Add.self, Remove.self, Replace.self, Move.self, CatchUp.self])

  /// `kvctl host add`.
  struct Add: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Add a host that has the packages installed.",
      discussion:
        """
        The new host receives the cluster's settings and a certificate. Without --disks, it uses the same Disks= \
        setting as this host.
        """
    )

    @Argument(help: ArgumentHelp("The new host, such as node4=192.0.2.14.", valueName: "name=address"))
    var host: String

    @OptionGroup var disks: DisksOption
    @OptionGroup var options: ChangeOptions

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        let new = try ClusterList.peer(parsing: host)
        var change = try options.change()
        try change.member.checkNameAndAddressUnused(new)
        (change.new, change.disks) = (new, disks.patterns)
        try change.run(options)
      }
    }
  }

  /// `kvctl host remove`.
  struct Remove: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Move a host's values to the others, and take it out of the cluster.",
      discussion:
        """
        Afterwards, the host's node is stopped and the cluster's secrets are deleted from the host. A lost host can \
        be removed too.
        """
    )

    @Argument(help: ArgumentHelp("The host's name. May be repeated.", valueName: "name"))
    var names: [String]

    @OptionGroup var options: ChangeOptions

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        var change = try options.change()
        change.old = try names.withoutRepeats.map(change.member.otherHost)
        try change.run(options)
      }
    }
  }

  /// `kvctl host replace`.
  struct Replace: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Replace a host with a newly installed machine, and rebuild its copies there.",
      discussion: """
        With one argument, the new machine must have the name and the address of the lost host. To replace a host that \
        is still running, give the new machine a different name.
        """)

    @Argument(help: "The old host's name.")
    var name: String

    @Argument(help: ArgumentHelp("The new host, if its name or address differs.", valueName: "name=address"))
    var successor: String?

    @OptionGroup var disks: DisksOption
    @OptionGroup var options: ChangeOptions

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        let named = try successor.map(ClusterList.peer(parsing:))
        var change = try options.change()
        if let named, named.name == name, name == change.member.configuration.nodeName {
          let command = HostMove.command([named], among: change.member.configuration.peers)
          throw CommandError(.usage, "this host is \(name); if it has a new address, run \(command)")
        }
        let old = try change.member.otherHost(named: name)
        // The new host inherits the old host's weight and zone, unless the argument overrides them.
        let new =
          named.map {
            Peer(
              name: $0.name, address: $0.address, weight: $0.weight == 1 ? old.weight : $0.weight,
              zone: $0.zone ?? old.zone)
          } ?? old
        try change.member.checkNameAndAddressUnused(new, replacing: old)
        (change.old, change.new, change.disks) = ([old], new, disks.patterns)
        try change.run(options)
      }
    }
  }

  /// `kvctl host move`.
  struct Move: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Change the addresses of hosts.",
      discussion: """
        Give the machines their new addresses first, then run this on any of them. You can name all hosts at once. The \
        hosts keep their names and their values, and get certificates for the new addresses.
        """)

    @Argument(
      help: ArgumentHelp(
        "A host with its new address, such as node1=192.0.2.21. May be repeated.", valueName: "name=address"))
    var hosts: [String]

    @Flag(help: "Do not ask for confirmation.")
    var yes = false

    @OptionGroup var sshOptions: SSHOptions
    @OptionGroup var ownHost: OwnHostOptions

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        let (named, directory) = (try hosts.map(ClusterList.peer(parsing:)), try ownHost.directory())
        guard try directory.read()[.identifier] != nil else {
          throw CommandError(
            .configuration,
            "kvctl init has not made this cluster; edit [Peers] on every host, and run there systemctl reload kvnode")
        }
        let member = try Membership(directory)
        try HostMove(named, among: member.configuration.peers)
          .run(as: member, shell: sshOptions.shell, isDryRun: ownHost.isDryRun, asks: !yes)
      }
    }
  }

  /// `kvctl host catch-up`.
  struct CatchUp: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Fetch the changes of hosts, names and certificates that this host has missed.",
      discussion: "The package's timer runs this command every five minutes. It does not need ssh.")

    @OptionGroup var ownHost: OwnHostOptions

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        try StandardOutput().write(
          lines: try SharedFilesOffer.catchUp(try Membership(try ownHost.directory()), isDryRun: ownHost.isDryRun))
      }
    }
  }
}

extension Membership {
  /// Returns the named host, which is or was in the peer list. Throws if the name is unknown or is this host's own.
  fileprivate func otherHost(named name: String) throws(CommandError) -> Peer {
    guard name != configuration.nodeName else {
      throw CommandError(.usage, "this host is \(name); run this on a host that stays")
    }
    guard let peer = peer(named: name) ?? list.removedPeer(name) else {
      let shown = PrintableText.escape(Array(name.utf8))
      throw CommandError(.usage, "there is no host '\(shown)'; the hosts are \(configuration.peers.map(\.name).listed)")
    }
    return peer
  }

  /// Throws if another host has the name or the address of `new`. An identical entry is accepted, because it comes from
  /// an earlier run of the same command.
  fileprivate func checkNameAndAddressUnused(_ new: Peer, replacing old: Peer? = nil) throws(CommandError) {
    let others = configuration.peers.filter { $0.name != old?.name }
    let isRepeated = old.map { peer(named: $0.name) == nil } ?? true
    if let other = others.first(where: {
      ($0.name == new.name || $0.address == new.address) && ($0 != new || !isRepeated)
    }) {
      let advice =
        other.name == new.name && other.address != new.address
        ? "if it has a new address, run \(HostMove.command([new], among: configuration.peers))"
        : "to put a new machine in its place, run kvctl host replace \(other.name) --ssh on another host"
      throw CommandError(.usage, "\(other) is in the cluster already; \(advice)")
    }
    guard let old, old.name != new.name, old.address == new.address else { return }
    throw CommandError(
      .usage, "a machine at the address of \(old.name) keeps that name: kvctl host replace \(old.name)")
  }
}
