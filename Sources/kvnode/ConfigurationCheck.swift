import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVServer
import KVStore

/// Implements `kvnode --check-config`, which reports what a valid configuration means on this host.
struct ConfigurationCheck {
  private let configuration: Configuration

  init(_ configuration: Configuration) { self.configuration = configuration }

  /// Runs all checks and prints a summary. With `isQuiet`, prints only problems.
  func run(isQuiet: Bool) {
    do throws(TLSError) {
      if let refusal = try TLSContexts(configuration.tls).refusalByPeers { throw refusal }
    } catch {
      Kvnode.terminate(ExitStatus.configuration, ["[TLS]: \(error)"])
    }
    UnresolvedPeer.check(configuration) { Kvnode.warn([$0]) }
    let drawn = expectedShares
    // Warn about nodes that cannot receive the share of values that their weights ask for.
    if let drawn { Kvnode.warn(drawn.shares.imbalanceWarnings(names: drawn.names)) }
    guard !isQuiet else { return }
    let standing: (contents: LayoutFile.Contents, disk: DiskID)?
    do throws(LayoutFile.Unusable) {
      standing = try LayoutFile.readWithDiskID(inDataDirectory: configuration.dataDirectory)
    } catch {
      Kvnode.terminate(ExitStatus.configuration, [error.description])
    }
    let layout = standing?.contents.record.known
    let topology = Cluster(
      configuration, layout: layout, disk: standing?.disk, known: standing?.contents.addresses ?? []
    ).topology
    let share =
      configuration.peers.isEmpty && layout == nil ? "every key" : "\(topology.ownSlotCount) of \(Slot.count) slots"
    let goesBy = layout.map { " by layout \($0.version)" } ?? (configuration.peers.isEmpty ? "" : " by its own list")
    Process.writeOutput(
      """
      configuration is valid
      node         \(configuration.nodeName), owns \(share)\(goesBy)
      peers        \(configuration.peers.isEmpty ? "none" : configuration.peers.map(\.description).joined(separator: ", "))
      placement    \(configuration.cluster.placement.rawValue)
      reads        \(configuration.cluster.reads.rawValue)
      fingerprint  \(topology.fingerprint)
      data         \(configuration.dataDirectory)

      """)
    if !configuration.diskPatterns.isEmpty {
      let paths = (try? MountTable())?.disks(matching: configuration.diskPatterns).map(\.path) ?? []
      Process.writeOutput(
        "disks        \(paths.isEmpty ? "none is mounted" : paths.filter(DiskSettings.hasOnlyAllowedCharacters).joined(separator: " "))\n"
      )
    }
    if let access { Process.writeOutput("access       \(access)\n") }
    if let drawn {
      for (name, text) in zip(drawn.names, drawn.shares.percentages) {
        Process.writeOutput("share        \(name) \(text) of all values\n")
      }
    }
    printStrandedCount(topology, isDecided: layout != nil)
  }

  /// A summary of the access control settings, or nil if access is unrestricted.
  private var access: String? {
    let access = configuration.access
    guard access.checksPermissions else { return nil }
    var tokens = access.hasTokens ? Counted(access.tokens.count, "access key").description : "no access keys"
    if access.usesClusterTokens { tokens += " and those kept in the cluster" }
    return "\(tokens), without one: \(access.anonymous?.description ?? "all from this host, none from others")"
  }

  /// Each node's expected share of the values under rendezvous placement. Nil for other placements, and with `Disks=`.
  private var expectedShares: (names: [String], shares: MemberShares)? {
    let desired = DesiredMembers(configuration)
    guard desired.rule == .rendezvous, !desired.hosts.isEmpty, configuration.diskPatterns.isEmpty else { return nil }
    return (desired.names, MemberShares(members: desired.rendezvousMembers(MD5.digest), copies: desired.copies))
  }

  /// Prints how many locally stored values are stranded: they belong to other hosts, so no request finds them.
  private func printStrandedCount(_ topology: Topology, isDecided: Bool) {
    guard isDecided || !configuration.peers.isEmpty else { return }
    // A host that was alone serves its values until there is a layout, and then moves them.
    if !isDecided, Joining.isMarkedStandalone(dataDirectory: configuration.dataDirectory) { return }
    // During a move, values are expected to be on hosts that do not own them, and every GET still finds them.
    if topology.layout?.next != nil { return }
    do throws(SystemError) {
      let stranded = try StrandedValueCounts.count(
        dataDirectory: configuration.dataDirectory, otherOwner: topology.otherOwner(of:))
      guard let stranded, stranded.valueCount > 0 else { return }
      guard stranded.total > 0 else {
        return Process.writeOutput("values       \(stranded.valueCount), none stranded\n")
      }
      let judge = isDecided ? "the layout" : "the peer list"
      // Without a layout, a formerly single host's values will move once the hosts agree. With a layout, stranded
      // values stay where they are.
      let consequence = isDecided ? "which no GET will find" : "which no GET finds until the nodes agree on a layout"
      Process.writeOutput(
        "values       \(stranded.valueCount), stranded \(stranded.total) (by \(judge) \(stranded.description)), "
          + "\(consequence)\n")
    } catch {
      Kvnode.warn(["the values in \(configuration.dataDirectory) cannot be counted: \(error)"])
    }
  }
}
