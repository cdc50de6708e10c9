import Logging

/// The log of a node, which goes into the story.
struct StoryLog: LogHandler {
  let host: String
  let driver: Driver
  var metadata: Logger.Metadata = [:]

  var logLevel: Logger.Level {
    get { driver.tellsStory ? .debug : .critical }
    set { _ = newValue }
  }

  subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { metadata[key] }
    set { metadata[key] = newValue }
  }

  func log(event: LogEvent) {
    driver.tell("\(host) \(event.level): \(event.message)\(event.metadata.map { " \($0)" } ?? "")")
  }
}
