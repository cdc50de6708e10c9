/// The remedy for a problem: advice in words, and the complete commands that carry it out.
package struct Remedy: Equatable, Sendable {
  /// A command line that can be typed as it stands, and the hosts on which to type it.
  package struct Command: Equatable, Sendable {
    /// Where a command must be run.
    package enum Place: Equatable, Sendable {
      /// The command runs as root on each of these hosts.
      case hosts([String])
      /// The command runs as root on one host of the administrator's choice.
      case anyHost
      /// The command runs as root on all hosts.
      case everyHost
      /// In the shell that has printed the remedy.
      case here
    }

    package let words: [String]
    package var place: Place

    package init(_ words: [String], on place: Place) { (self.words, self.place) = (words, place) }

    /// The words that introduce the command, such as `On node1, run as root:`.
    package var introduction: String {
      switch place {
      case .hosts(let names): "On \(names.listed), run as root:"
      case .anyHost: "On any host, run as root:"
      case .everyHost: "On every host, run as root:"
      case .here: "Run:"
      }
    }

    var text: String { "\(introduction) \(words.commandLine)" }
  }

  /// A command for another case than the usual one.
  package struct Alternative: Equatable, Sendable {
    /// A sentence that describes the case.
    package let condition: String
    package let command: Command

    var text: String { "\(condition) \(command.text)" }
  }

  /// The remedy for a host that is down during a restore. If it were started, it could contact hosts that have already
  /// been rolled back to the backup.
  package static let awaitingRestore = Remedy("Do not start it by hand: the unfinished restore does that.")

  /// The most commands in a remedy that was merged from those of many hosts or disks.
  private static let commandsMax = 8

  package let advice: String
  /// The commands, in the order in which they must be run.
  package private(set) var commands: [Command]
  package private(set) var alternatives: [Alternative] = []

  init(_ advice: String, _ commands: Command?...) {
    (self.advice, self.commands) = (advice, commands.compactMap(\.self))
  }

  /// Adds an alternative, unless `command` is nil.
  func or(_ condition: String, _ command: Command?) -> Remedy {
    var remedy = self
    if let command { remedy.alternatives.append(Alternative(condition: condition, command: command)) }
    return remedy
  }

  /// Adds the commands for an equal problem of another host or disk. The alternatives of the first serve as examples.
  package mutating func merge(_ other: Remedy) {
    for command in other.commands {
      guard let index = commands.firstIndex(where: { $0.words == command.words }) else {
        if commands.count < Self.commandsMax { commands.append(command) }
        continue
      }
      guard case .hosts(let known) = commands[index].place, case .hosts(let added) = command.place else { continue }
      commands[index].place = .hosts(known + added.filter { !known.contains($0) })
    }
  }

  /// The whole remedy as one paragraph.
  package var text: String {
    ([advice] + commands.map(\.text) + alternatives.map(\.text)).joined(separator: " ")
  }
}
