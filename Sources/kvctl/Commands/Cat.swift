import ArgumentParser
import KVCore
import KVLinux

/// `kvctl cat`.
struct Cat: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Write values to standard output, one after the other.",
    discussion: """
      Each value's checksum is verified after its last byte. The first failure stops the command. With --retries, an \
      interrupted download resumes where it stopped, unless the value has changed.
      """)

  @Argument(help: "The keys.", completion: .keys)
  var keys: [String]

  @Flag(name: [.customShort("e"), .customLong("encoded")], help: "The keys are percent-encoded, as in a URL.")
  var isEncoded = false

  @OptionGroup var versionOption: VersionOption
  @OptionGroup var retryOptions: RetryOptions
  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup(visibility: .private) var progress: ProgressOption

  func validate() throws {
    guard keys.count == 1 || versionOption.id == nil else { throw ValidationError("--version needs exactly one key") }
  }

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      var parsed: [Key] = []
      for text in keys { parsed.append(try KeyText.key(text, isEncoded: isEncoded)) }
      let (version, nodes, retries) = (
        try versionOption.parse(), try nodeOptions.load(), retryOptions.singleValueRetries
      )
      try Runtime.run { [parsed] () async throws(CommandError) in
        for key in parsed { try await Get.get(key, version, nil, nodes, retries, showsProgress: false) }
      }
    }
  }
}
