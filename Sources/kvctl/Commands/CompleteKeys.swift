import ArgumentParser
import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// `kvctl complete-keys`, for shell completion: prints the keys that start with a word, as far as they can be listed in
/// time.
struct CompleteKeys: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "complete-keys", abstract: "List a few keys that begin with a word, for completion.",
    shouldDisplay: false)

  @Argument(help: "The prefix of the keys.")
  var word = ""

  @OptionGroup var nodeOptions: NodeOptions

  func run() throws {
    let keys = Self.candidates(Array(word.utf8), nodeOptions)
    for text in keys.compactMap(KeyCompletion.literal) { Process.writeOutput("\(text)\n") }
  }

  /// Returns the completions of a word. Keys with a further slash are shortened to their prefix up to that slash.
  static func candidates(_ word: [UInt8], _ nodeOptions: NodeOptions) -> [[UInt8]] {
    let offered = CollectedKeys()
    try? Runtime.run { () async throws(CommandError) in
      let nodes = try nodeOptions.load()
      let executor = IOExecutor.current
      await withTaskGroup(of: Void.self) { group in
        group.addTask(executorPreference: executor) {
          var query = ListRequest(prefix: word)
          query.delimiter = [KeyCompletion.delimiter]
          let listing = KeyListing(query, nodes, valuesMax: KeyCompletion.keysMax, allowsIncomplete: true)
          // A page may end early, or be empty where much was deleted.
          while !Task.isCancelled, let page = try? await listing.next() {
            if offered.add(page.values.map(\.key) + page.prefixes) >= KeyCompletion.keysMax { return }
          }
        }
        group.addTask(executorPreference: executor) {
          _ = await executor.wait(until: .after(KeyCompletion.timeMax))
        }
        await group.next()
        group.cancelAll()
      }
    }
    return KeyCompletion.candidates(word: word, offered.keys)
  }

  /// The keys listed so far, which remain available if the listing times out.
  private final class CollectedKeys: Sendable {
    private let stored = Mutex<[[UInt8]]>([])

    var keys: [[UInt8]] { stored.withLock { $0 } }

    /// Adds keys and returns the new total.
    func add(_ keys: [[UInt8]]) -> Int {
      stored.withLock { stored in
        stored += keys
        return stored.count
      }
    }
  }
}

/// The limits and rules that turn listed keys into shell completions.
enum KeyCompletion {
  /// The longest time that a user should wait for a completion.
  static let timeMax = Duration.seconds(2)
  /// The most completions that are useful to show in a shell.
  static let keysMax = 500
  static let delimiter = UInt8(ascii: "/")
  /// The environment variable in which `CompletionScript`'s functions pass the word, after a colon: the word may be
  /// empty.
  static let wordVariable = "KVCTL_COMPLETING"

  /// Returns the sorted completions. Keys that have a further slash after `word` are merged into their common prefix.
  static func candidates(word: [UInt8], _ keys: [[UInt8]]) -> [[UInt8]] {
    let offered = keys.map { key in
      key.dropFirst(word.count).dropLast().firstIndex(of: delimiter).map { Array(key[...$0]) } ?? key
    }
    return Set(offered).sorted { $0.lexicographicallyPrecedes($1) }
  }

  /// Returns the key as text, or nil if it contains bytes that cannot be typed.
  static func literal(_ key: [UInt8]) -> String? {
    let isPrintable = key.split(separator: UInt8(ascii: "\\")).allSatisfy {
      PrintableText.escape(Array($0)).utf8.elementsEqual($0)
    }
    return isPrintable ? String(decoding: key, as: UTF8.self) : nil
  }
}

extension CompletionKind {
  /// Completes the keys stored in the cluster.
  static var keys: CompletionKind {
    .custom { words, index, _ in
      // Only `CompletionScript`'s functions set the variable. Any other script might run commands that are in keys.
      guard let marked = Process.environment(KeyCompletion.wordVariable) else { return [] }
      let word = String(marked.unicodeScalars.dropFirst())
      let options = words.prefix { $0 != "--" }
      let isEncoded = options.contains("-e") || options.contains("--encoded")
      // Before a `--`, a key such as `-r` would be parsed as an option.
      let isAllowed = { (text: String) in text.utf8.first != UInt8(ascii: "-") || options.count < index }
      let typed = Array(word.utf8)
      guard isAllowed(word), let prefix = isEncoded ? try? PercentCoding.decode(typed.span) : typed else { return [] }
      let keys = CompleteKeys.candidates(
        prefix, (try? NodeOptions.parse(Self.connectionArguments(in: words))) ?? NodeOptions())
      return keys.compactMap { KeyCompletion.literal(isEncoded ? PercentCoding.encode($0) : $0) }.filter(isAllowed)
    }
  }

  /// Returns the options on the command line that select the nodes and the credentials.
  private static func connectionArguments(in words: [String]) -> [String] {
    var taken: [String] = []
    for (index, word) in words.enumerated() {
      let options = ["--node", "--config", "--token-file", "--ca", "--cert", "--key"]
      if options.contains(where: { word.hasPrefix("\($0)=") }) { taken.append(word) }
      if options.contains(word), index + 1 < words.count { taken += [word, words[index + 1]] }
    }
    return taken
  }
}
