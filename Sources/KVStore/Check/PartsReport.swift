import KVCore
import KVLinux

/// A node's report on whether the parts that are named by the part lists on its disk still exist.
///
/// `kvctl check` reads only one disk, and the weekly check has neither network access nor an access key. The check
/// therefore asks its node through two files in `staging/`: the empty file `check` is the request, and `check-report`
/// is the response.
package struct PartsReport: Equatable, Sendable {
  /// A value that lacks a part.
  package struct Gap: Equatable, Sendable {
    package let key: Key
    /// The offset in the value of the first part that is missing or damaged.
    package let offset: Int

    package init(key: Key, offset: Int) { (self.key, self.offset) = (key, offset) }
  }

  /// The maximum number of gaps that a report lists.
  package static let gapsMax = 20_000
  private static let version: UInt8 = 1
  private static let bytesMax = 64 + gapsMax * (Key.bytesMax + 16)
  private static let requestName = "check"
  private static let name = "check-report"

  /// When the node began its search. The report does not cover parts that were lost later.
  package let begunAt: Instant
  package var gaps: [Gap] = []
  /// The number of values that lack a part but are not listed in `gaps`.
  package var omittedGapCount = 0
  /// The number of values with a part whose existence could not be checked.
  package var unansweredCount = 0

  /// Creates an empty report.
  package init(begunAt: Instant) { self.begunAt = begunAt }

  var encoded: [UInt8] {
    var writer = ByteWriter()
    writer.write(Self.version)
    writer.write(begunAt.nanoseconds)
    writer.write(UInt64(omittedGapCount))
    writer.write(UInt64(unansweredCount))
    writer.write(gaps) { writer, gap in
      writer.write(gap.key.bytes)
      writer.write(UInt64(gap.offset))
    }
    return writer.bytes
  }

  init(parsing bytes: [UInt8]) throws(ByteReader.Malformed) {
    var reader = ByteReader(bytes)
    guard try reader.byte() == Self.version else { throw ByteReader.Malformed("another version") }
    begunAt = Instant(nanoseconds: try reader.signed64())
    omittedGapCount = Int(try reader.count())
    unansweredCount = Int(try reader.count())
    gaps = try reader.list(max: Self.gapsMax) { reader throws(ByteReader.Malformed) in
      guard let key = try? Key(try reader.bytes(max: Key.bytesMax)) else { throw ByteReader.Malformed("no key") }
      return Gap(key: key, offset: Int(try reader.count()))
    }
    try reader.end()
  }
}

/// The half of the exchange that `kvctl check` runs.
extension PartsReport {
  /// The reason why no report could be obtained.
  package struct Unavailable: Error, CustomStringConvertible {
    package let description: String
  }

  private static let pollInterval = Duration.milliseconds(100)

  /// Asks the node that serves a data directory to rescan `quarantine/` and to check the parts of its part lists now,
  /// and waits up to `patience` for the report.
  package static func request(inDataDirectory path: String, within patience: Duration) async throws(Unavailable)
    -> PartsReport
  {
    let start = Instant.now
    do throws(SystemError) {
      let root = try Directory(path: path)
      // A concurrent check creates its request again if this removes it.
      defer {
        for name in [requestName, name] { _ = try? root.requireSubdirectory(StoreName.staging).removeFile(name) }
      }
      // A node holds an exclusive lock on its data directory.
      while try root.withSharedLock(waiting: false, {}) == nil {
        let staging = try root.requireSubdirectory(StoreName.staging)
        if let report = try read(in: staging), (start...Instant.now).contains(report.begunAt) { return report }
        // Repeat the request if it is gone: a restart discards it, and so does a node that finishes an earlier report.
        if try staging.status(of: requestName) == nil {
          do throws(SystemError) { _ = try staging.createFile(requestName) } catch {
            guard try staging.status(of: requestName) != nil else { throw error }
          }
        }
        guard Instant.now.since(start) < patience,
          await IOExecutor.current.wait(until: .after(pollInterval)) == .timedOut
        else { throw .busy(call: "waiting for the node") }
      }
    } catch {
      throw Unavailable(description: "\(path)/\(StoreName.staging)/\(requestName): \(error)")
    }
    throw Unavailable(description: "no node serves \(path)")
  }

  private static func read(in staging: borrowing Directory) throws(SystemError) -> PartsReport? {
    try staging.contents(of: name, bytesMax: bytesMax).flatMap { try? PartsReport(parsing: $0) }
  }

  fileprivate static func isRequested(in staging: borrowing Directory) -> Bool {
    (try? staging.status(of: requestName)) != nil
  }

  fileprivate func writeResponse(in staging: borrowing Directory) throws(SystemError) {
    defer { _ = try? staging.removeFile(Self.requestName) }
    try staging.replaceFile(Self.name, by: "\(Self.name).new", encoded)
  }
}

/// The node's half of the exchange.
extension Store {
  /// Returns whether a `kvctl check` is waiting for a report.
  package func isPartsReportRequested() async -> Bool {
    await threads.perform { PartsReport.isRequested(in: dataDirectory.staging) }
  }

  /// Writes the report for all waiting checks, and removes their request.
  package func publish(_ report: PartsReport) async throws(SystemError) {
    try await threads.perform { () throws(SystemError) in try report.writeResponse(in: dataDirectory.staging) }
  }
}
