import KVCore

/// The size and usage of a disk, as reported in heartbeats.
package struct DiskSpace: Hashable, Sendable {
  /// The size of the file system; at least 1.
  package let mebibytes: Int
  /// The space that the disk's values occupy. `freeBytes` is the free space for further values.
  package let usedBytes: Int
  package let freeBytes: Int

  package init(mebibytes: Int, usedBytes: Int = 0, freeBytes: Int = 0) {
    self.mebibytes = min(max(mebibytes, 1), Int(UInt32.max))
    (self.usedBytes, self.freeBytes) = (max(usedBytes, 0), max(freeBytes, 0))
  }
}

/// A heartbeat: the state of a host and of all its working disks, in one message.
package struct HostHeartbeat: Hashable, Sendable {
  package let levels: HostLevels
  /// The state of the host's data directory.
  package let host: Hello
  package let disks: [Hello]
  /// The revision of the host's access keys and rules.
  package let settings: SettingsNote?

  package init(_ host: Hello, disks: [Hello] = [], settings: SettingsNote? = nil, levels: HostLevels = HostLevels()) {
    (self.host, self.disks, self.settings, self.levels) = (host, disks, settings, levels)
  }

  package var all: [Hello] { [host] + disks }

  package func hasChanged(after last: HostHeartbeat) -> Bool {
    levels != last.levels || disks.count != last.disks.count
      || zip(all, last.all).contains { $0.hasChanged(after: $1) }
  }

  func write(to writer: inout ByteWriter) {
    Self.write(host, to: &writer, words: levels.words)
    for numbers in [host.leavingDiskNumbers, host.overdueDiskNumbers] {
      writer.write(numbers.sorted()) { $0.write(UInt8($1)) }
    }
    writer.write(disks) { writer, disk in
      // Omit the fields that the host's own entry already carries for all disks.
      var disk = disk
      (disk.desired, disk.addresses) = (DesiredMembers(hosts: [], copies: 1, rule: .ranges), [])
      Self.write(disk, to: &writer)
    }
    writer.write(settings) { $1.write(to: &$0) }
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    var words: [String] = []
    var host = try Hello(reading: &reader, words: &words)
    host.space = try Self.space(reading: &reader)
    (host.leavingDiskNumbers, host.overdueDiskNumbers) = (
      try Self.numbers(reading: &reader), try Self.numbers(reading: &reader)
    )
    let disks = try reader.list(max: MemberName.diskNumbers.count) { reader throws(ByteReader.Malformed) in
      var disk = try Hello(reading: &reader)
      (disk.space, disk.desired) = (try Self.space(reading: &reader), host.desired)
      return disk
    }
    guard host.diskNumber == 0, disks.allSatisfy({ $0.diskNumber > 0 && $0.host == host.name }) else {
      throw ByteReader.Malformed("the disks of another host")
    }
    self.init(
      host, disks: disks, settings: try reader.optional(SettingsNote.init(reading:)),
      levels: HostLevels(words: words))
  }

  private static func write(_ hello: Hello, to writer: inout ByteWriter, words: [String] = []) {
    hello.write(to: &writer, words: words)
    writer.write(hello.space) { writer, space in
      writer.write(UInt32(space.mebibytes))
      writer.write(UInt64(space.usedBytes))
      writer.write(UInt64(space.freeBytes))
    }
  }

  private static func space(reading reader: inout ByteReader) throws(ByteReader.Malformed) -> DiskSpace? {
    try reader.optional { reader throws(ByteReader.Malformed) in
      DiskSpace(
        mebibytes: Int(try reader.integer32()), usedBytes: Int(try reader.count()), freeBytes: Int(try reader.count()))
    }
  }

  private static func numbers(reading reader: inout ByteReader) throws(ByteReader.Malformed) -> Set<Int> {
    Set(
      try reader.list(max: MemberName.diskNumbers.count + 1) { reader throws(ByteReader.Malformed) in
        Int(try reader.byte())
      })
  }
}
