import SimulationSupport

/// The script of one slow upload or download, and of the faults that strike one after another while it runs.
struct SlowTransfer: Sendable, CustomStringConvertible {
  enum Direction: String, Sendable { case upload, download }

  /// How the client transfers the value, and how the value is stored.
  enum Dialect: String, Sendable {
    case nc, http, chunked, s3, multipart, resumable
    /// HTTP with a value above `SplitAbove=`.
    case split
    /// Chunked HTTP with a value that outgrows its first file.
    case splitStream = "split-stream"
    /// HTTP through a host that has the value in its cache.
    case cached

    static let ofUploads: [Dialect] = [.nc, .http, .chunked, .s3, .multipart, .resumable, .split, .splitStream]
    static let ofDownloads: [Dialect] = [.nc, .http, .s3, .split]
  }

  enum Fault: Sendable {
    /// The node is killed, and starts again at once.
    case restart
    case kill, stall, partition
    /// The disk with the value fails all reads and writes.
    case failingDisk
    /// All disks of the host that store values hang.
    case hangingDisk
    /// The disks hang until their host has taken them out of service, and must then be reopened.
    case timedOutDisk
    /// The administrator removes the disk with the value, which moves to another disk of its host. The node then
    /// restarts, because a download from the disk would delay the end of its removal.
    case removedDisk

    static let ofDisks: [Fault] = [.failingDisk, .hangingDisk, .timedOutDisk]
    static let drawn: [Fault] = [.restart, .kill, .stall, .partition] + ofDisks
  }

  /// A fault and the number of its host. Without a number, it strikes the host that is sending the download. The
  /// host that the client has asked must stay up, so a fault of its disk replaces any other fault there.
  typealias Strike = (fault: Fault, host: Int?)

  let direction: Direction
  let dialect: Dialect
  let askedHost: Int
  let strikes: [Strike]
  /// Whether the files are in the page cache, and so are read without their disk. Nil lets the judge choose.
  var isInPageCache: Bool?

  var description: String { "a slow \(direction.rawValue) (\(dialect.rawValue)) through node\(askedHost + 1)" }

  static func upload(_ dialect: Dialect = .http, through host: Int, _ strikes: [Strike]) -> SlowTransfer {
    SlowTransfer(direction: .upload, dialect: dialect, askedHost: host, strikes: strikes)
  }

  static func download(_ dialect: Dialect = .http, through host: Int, _ strikes: [Strike], isInPageCache: Bool? = nil)
    -> SlowTransfer
  {
    SlowTransfer(
      direction: .download, dialect: dialect, askedHost: host, strikes: strikes, isInPageCache: isInPageCache)
  }
}
