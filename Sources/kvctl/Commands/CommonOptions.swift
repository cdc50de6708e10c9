import ArgumentParser
import KVCore

/// The option that names this host's data directory.
struct DataDirectoryOption: ParsableArguments {
  @Option(
    help: ArgumentHelp("The data directory (default: DataDirectory= of the configuration).", valueName: "directory"),
    completion: .directory)
  var dataDirectory: String?
}

/// The option that limits the rate at which a command reads.
struct RateOption: ParsableArguments {
  @Option(
    help: ArgumentHelp("Read at most this many bytes per second, such as 100M.", valueName: "size"),
    transform: { try ByteSize(parsingRate: $0) })
  var rate: ByteSize?

  func validate() throws {
    guard rate?.bytes != 0 else { throw ValidationError("--rate must be more than 0") }
  }
}

/// The option that turns the progress bar off. Commands without a progress bar accept it too, and ignore it.
struct ProgressOption: ParsableArguments {
  @Flag(name: .customLong("no-progress"), help: "Show no progress bar, even on a terminal.")
  var isOff = false
}

/// The option that sets the Content-Type of stored values.
struct ContentTypeOption: ParsableArguments {
  @Option(
    name: .customLong("content-type"),
    help: ArgumentHelp("The Content-Type to store with the value.", valueName: "type"))
  var text: String?

  /// Returns the validated content type, or nil if none is given.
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

/// The option that selects JSON output.
struct JSONOption: ParsableArguments {
  @Flag(name: .customLong("json"), help: "Print JSON.")
  var isOn = false
}
