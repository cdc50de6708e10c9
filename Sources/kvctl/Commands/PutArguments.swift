import KVCore
import KVLinux

/// Determines from the arguments of `kvctl put` which files are stored under which keys: `KEY FILE`, or `FILE… PREFIX`
/// as in cp(1). A second argument that names something readable is always the file; one that ends in
/// a slash is a prefix.
struct PutArguments {
  /// A file and the key under which it is stored.
  struct Value: Sendable {
    let key: Key
    /// The file's path, or `-` for standard input.
    let path: String
  }

  let words: [String]
  let isEncoded: Bool

  /// Returns the files and their keys, in order. If there are several files, all are checked to exist.
  func values() throws(CommandError) -> [Value] {
    guard let last = words.last, words.count > 1 else { return [Value(key: try key(words[0]), path: "-")] }
    guard words.count == 2 else { return try valuesForFiles(words.dropLast(), last) }
    let isNewOrder = last != "-" && Self.isFile(words[0]) && !Self.isReadable(last)
    guard isNewOrder else { return [Value(key: try key(words[0]), path: last)] }
    if last.hasSuffix("/") { return [Value(key: try key(last + Self.name(words[0])), path: words[0])] }
    try confirm(words[0], last)
    return [Value(key: try key(last), path: words[0])]
  }

  /// Asks the user to confirm the order `FILE KEY`. Without a terminal this throws, so that a script whose file is
  /// missing does not store another file that is named like the key.
  private func confirm(_ path: String, _ key: String) throws(CommandError) {
    guard Terminal.isStandardInput else {
      throw CommandError(
        .failure,
        "\(key): No such file or directory; did you mean: kvctl put \(ShellWord(key)) \(ShellWord(path))")
    }
    try Confirmation.ask("store the file \(path) under the key \(key)?", orElse: "nothing was stored")
  }

  private func valuesForFiles(_ paths: ArraySlice<String>, _ prefix: String) throws(CommandError) -> [Value] {
    guard !prefix.isEmpty, !Self.isFile(prefix) else {
      let what = prefix.isEmpty ? "the last argument is empty" : "\(prefix) is a file"
      throw CommandError(.usage, "PUT: \(what): several files need a prefix behind them, such as photos/")
    }
    var values: [Value] = []
    var pathsByName: [String: String] = [:]
    for path in paths {
      if let other = pathsByName.updateValue(path, forKey: Self.name(path)) {
        throw CommandError(.usage, "PUT: \(other) and \(path) would get the same key: use put -r, or two prefixes")
      }
      guard
        let status = try CommandError.wrappingFileError(
          path, { () throws(SystemError) in try File.status(ofPath: path) })
      else {
        throw CommandError(.failure, "\(path): No such file or directory")
      }
      guard !status.isDirectory else { throw CommandError(.failure, "\(path): Is a directory: use put -r for it") }
      values.append(Value(key: try key((prefix.hasSuffix("/") ? prefix : "\(prefix)/") + Self.name(path)), path: path))
    }
    return values
  }

  private func key(_ text: String) throws(CommandError) -> Key { try KeyText.key(text, isEncoded: isEncoded) }

  static func isFile(_ path: String) -> Bool { (try? File.status(ofPath: path))??.isRegular == true }

  /// Returns whether the path exists and is a file, a pipe or a device.
  private static func isReadable(_ path: String) -> Bool {
    (try? File.status(ofPath: path))?.map { !$0.isDirectory } ?? false
  }

  /// Returns the last component of a path.
  static func name(_ path: String) -> String { path.split(separator: "/").last.map(String.init) ?? path }
}
