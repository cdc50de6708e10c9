import KVCore

/// Counters that show how far a disk's voting had progressed when its host sent a heartbeat. They never decrease, so a
/// disk that was restored from a snapshot or backup is recognised by counters below those that other hosts remember.
package struct DiskProgress: Hashable, Sendable {
  /// Incremented when a node starts on the disk, and every few seconds while the disk votes, so that an earlier copy of
  /// the disk can be recognised.
  package let bootCount: UInt64
  /// An upper bound on the ballot counters that earlier processes have used on this disk.
  package let ballotCounterAtStart: UInt64
  /// The highest ballot counter that the current process has used and recorded on the disk.
  package let highestUsedCounter: UInt64
  /// The counter of the ballot at which the disk last accepted a layout.
  package let acceptedLayoutCounter: UInt64

  package init(
    bootCount: UInt64, ballotCounterAtStart: UInt64, highestUsedCounter: UInt64, acceptedLayoutCounter: UInt64 = 0
  ) {
    (self.bootCount, self.ballotCounterAtStart, self.highestUsedCounter, self.acceptedLayoutCounter) = (
      bootCount, ballotCounterAtStart, highestUsedCounter, acceptedLayoutCounter
    )
  }

  /// The counters of a disk that has never been used.
  package static let none = DiskProgress(bootCount: 0, ballotCounterAtStart: 0, highestUsedCounter: 0)

  /// The counters of a disk that could not record its start. They fail `isPlausible`, so other hosts neither remember
  /// them nor mistake them for a restore.
  package static let unrecorded = DiskProgress(bootCount: 1 << 33, ballotCounterAtStart: 0, highestUsedCounter: 0)

  /// Returns whether these counters can belong to a process that started after the one that reported `earlier`.
  package func canBeSuccessorOf(_ earlier: DiskProgress) -> Bool {
    bootCount > earlier.bootCount && ballotCounterAtStart >= earlier.highestUsedCounter
      && acceptedLayoutCounter >= earlier.acceptedLayoutCounter
  }

  /// Whether the counters are plausible. No real node reaches higher values, and counting on from them could overflow.
  package var isPlausible: Bool {
    bootCount <= 1 << 32 && max(ballotCounterAtStart, highestUsedCounter, acceptedLayoutCounter) <= 1 << 61
  }

  /// Returns the maximum of each counter.
  package func merged(with other: DiskProgress) -> DiskProgress {
    DiskProgress(
      bootCount: max(bootCount, other.bootCount),
      ballotCounterAtStart: max(ballotCounterAtStart, other.ballotCounterAtStart),
      highestUsedCounter: max(highestUsedCounter, other.highestUsedCounter),
      acceptedLayoutCounter: max(acceptedLayoutCounter, other.acceptedLayoutCounter))
  }
}

/// The latest `DiskProgress` that a host has received for a peer's disk, with the process that reported it. Used to
/// detect restored disks.
package struct RememberedDisk: Hashable, Sendable {
  package let disk: DiskID
  package private(set) var process: UInt64
  package private(set) var progress: DiskProgress

  package init(_ hello: Hello) { (disk, process, progress) = (hello.disk, hello.process, hello.progress) }

  /// Updates the remembered counters from a heartbeat. Returns false, and changes nothing, if a different process
  /// reports counters that do not follow them.
  package mutating func update(_ hello: Hello) -> Bool {
    guard hello.process == process || hello.progress.canBeSuccessorOf(progress) else { return false }
    progress = hello.process == process ? progress.merged(with: hello.progress) : hello.progress
    process = hello.process
    return true
  }
}

extension DiskProgress {
  package func write(to writer: inout ByteWriter) {
    writer.write(bootCount)
    writer.write(ballotCounterAtStart)
    writer.write(highestUsedCounter)
    writer.write(acceptedLayoutCounter)
  }

  package init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    let bootCount = try reader.count()
    let begunAbove = try reader.count()
    let used = try reader.count()
    self.init(
      bootCount: bootCount, ballotCounterAtStart: begunAbove, highestUsedCounter: used,
      acceptedLayoutCounter: try reader.count())
  }
}

extension RememberedDisk {
  package func write(to writer: inout ByteWriter) {
    writer.write(disk)
    writer.write(process)
    progress.write(to: &writer)
  }

  package init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    disk = try reader.disk()
    process = try reader.integer64()
    progress = try DiskProgress(reading: &reader)
  }
}
