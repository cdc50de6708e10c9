import KVCore
import KVLinux

/// A problem that a scrub reports while it runs.
package enum ScrubEvent: Equatable, Sendable {
  /// A value differs from what was stored.
  case damaged(ScrubFinding)
  /// A value was quarantined earlier, and its key has been neither rewritten nor deleted since. `path` is the value's
  /// original location and `quarantinePath` its present one, both relative to the data directory.
  case lost(Key, path: String, quarantinePath: String)
  /// A file or directory could not be checked, and the scrub continued. The path is relative to the data directory.
  case unchecked(path: String, SystemError)

  /// Returns the event with `directory`, the store's location, prepended to the path of its file.
  package func prependingDirectory(_ directory: String) -> ScrubEvent {
    switch self {
    case .damaged(var finding):
      finding.path = "\(directory)/\(finding.path)"
      return .damaged(finding)
    case .lost(let key, let path, let quarantinePath):
      return .lost(key, path: "\(directory)/\(path)", quarantinePath: quarantinePath)
    case .unchecked(let path, let error): return .unchecked(path: "\(directory)/\(path)", error)
    }
  }
}

/// A damaged value that a scrub has found, and what was done about it.
package struct ScrubFinding: Equatable, Sendable {
  /// The way in which a value is damaged.
  package enum Fault: Equatable, Sendable, CustomStringConvertible {
    /// The checksum of the bytes differs from the recorded one.
    case checksum(recorded: ValueChecksum, found: ValueChecksum)
    /// The length of the file differs from the recorded one.
    case length(recordedBytes: Int, foundBytes: Int)
    /// The file is compressed, and a frame or the seek table is damaged.
    case packing
    /// The disk returns an error when the file is read.
    case unreadable(SystemError)
    /// The file is a part list, and the part at this offset of the value is missing or damaged.
    case part(offset: Int)

    package var description: String {
      switch self {
      case .checksum(let recorded, let found): "its checksum is \(found), recorded was \(recorded)"
      case .length(let recordedBytes, let foundBytes):
        "it has \(Counted(foundBytes, "byte")), recorded were \(recordedBytes)"
      case .packing: "it cannot be decompressed"
      case .unreadable(let error): "it cannot be read: \(error)"
      case .part(let offset): "its part at byte \(offset) is missing or damaged"
      }
    }
  }

  package let key: Key
  /// The path of the value's file, relative to the data directory, such as `values/12/hashme`.
  package fileprivate(set) var path: String
  package let fault: Fault
  /// The path to which the file was moved, relative to the data directory; nil if it is still in place.
  package var quarantinePath: String?
  /// The error that prevented the move to quarantine, or that prevented making the move durable.
  package var moveError: SystemError?

  package init(key: Key, path: String, fault: Fault, quarantinePath: String? = nil, moveError: SystemError? = nil) {
    self.key = key
    self.path = path
    self.fault = fault
    self.quarantinePath = quarantinePath
    self.moveError = moveError
  }
}

/// The totals of a scrub.
package struct ScrubSummary: Equatable, Sendable {
  /// The number of values that were checked.
  package var values = 0
  /// The total size of the checked values.
  package var bytes = 0
  /// The number of damaged values.
  package var damaged = 0
  /// The number of damaged values that were moved to `quarantine/`.
  package var quarantined = 0
  /// The number of values that were quarantined earlier and have been neither rewritten nor deleted since.
  package var lost = 0
  /// The number of intact values that are part lists. Their parts may be stored on other hosts.
  package var partLists = 0
  /// The number of values that could not be verified, because they have no recorded checksum or their parts could not
  /// be queried.
  package var unverified = 0
  /// The number of files in `values/` whose paths do not belong to any key. kvnode does not serve them.
  package var strays = 0
  /// The number of files and directories that could not be checked.
  package var unchecked = 0

  package init() {}

  package init(sumOf summaries: [ScrubSummary]) {
    for field in [
      \Self.values, \.bytes, \.damaged, \.quarantined, \.lost, \.partLists, \.unverified, \.strays, \.unchecked,
    ] {
      self[keyPath: field] = summaries.reduce(0) { $0 + $1[keyPath: field] }
    }
  }

  package mutating func count(_ event: ScrubEvent) {
    switch event {
    case .damaged(let finding):
      damaged += 1
      if finding.quarantinePath != nil { quarantined += 1 }
    case .lost: lost += 1
    case .unchecked: unchecked += 1
    }
  }
}

/// Limits the read rate of a scrub, and makes it yield its thread regularly.
package struct ScrubPace {
  /// Shorter waits are accumulated until they reach this length.
  private static let waitMin = Duration.milliseconds(50)

  private let bytesPerSecondMax: Int?
  private let start = Instant.now
  private var bytesRead = 0
  private var timeSlice = TimeSlice()

  package init(bytesPerSecondMax: Int?) {
    self.bytesPerSecondMax = bytesPerSecondMax
  }

  /// Counts bytes that were read, and waits until the rate limit allows more. Returns false once the task is cancelled.
  package mutating func throttle(_ byteCount: Int) async -> Bool {
    bytesRead += byteCount
    guard let bytesPerSecondMax else {
      await timeSlice.moved(byteCount)
      return !Task.isCancelled
    }
    let due = Duration.seconds(Double(bytesRead) / Double(bytesPerSecondMax)) - Instant.now.since(start)
    guard due >= Self.waitMin else { return !Task.isCancelled }
    return await IOExecutor.current.wait(until: .after(due)) == .timedOut
  }
}
