import KVLinux
import Logging

/// A queued log message, with its metadata and source location.
struct LogEntry: Sendable {
  let level: Logger.Level
  let message: Logger.Message
  let metadata: Logger.Metadata
  /// The module that logged the message.
  let source: String
  let file: String
  let function: String
  let line: UInt
  /// The formatted time at which the message was logged.
  let time: String

  /// Returns the entry that reports how many entries were dropped.
  static func dropped(_ count: Int) -> LogEntry {
    LogEntry(
      level: .warning, message: "log lines were dropped, because nobody read them in time",
      metadata: ["lines": "\(count)"], source: "kvnode", file: #fileID, function: #function, line: #line,
      time: Timestamp.now)
  }
}

/// A `LogHandler` that pushes messages onto a `LogQueue`, so that logging never blocks.
struct QueueLogHandler: LogHandler {
  let queue: LogQueue<LogEntry>
  var metadata: Logger.Metadata = [:]
  var metadataProvider: Logger.MetadataProvider?
  var logLevel = Logger.Level.info

  init(_ queue: LogQueue<LogEntry>) { self.queue = queue }

  subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { metadata[key] }
    set { metadata[key] = newValue }
  }

  func log(event: LogEvent) {
    queue.push(
      LogEntry(
        level: event.level, message: event.message, metadata: metadata.merging(event.metadata ?? [:]) { $1 },
        source: event.source, file: event.file, function: event.function, line: event.line, time: Timestamp.now),
      isKept: event.level == .notice)
  }
}

/// Writes log entries to the journal, with a field for each metadata item (`key` becomes `KVNODE_KEY=`), or to standard
/// error, one line each.
enum LogSink {
  /// Writes an entry. May block.
  static func write(_ entry: LogEntry, toJournal: Bool) {
    if toJournal, Journal.send(fields(entry)) { return }
    let fields = LogLine.fields(entry.metadata)
    Process.writeError(
      "\(entry.time) \(entry.level) kvnode:\(fields) [\(entry.source)] \(entry.message)\n")
  }

  private static func fields(_ entry: LogEntry) -> [String] {
    [
      "MESSAGE=\(LogLine.text(entry.message, entry.metadata))", "PRIORITY=\(priority(entry.level))",
      "SYSLOG_IDENTIFIER=kvnode", "CODE_FILE=\(entry.file)", "CODE_LINE=\(entry.line)",
      "CODE_FUNC=\(entry.function)",
    ] + entry.metadata.map { "KVNODE_\($0.key.uppercased())=\($0.value)" }
  }

  /// Returns the syslog(3) priority of a level.
  private static func priority(_ level: Logger.Level) -> Int {
    switch level {
    case .trace, .debug: 7
    case .info: 6
    case .notice: 5
    case .warning: 4
    case .error: 3
    case .critical: 2
    }
  }
}

/// Formats a log message as one human-readable line.
enum LogLine {
  /// Returns the metadata as `name=value` pairs sorted by name, each preceded by a space.
  static func fields(_ metadata: Logger.Metadata) -> String {
    metadata.sorted { $0.key < $1.key }.map { " \($0.key)=\(text(of: $0.value, named: $0.key))" }.joined()
  }

  /// Formats a metadata value. Clients choose keys, file names and session names, so such a value is quoted if it could
  /// be misread as several fields.
  private static func text(of value: Logger.Metadata.Value, named name: String) -> String {
    let text = "\(value)"
    let isAmbiguous = text.unicodeScalars.contains { $0.properties.isWhitespace || $0 == "=" || $0 == "\"" }
    guard ["key", "file", "session"].contains(name), isAmbiguous else { return text }
    // Backslashes and control characters have already been escaped as `\xNN`.
    return "\"\(text.unicodeScalars.map { $0 == "\"" ? "\\x22" : String($0) }.joined())\""
  }

  /// Returns the message followed by its metadata, sorted by name.
  static func text(_ message: Logger.Message, _ metadata: Logger.Metadata) -> String {
    "\(message)\(fields(metadata))"
  }
}
