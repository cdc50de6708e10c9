import ArgumentParser
import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// `kvctl complete-keys`, for shells: the keys that a word may become, as far as they are told in time.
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

  /// What a shell may offer: keys, and beginnings of keys up to the next slash where several have the same.
  static func candidates(_ word: [UInt8], _ nodeOptions: NodeOptions) -> [[UInt8]] {
    let offered = Offered()
    try? Runtime.run { () async throws(CommandError) in
      let nodes = try nodeOptions.load()
      let executor = IOExecutor.current
      await withTaskGroup(of: Void.self) { group in
        group.addTask(executorPreference: executor) {
          var query = ListRequest(prefix: word)
          query.delimiter = [KeyCompletion.delimiter]
          let listing = KeyListing(query, nodes, valuesMax: KeyCompletion.keysMax, mayLack: true)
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

  private final class Offered: Sendable {
    private let stored = Mutex<[[UInt8]]>([])

    var keys: [[UInt8]] { stored.withLock { $0 } }

    /// Returns how many there are now.
    func add(_ keys: [[UInt8]]) -> Int {
      stored.withLock { stored in
        stored += keys
        return stored.count
      }
    }
  }
}

/// What is offered of the keys that were listed.
enum KeyCompletion {
  /// A person waits no longer for a shell.
  static let timeMax = Duration.seconds(2)
  /// A shell shows no more.
  static let keysMax = 500
  static let delimiter = UInt8(ascii: "/")
  /// The environment variable in which `CompletionScript`'s functions pass the word, after a colon: the word may be empty.
  static let wordVariable = "KVCTL_COMPLETING"

  /// The keys in order, those with another slash as one.
  static func candidates(word: [UInt8], _ keys: [[UInt8]]) -> [[UInt8]] {
    let offered = keys.map { key in
      key.dropFirst(word.count).dropLast().firstIndex(of: delimiter).map { Array(key[...$0]) } ?? key
    }
    return Set(offered).sorted { $0.lexicographicallyPrecedes($1) }
  }

  /// The key as text; nil if it has bytes that cannot be typed.
  static func literal(_ key: [UInt8]) -> String? {
    let isPrintable = key.split(separator: UInt8(ascii: "\\")).allSatisfy {
      PrintableText.escape(Array($0)).utf8.elementsEqual($0)
    }
    return isPrintable ? String(decoding: key, as: UTF8.self) : nil
  }

  /// Whether no shell gives any of its characters a meaning.
  static func isInert(_ text: String) -> Bool {
    text.utf8.allSatisfy { $0 >= 0x80 || HTTPByte.isUnreserved($0) || "/%+,".utf8.contains($0) } && !text.hasPrefix("~")
  }
}

extension CompletionKind {
  /// Keys of the cluster.
  static var keys: CompletionKind {
    .custom { words, index, rawWord in
      let unquoted = Process.environment(KeyCompletion.wordVariable).map { String($0.unicodeScalars.dropFirst()) }
      let word = unquoted ?? rawWord
      let options = words.prefix { $0 != "--" }
      let isEncoded = options.contains("-e") || options.contains("--encoded")
      // Before a --, a key such as -r would be taken for the option.
      let isAllowed = { (text: String) in text.utf8.first != UInt8(ascii: "-") || options.count < index }
      let typed = Array(word.utf8)
      guard isAllowed(word), let prefix = isEncoded ? try? PercentCoding.decode(typed.span) : typed else { return [] }
      let keys = CompleteKeys.candidates(prefix, (try? NodeOptions.parse(Self.nodeWords(in: words))) ?? NodeOptions())
      let texts = keys.compactMap { KeyCompletion.literal(isEncoded ? PercentCoding.encode($0) : $0) }.filter(isAllowed)
      // A script that was saved from an earlier release evaluates what it is offered.
      return unquoted == nil ? texts.filter(KeyCompletion.isInert) : texts
    }
  }

  /// The options among the words that say whom to ask.
  private static func nodeWords(in words: [String]) -> [String] {
    var taken: [String] = []
    for (index, word) in words.enumerated() {
      let options = ["--node", "--config", "--token-file", "--ca", "--cert", "--key"]
      if options.contains(where: { word.hasPrefix("\($0)=") }) { taken.append(word) }
      if options.contains(word), index + 1 < words.count { taken += [word, words[index + 1]] }
    }
    return taken
  }
}
