import KVCore

/// One request in a batch that is addressed to several disks of one host. Every such request is idempotent.
package struct BatchedDiskRequest: Hashable, Sendable {
  /// The operation that the disk is to perform.
  package enum Vote: Equatable, Sendable {
    case read(ReadRequest)
    case register(KeyRequest)
    case prepareLayout(Ballot)
    case acceptLayout(Ballot, Layout)

    /// The equivalent request as a message of its own.
    package var unbatched: PeerRequest {
      switch self {
      case .read(let request): .reads([request])
      case .register(let request): .register(request)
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
    case .read(let request): hasher.combine(request.key)
    case .register(let request): hasher.combine(request.key)
    case .prepareLayout, .acceptLayout: hasher.combine(diskNumber)
    }
  }

  /// Encodes a batch. A request that equals the previous one is written as a 0, so a layout is sent only once for all
  /// disks.
  static func write(_ requests: [BatchedDiskRequest], to writer: inout ByteWriter) {
    var last: Vote?
    writer.write(requests) { writer, request in
      writer.write(UInt8(request.diskNumber))
      if exchange(&last, with: request.vote) == request.vote { return writer.write(UInt8(0)) }
      switch request.vote {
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

  static func list(reading reader: inout ByteReader) throws(ByteReader.Malformed) -> [BatchedDiskRequest] {
    var last: Vote?
    return try reader.list(max: ReadRequest.countMax) { reader throws(ByteReader.Malformed) in
      let number = Int(try reader.byte())
      guard number <= MemberName.diskNumbers.upperBound else { throw ByteReader.Malformed("the disk \(number)") }
      let vote: Vote =
        switch (try reader.byte(), last) {
        case (0, let last?): last
        case (1, _): .read(try ReadRequest(reading: &reader))
        case (2, _): .register(try KeyRequest(reading: &reader))
        case (3, _): .prepareLayout(try reader.ballot())
        case (4, _): .acceptLayout(try reader.ballot(), try Layout(reading: &reader))
        case (let other, _): throw ByteReader.Malformed("the vote \(other)")
        }
      last = vote
      return BatchedDiskRequest(vote, ofDisk: number)
    }
  }
}

/// One disk's response to a `BatchedDiskRequest`.
package struct BatchedDiskResponse: Hashable, Sendable {
  package enum Vote: Hashable, Sendable {
    /// The disk is out of service, or cannot vote.
    case absent
    case key(ReadResponse)
    case layout(LayoutResponse, DiskID)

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
  static func write(_ answers: [BatchedDiskResponse], to writer: inout ByteWriter) {
    var last: LayoutResponse?
    writer.write(answers) { writer, answer in
      writer.write(answer.microseconds)
      let hasRoom = writer.bytes.count < PeerResponse.writtenBytesMax - 2 * Layout.writtenBytesMax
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

  static func list(reading reader: inout ByteReader) throws(ByteReader.Malformed) -> [BatchedDiskResponse] {
    var last: LayoutResponse?
    return try reader.list(max: ReadRequest.countMax) { reader throws(ByteReader.Malformed) in
      let microseconds = try reader.integer32()
      switch try reader.byte() {
      case 0: return BatchedDiskResponse(.absent, microseconds: microseconds)
      case 1: return BatchedDiskResponse(.key(try ReadResponse(reading: &reader)), microseconds: microseconds)
      case 2:
        last = try reader.optional(LayoutResponse.init(reading:)) ?? last
        guard let last else { throw ByteReader.Malformed("a repeated vote before the first") }
        return BatchedDiskResponse(.layout(last, try reader.disk()), microseconds: microseconds)
      case let other: throw ByteReader.Malformed("the vote \(other)")
      }
    }
  }
}
