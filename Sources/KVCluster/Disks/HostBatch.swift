import KVCore

/// One request in a batch that is addressed to several disks of one host. Every such request is idempotent.
package struct DiskQuestion: Hashable, Sendable {
  /// The operation that the disk is to perform.
  package enum Vote: Equatable, Sendable {
    case read(ReadQuestion)
    case register(RegisterQuestion)
    case prepareLayout(Ballot)
    case acceptLayout(Ballot, Layout)

    /// The equivalent request as a message of its own.
    package var alone: NodeQuestion {
      switch self {
      case .read(let question): .reads([question])
      case .register(let question): .register(question)
      case .prepareLayout(let ballot): .prepareLayout(ballot)
      case .acceptLayout(let ballot, let layout): .acceptLayout(ballot, layout)
      }
    }
  }

  package let diskNumber: Int
  package let vote: Vote

  package init(_ vote: Vote, ofDisk diskNumber: Int) { (self.vote, self.diskNumber) = (vote, diskNumber) }

  package func hash(into hasher: inout Hasher) {
    switch vote {
    case .read(let question): hasher.combine(question.key)
    case .register(let question): hasher.combine(question.key)
    case .prepareLayout, .acceptLayout: hasher.combine(diskNumber)
    }
  }

  /// Encodes a batch. A request that equals the previous one is written as a 0, so a layout is sent only once for all
  /// disks.
  static func write(_ questions: [DiskQuestion], to writer: inout ByteWriter) {
    var last: Vote?
    writer.write(questions) { writer, question in
      writer.write(UInt8(question.diskNumber))
      if exchange(&last, with: question.vote) == question.vote { return writer.write(UInt8(0)) }
      switch question.vote {
      case .read(let read):
        writer.write(UInt8(1))
        read.write(to: &writer)
      case .register(let register):
        writer.write(UInt8(2))
        register.write(to: &writer)
      case .prepareLayout(let ballot):
        writer.write(UInt8(3))
        writer.write(ballot)
      case .acceptLayout(let ballot, let layout):
        writer.write(UInt8(4))
        writer.write(ballot)
        layout.write(to: &writer)
      }
    }
  }

  static func list(reading reader: inout ByteReader) throws(ByteReader.Malformed) -> [DiskQuestion] {
    var last: Vote?
    return try reader.list(max: ReadQuestion.countMax) { reader throws(ByteReader.Malformed) in
      let number = Int(try reader.byte())
      guard number <= MemberName.diskNumbers.upperBound else { throw ByteReader.Malformed("the disk \(number)") }
      let vote: Vote =
        switch (try reader.byte(), last) {
        case (0, let last?): last
        case (1, _): .read(try ReadQuestion(reading: &reader))
        case (2, _): .register(try RegisterQuestion(reading: &reader))
        case (3, _): .prepareLayout(try reader.ballot())
        case (4, _): .acceptLayout(try reader.ballot(), try Layout(reading: &reader))
        case (let other, _): throw ByteReader.Malformed("the vote \(other)")
        }
      last = vote
      return DiskQuestion(vote, ofDisk: number)
    }
  }
}

/// One disk's response to a `DiskQuestion`.
package struct DiskAnswer: Hashable, Sendable {
  package enum Vote: Hashable, Sendable {
    /// The disk is out of service, or cannot vote.
    case absent
    case key(ReadAnswer)
    case layout(LayoutAnswer, DiskID)

    /// The disk took too long to hold up the rest of the batch. The request must be sent again on its own.
    package static let late = Vote.key(.busy)
  }

  package let vote: Vote
  /// The time that this disk took. Without it, all disks in a batch would appear as slow as the slowest.
  package let microseconds: UInt32

  package init(_ vote: Vote, after duration: Duration = .zero) {
    self.init(vote, microseconds: UInt32(clamping: Int(duration.inSeconds * 1e6)))
  }

  private init(_ vote: Vote, microseconds: UInt32) { (self.vote, self.microseconds) = (vote, microseconds) }

  /// Encodes a batch. Disks usually report the same layout, so a layout response that equals the previous one is
  /// omitted.
  static func write(_ answers: [DiskAnswer], to writer: inout ByteWriter) {
    var last: LayoutAnswer?
    writer.write(answers) { writer, answer in
      writer.write(answer.microseconds)
      let hasRoom = writer.bytes.count < NodeAnswer.writtenBytesMax - 2 * Layout.writtenBytesMax
      switch hasRoom ? answer.vote : .late {
      case .absent: writer.write(UInt8(0))
      case .key(let vote):
        writer.write(UInt8(1))
        vote.write(to: &writer)
      case .layout(let vote, let disk):
        writer.write(UInt8(2))
        writer.write(exchange(&last, with: vote) == vote ? nil : vote) { $1.write(to: &$0) }
        writer.write(disk)
      }
    }
  }

  static func list(reading reader: inout ByteReader) throws(ByteReader.Malformed) -> [DiskAnswer] {
    var last: LayoutAnswer?
    return try reader.list(max: ReadQuestion.countMax) { reader throws(ByteReader.Malformed) in
      let microseconds = try reader.integer32()
      switch try reader.byte() {
      case 0: return DiskAnswer(.absent, microseconds: microseconds)
      case 1: return DiskAnswer(.key(try ReadAnswer(reading: &reader)), microseconds: microseconds)
      case 2:
        last = try reader.optional(LayoutAnswer.init(reading:)) ?? last
        guard let last else { throw ByteReader.Malformed("a repeated vote before the first") }
        return DiskAnswer(.layout(last, try reader.disk()), microseconds: microseconds)
      case let other: throw ByteReader.Malformed("the vote \(other)")
      }
    }
  }
}
