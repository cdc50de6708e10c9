import ArgumentParser
import KVCore

/// Where the values of this host lie.
struct DataDirectoryOption: ParsableArguments {
  @Option(
    help: ArgumentHelp("The data directory (default: DataDirectory= of the configuration).", valueName: "directory"),
    completion: .directory)
  var dataDirectory: String?
}

/// The option of commands that read this host's disk.
struct RateOption: ParsableArguments {
  @Option(
    help: ArgumentHelp("Read at most this many bytes per second, such as 100M.", valueName: "size"),
    transform: { try ByteSize(parsingRate: $0) })
  var rate: ByteSize?

  func validate() throws {
    guard rate?.bytes != 0 else { throw ValidationError("--rate must be more than 0") }
  }
}

/// The option of commands that show a progress bar. The others take it too, for it holds there anyway.
struct ProgressOption: ParsableArguments {
  @Flag(name: .customLong("no-progress"), help: "Show no progress bar, even on a terminal.")
  var isOff = false
}

/// The option of commands that store values.
struct ContentTypeOption: ParsableArguments {
  @Option(
    name: .customLong("content-type"),
    help: ArgumentHelp("The Content-Type to store with the value.", valueName: "type"))
  var text: String?

  /// The type, or nil if none is named.
  func parse() throws(CommandError) -> String? {
    guard let text else { return nil }
    let isPrintable = text.utf8.allSatisfy { (0x20...0x7E).contains($0) }
    guard isPrintable, !text.isEmpty, text.utf8.count <= ValueFields.contentTypeBytesMax else {
      throw CommandError(
        .usage, "--content-type must be printable ASCII of 1 to \(ValueFields.contentTypeBytesMax) bytes")
    }
    return text
  }
}

/// The option of commands that print something a program may want to read.
struct JSONOption: ParsableArguments {
  @Flag(name: .customLong("json"), help: "Print JSON.")
  var isOn = false
}
