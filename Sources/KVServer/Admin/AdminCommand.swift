import KVCore
import KVHTTP
import KVReplica

/// An administrator's command to this host, sent as a POST to the admin port.
package enum AdminCommand: Equatable, Sendable {
  case layout(LayoutCommands.Name, lost: [String])
  case disk(AdminDiskCommand)

  /// The path of each command, with its query parameters.
  static let syntaxes = [
    "/layout/cancel": [], "/layout/force": ["lost"], "/disk/add": ["path"], "/disk/remove": ["disk"],
    "/disk/replace": ["disk", "path"],
  ]

  /// Parses a command. `path` must be one of the keys of `syntaxes`.
  init(_ path: String, _ query: HTTPQuery) throws(Failure) {
    if let odd = query.parameters.first(where: { Self.syntaxes[path]?.contains($0.name) != true }) {
      throw Failure(.badRequest, "the query \(odd.name) has no meaning here")
    }
    func one(_ name: String) throws(Failure) -> String {
      let values = query.parameters.filter { $0.name == name }
      guard values.count == 1 else { throw Failure(.badRequest, "\(path) needs the query \(name), once") }
      return String(decoding: values[0].value, as: UTF8.self)
    }
    switch path {
    case "/disk/add": self = .disk(.add(path: try one("path")))
    case "/disk/remove": self = .disk(.remove(disk: try one("disk")))
    case "/disk/replace": self = .disk(.replace(disk: try one("disk"), path: try one("path")))
    default:
      self = .layout(
        path == "/layout/force" ? .force : .cancel, lost: query.parameters.map { PrintableText.escape($0.value) })
    }
  }
}

/// A command that changes this host's disks. `disk` is a name, a number or a path.
package enum AdminDiskCommand: Equatable, Sendable {
  case add(path: String)
  case remove(disk: String)
  case replace(disk: String, path: String)
}
