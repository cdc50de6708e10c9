import ArgumentParser
import KVCluster
import KVCore
import KVLinux

/// `kvctl layout`.
struct LayoutCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "layout",
    abstract: "Show the cluster's hosts, and plan, cancel or force a change of hosts.",
    subcommands: [Show.self, Plan.self, Cancel.self, Force.self], defaultSubcommand: Show.self)

  /// `kvctl layout show`.
  struct Show: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Show the hosts and their shares, any change in progress, and hosts whose configuration differs.",
      discussion: "The answer comes from the first host that can be reached.")

    @OptionGroup var nodeOptions: NodeOptions
    @OptionGroup(visibility: .private) var progress: ProgressOption
    @OptionGroup var json: JSONOption

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        let nodes = try nodeOptions.load()
        let isJSON = json.isOn
        try Runtime.run { () async throws(CommandError) in
          let report = try await LayoutClient.report(nodes)
          try StandardOutput().write(isJSON ? "\(report.json)\n" : LayoutText.text(report))
        }
      }
    }
  }

  /// `kvctl layout plan`.
  struct Plan: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Show how much data would move if all hosts had this configuration file.",
      discussion: """
        The command lists all keys in the cluster and changes nothing. Only [Peers] and [Cluster] of FILE and \
        FILE.d/*.conf are used.
        """)

    @Argument(help: "The planned configuration file.", completion: .file())
    var file: String

    @OptionGroup var nodeOptions: NodeOptions
    @OptionGroup(visibility: .private) var progress: ProgressOption
    @OptionGroup var json: JSONOption

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        let nodes = try nodeOptions.load()
        let planned = try ConfigurationOption.read(file)
        guard !planned.peers.isEmpty else { throw CommandError(.configuration, "\(file): it has no [Peers]") }
        let isJSON = json.isOn
        try Runtime.run { () async throws(CommandError) in
          let desired = DesiredMembers(planned)
          var forecast = MoveForecast(
            from: try await LayoutClient.layout(nodes).layout, to: desired, digest: MD5.digest)
          let listing = KeyListing(ListRequest(prefix: []), nodes)
          while let page = try await listing.next() {
            for value in page.values {
              forecast.add(try Key(listed: value.key).slot, byteCount: value.byteCount ?? 0)
            }
          }
          let free = await Self.freeBytes(Nodes(planned, named: [], connectionOptions: nodes.connectionOptions))
          let text = ForecastText(forecast, desired, free: free, bytesPerSecond: planned.moveRate.bytesPerSecondMax)
          try StandardOutput().write(isJSON ? "\(text.json)\n" : text.table)
        }
      }
    }

    /// Returns the free space of each planned host that reports its status.
    private static func freeBytes(_ nodes: Nodes) async -> [String: Int] {
      let limits = nodes.configuration.limits
      let answers = await nodes.mapConcurrently {
        ($0.name ?? "", await ClusterStatusClient.requestStatus(of: $0, limits))
      }
      return Dictionary(
        answers.compactMap { name, answer in if case .up(let status) = answer { (name, status.freeBytes) } else { nil }
        },
        uniquingKeysWith: { first, _ in first })
    }
  }

  /// `kvctl layout cancel`.
  struct Cancel: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Cancel the change of hosts that is in progress, regardless of the hosts' configuration.",
      discussion: """
        Run it on a host of the cluster. Values that have already moved are moved back. The same change does not start \
        again until a majority of the hosts have been configured differently.
        """)

    @OptionGroup var configurationOption: ConfigurationOption
    @OptionGroup var transportOptions: TransportOptions
    @OptionGroup(visibility: .private) var nodeOption: NodeOption
    @OptionGroup(visibility: .private) var progress: ProgressOption

    func validate() throws { try nodeOption.refuse(by: "cancel") }

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        let configuration = try configurationOption.load()
        let connectionOptions = try transportOptions.load(configuration)
        try Runtime.run { () async throws(CommandError) in
          try StandardOutput().write(
            "\(try await LayoutClient.sendCommand("cancel", [], connectionOptions, configuration))\n")
        }
      }
    }
  }

  /// `kvctl layout force`.
  struct Force: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Remove permanently lost hosts, accepting the loss of values that only they stored.",
      discussion: """
        Run it on a surviving host after a disk or a whole host is permanently lost. It shows what will be lost and \
        asks for confirmation. Never start a host that was given up with its old data.
        """)

    @Option(
      name: .customLong("accept-loss"),
      help: ArgumentHelp("The lost host, or a disk such as node1/2. May be repeated.", valueName: "host")
    )
    var lost: [String] = []

    @Flag(help: "Do not ask for confirmation.")
    var yes = false

    @OptionGroup var configurationOption: ConfigurationOption
    @OptionGroup var transportOptions: TransportOptions
    @OptionGroup(visibility: .private) var nodeOption: NodeOption
    @OptionGroup(visibility: .private) var progress: ProgressOption

    func validate() throws {
      try nodeOption.refuse(by: "force")
      guard !lost.isEmpty else { throw ValidationError("force needs --accept-loss HOST") }
    }

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        let configuration = try configurationOption.load()
        let connectionOptions = try transportOptions.load(configuration)
        let lost = lost
        try Runtime.run { () async throws(CommandError) in
          let (report, layout) = try await LayoutClient.layout(
            Nodes(ownOnly: configuration, connectionOptions: connectionOptions))
          let gone = layout.lost.union(
            lost.flatMap(report.members(meantBy:)).map(\.member))
          guard report.isRestored || !layout.canContinueWithout(gone) else {
            let advice = layout.adviceAgainstLoss(of: gone, reported: report.recentlySeenHosts.map(\.disk))
            throw CommandError(.failure, "LAYOUT: \(advice)")
          }
          if report.isRestored {
            try StandardOutput().write("what was stored after the backup of this host may be lost too\n")
          }
          try StandardOutput().write(
            layout.isReplicated ? LayoutText.lossOfCopies(gone, layout) : LayoutText.loss(of: lost, report, layout))
        }
        guard yes || Self.isConfirmed(lost) else { throw CommandError(.failure, "LAYOUT: nothing was done") }
        try Runtime.run { () async throws(CommandError) in
          let text = try await LayoutClient.sendCommand(
            "force", lost.map { ("lost", $0) }, connectionOptions, configuration)
          try StandardOutput().write("\(text)\n")
        }
      }
    }

    private static func isConfirmed(_ lost: [String]) -> Bool {
      guard Terminal.isStandardInput else {
        Process.writeError("kvctl: standard input is not a terminal: --yes is needed\n")
        return false
      }
      Process.writeError("To go on, type the names again: ")
      return readLine()?.split(separator: " ").map(String.init) == lost
    }
  }
}

extension NodeOption {
  /// Rejects `--node`, for commands that act on the host on which they run.
  fileprivate func refuse(by command: String) throws {
    guard nodes.isEmpty else {
      throw ValidationError("\(command) is run on a host of the cluster: it does not take --node")
    }
  }
}
