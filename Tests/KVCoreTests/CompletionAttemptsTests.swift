import KVHTTP
import Testing

@testable import KVCore

struct CompletionAttemptsTests {
  private static let checksum = ValueChecksum(high: 1, low: 2)
  private static let version = BlobID(member: Member(3), counter: 4)
  private static let fence = Preconditions(holding: checksum, version: version)
  private static let date = HTTPDate(secondsSince1970: 0)

  private func record() throws -> UploadRecord {
    UploadRecord(.random(), of: try Key([97]), partBytes: 1, byteCount: nil)
  }

  @Test func aFenceTellsTheSameBytesStoredAgain() {
    func outcome(_ version: BlobID?) -> Preconditions.Outcome {
      Self.fence.evaluate(ValueState(checksum: Self.checksum, modifiedAt: Self.date, version: version), for: .put)
    }
    #expect(outcome(Self.version) == .proceed)
    #expect(outcome(BlobID(member: Member(3), counter: 5)) == .failed)
    // An owner of an earlier release does not name the version.
    #expect(outcome(nil) == .proceed)
    #expect(Self.fence.evaluate(nil, for: .put) == .failed)
    #expect(Preconditions.alwaysFailing.evaluate(nil, for: .put) == .failed)
  }

  @Test func attemptsSurviveTheRecordAndCloseTheUpload() throws {
    var record = try record()
    record.attempts = CompletionAttempts().adding(7, fence: Self.fence).adding(8, fence: Self.fence)
    var read = try UploadRecord(parsing: record.encoded)
    #expect(read.phase == .composing)
    #expect(read.attempts.contains(7) && read.attempts.contains(8) && read.attempts.fence == Self.fence)
    read.attempts = read.attempts.removing(7).removing(8)
    // An earlier release would take any line for a fence, in place of the client's conditions.
    #expect(read.attemptLines.isEmpty && read.phase == .composing)
  }

  @Test func anAttemptOfAnEarlierReleaseStaysOpen() throws {
    var record = try record()
    record.attemptLines = Preconditions(holding: nil).lines
    #expect(record.attempts.isEmpty)
    record.phase = .composing
    #expect(record.attempts.fence == Preconditions(holding: nil))
    #expect(!record.attempts.adding(7, fence: record.attempts.fence).removing(7).isEmpty)
  }

  @Test func anAbortKeepsTheOpenAttemptsAndOutlastsThem() throws {
    var record = try record()
    record.attempts = CompletionAttempts().adding(7, fence: Self.fence).aborting
    let read = try UploadRecord(parsing: record.encoded).attempts
    #expect(read.isAborting && read.hasOpenAttempt && read.fence == .alwaysFailing && read.fencedVersion == nil)
    #expect(read.aborting == read)
    let withdrawn = read.removing(7)
    #expect(withdrawn.isAborting && !withdrawn.hasOpenAttempt && withdrawn.fence == .alwaysFailing)
  }

  @Test func linesThatCannotBeReadAdmitNoAttempt() throws {
    var record = try record()
    (record.phase, record.attemptLines) = (.composing, Array("If-Match: no tag\r\n".utf8))
    #expect(!record.attempts.isEmpty && record.attempts.fence == .alwaysFailing)
  }

  @Test func attemptsThatAreForgottenForWantOfRoomStayOpen() {
    let names = 1...UInt64(100)
    let all = names.reduce(CompletionAttempts()) { $0.adding($1, fence: Self.fence) }
    #expect(all.lines.count < 200)
    #expect(!names.reduce(all) { $0.removing($1) }.isEmpty)
  }
}
