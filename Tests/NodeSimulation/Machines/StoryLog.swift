import KVLinux
import Logging

/// Tells what nodes log, with the simulation's time.
struct StoryLog: LogHandler {
  let isTold: Bool
  let seconds: @Sendable () -> Double

  var logLevel: Logger.Level {
    get { isTold ? .debug : .critical }
    set { _ = newValue }
  }
  var metadata: Logger.Metadata = [:]

  init(isTold: Bool, seconds: @escaping @Sendable () -> Double) { (self.isTold, self.seconds) = (isTold, seconds) }

  subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { metadata[key] }
    set { metadata[key] = newValue }
  }

  func log(event: LogEvent) {
    let fields = event.metadata.map { " \($0)" } ?? ""
    Process.writeOutput("\(seconds()): \(event.level) \(event.message)\(fields)\n")
  }
}
