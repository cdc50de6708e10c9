import KVCluster
import KVCore
import KVDialect
import KVLinux
import KVReplica
import Testing
import TestSupport

@testable import KVServer

/// Runs `UploadState` against a model of three owners, without any I/O.
struct UploadStateTests {
  private static let now = Instant(nanoseconds: 0)
  private static let members = (1...3).map { Member(UInt16($0)) }

  /// An upload, and the bytes that each owner really has.
  private struct Model {
    var upload = UploadState(View(epoch: 1, owners: members))
    var value: [UInt8] = []
    var files: [[UInt8]] = [[], [], []]
    /// The offset of the next byte in the body of each direct receiver.
    var bodyOffsets = [0, 0, 0]
    /// The reports that have not reached the coordinator yet.
    var reports: [[Int]] = [[], [], []]

    init(chain: [Int]) {
      _ = upload.adopt(upload.view, members.map { ("node\($0.number)", $0) }, at: now)
      for index in 0..<3 { upload.join(index, at: now) }
      upload.bytesMax = 100_000
      upload.start(chain: chain)
    }

    mutating func read(_ bytes: [UInt8]) {
      guard upload.hasSpace, upload.trailers == nil else { return }
      value += bytes
      upload.append(bytes, at: now)
      upload.releaseBytes()
    }

    mutating func step(_ index: Int) {
      guard [.following, .direct].contains(upload.receivers[index].phase) else { return }
      switch upload.nextStep(for: index, at: now) {
      case .command(.receive(let offset)):
        #expect(offset <= files[index].count, "the body leaves a gap")
        bodyOffsets[index] = offset
      case .bytes(let bytes):
        files[index] += bytes.dropFirst(files[index].count - bodyOffsets[index])
        bodyOffsets[index] += bytes.count
        upload.recordSent(bytes.count, to: index, at: now)
      case .finish: upload.receivers[index].phase = .stored
      case .stop: Issue.record("an owner is dropped although it has a source")
      case .command, .wait: break
      }
    }

    mutating func fetch(_ index: Int, bytesMax: Int) {
      let receiver = upload.receivers[index]
      guard receiver.phase == .following,
        let source = upload.receivers.firstIndex(where: { $0.name == receiver.sources.first })
      else { return }
      files[index] += files[source].dropFirst(files[index].count).prefix(bytesMax)
      reports[index].append(files[index].count)
    }

    mutating func deliverReports(_ index: Int) {
      for report in exchange(&reports[index], with: []) { upload.recordReport(of: index, report, at: now) }
    }

    /// Restarts an owner, provided that the other two are up to date.
    mutating func restart(_ index: Int) {
      guard upload.upToDate.count(where: { $0 != index }) == 2 else { return }
      (files[index], reports[index]) = ([], [])
      upload.drop(index)
      upload.join(index, at: now)
    }
  }

  @Test(arguments: 0..<40)
  func everyOwnerGetsEveryByteThroughRestarts(round: Int) {
    var generator = SeededGenerator(round: round, 107)
    var model = Model(chain: [[], [1, 2], [2, 0, 1]][round % 3])
    for _ in 0..<600 {
      let index = Int.random(in: 0..<3, using: &generator)
      switch generator.next() % 40 {
      case 0: model.restart(index)
      case ..<8:
        model.read(
          [UInt8](repeating: .random(in: 0...255, using: &generator), count: 1 + generator.size(through: 50_000)))
      case ..<24: model.step(index)
      case ..<34: model.fetch(index, bytesMax: generator.size(through: 1 << 20))
      default: model.deliverReports(index)
      }
      #expect(model.upload.window.end - model.upload.window.start <= 150_001)
      #expect(model.upload.failure(about: "PUT k", grace: .zero, at: Self.now) == nil)
    }
    model.upload.trailers = [:]
    for index in (0..<600).map({ $0 % 3 }) {
      model.fetch(index, bytesMax: .max)
      model.deliverReports(index)
      model.step(index)
    }
    #expect(model.upload.receivers.allSatisfy { $0.phase == .stored })
    #expect(model.files.allSatisfy { $0 == model.value })
  }

  @Test func uploadPausesWithoutQuorumAndFailsAfterGracePeriod() {
    var model = Model(chain: [])
    for index in [1, 2] { model.upload.drop(index) }
    model.upload.review(health: [.healthy, .silent, .silent], Limits(), at: Self.now) { _ in false }
    #expect(!model.upload.hasSpace)
    #expect(model.upload.failure(about: "PUT k", grace: .seconds(5), at: Self.now.advanced(by: .seconds(5))) == nil)
    let failure = model.upload.failure(about: "PUT k", grace: .seconds(5), at: Self.now.advanced(by: .seconds(6)))
    #expect(failure?.message == "PUT k: too few of its owners take the value (not node2, node3); nothing was done")
    #expect(failure?.outcome == WriteOutcome.none)
  }

  @Test func ownerThatKeepsFailingAfterTheLastByteIsGivenUp() {
    var model = Model(chain: [])
    var mayJoin: [Bool] = []
    for attempt in 0..<5 {
      if attempt == 3 { model.upload.trailers = [:] }
      model.restart(0)
      mayJoin.append(model.upload.mayJoin(0))
    }
    #expect(mayJoin == [true, true, true, true, false])
  }

  @Test func twoFullOwnersEndUploadAtOnce() {
    var model = Model(chain: [])
    model.upload.drop(0, because: Failure(.diskFull, "full"))
    #expect(model.upload.failure(about: "PUT k", grace: .seconds(5), at: Self.now) == nil)
    model.upload.drop(2, because: Failure(.diskFull, "full"))
    #expect(model.upload.failure(about: "PUT k", grace: .seconds(5), at: Self.now)?.kind == .diskFull)
  }

  @Test func stalledOwnerDoesNotCountTowardsTheQuorum() {
    var model = Model(chain: [])
    model.upload.drop(2)
    model.read([UInt8](repeating: 1, count: 100_000))
    for index in [0, 0] { model.step(index) }
    for (seconds, lacksQuorum) in [(1, false), (3, true)] {
      let now = Self.now.advanced(by: .seconds(seconds))
      model.upload.review(health: [.healthy, .healthy, .slow], Limits(), at: now) { _ in false }
      #expect(model.upload.lacksQuorum == lacksQuorum)
    }
  }

  @Test func stalledOwnerIsDroppedOnlyIfOthersSuffice() {
    var model = Model(chain: [])
    model.read([UInt8](repeating: 1, count: 100_000))
    for index in [0, 0] { model.step(index) }
    #expect(model.upload.laggard == nil)
    for index in [1, 1] { model.step(index) }
    #expect(model.upload.laggard == 2)
    model.upload.charge(2, .seconds(1), elapsed: .seconds(60), tolerated: nil)
    #expect(!model.upload.hasSpace)
    model.upload.charge(2, .seconds(1), elapsed: .seconds(61), tolerated: nil)
    #expect(model.upload.receivers[2].phase == .out && model.upload.hasSpace)
  }
}
