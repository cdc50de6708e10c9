import KVCore
import KVHTTP

/// The identity that a host stores on a disk when it adopts the disk.
package struct DiskLabel: Equatable, Sendable {
  /// The disk's `MemberName`.
  package let name: String
  /// Distinguishes the disk from others that have had the same name.
  package let id: String

  package init(name: String, id: String) { (self.name, self.id) = (name, id) }
}

/// The contents found on a file system that `Disks=` names.
package enum DiskContent: Equatable, Sendable {
  case empty
  /// The disk has a label but has never belonged to a cluster, so it counts as empty.
  case labelled(DiskLabel)
  case store(DiskLabel)
  case otherFiles

  /// Whether the file system can become a new disk.
  package var isEmpty: Bool {
    switch self {
    case .empty, .labelled: true
    case .store, .otherFiles: false
    }
  }

  package var label: DiskLabel? {
    switch self {
    case .labelled(let label), .store(let label): label
    case .empty, .otherFiles: nil
    }
  }
}

/// A host's record of its disks and their roles, by disk number. A disk stays in the table while it is missing.
package struct DiskTable: Equatable, Sendable {
  /// Whether a disk is in use, is being drained, or has been removed.
  package enum Role: UInt8, Sendable {
    case storing, leaving, removed
  }

  package struct Entry: Equatable, Sendable {
    package var role = Role.storing
    /// Whether the disk is leaving, or has left, because it failed and not because an administrator removed it.
    package var isGivenUp = false
    /// The id in the disk's label. Empty for the data directory, and for a disk that is known only from the layout.
    package var id = ""
    /// The disk's path, device and serial number when it was last seen.
    package var path = ""
    package var device = ""
    package var serialNumber = ""

    package init(_ role: Role = .storing, id: String = "") { (self.role, self.id) = (role, id) }
  }

  /// The action that the administrator has requested for a file system.
  package enum Intent: Equatable, Sendable {
    case none
    /// Reopen the file system if it is one of the host's disks, but do not add it.
    case retry
    case takeIfEmpty
    /// Add the file system, even if it is a disk that was removed earlier.
    case add
    case replace(Int)
  }

  /// How the host is to treat a file system.
  package enum Claim: Equatable, Sendable {
    /// The file system already has the label of the disk with this number.
    case known(Int)
    /// The file system is to be labelled as the disk with this number.
    case new(Int)
    case removed(Int)
    case unused(reason: String)
  }

  package var entries: [Int: Entry] = [:]

  package init() {}

  /// Decides how this host treats a file system. `isMember` is true if the layout names the file system's store.
  /// `hasOnlyCopies` is true if the store has served this cluster while values had a single copy.
  package func claim(
    _ content: DiskContent, _ intent: Intent, host: String, isMember: Bool = false, hasOnlyCopies: Bool = false
  ) -> Claim {
    if let label = content.label, let (number, entry) = entries.first(where: { $1.id == label.id }) {
      return entry.role == .removed && intent != .add ? .removed(number) : .known(number)
    }
    switch (content, intent) {
    case (.otherFiles, _): return .unused(reason: "is not empty")
    case (.store(let label), _):
      let number = MemberName.disk(of: label.name)
      guard MemberName.host(of: label.name) == host else {
        return .unused(reason: "is \(label.name), a disk of another host")
      }
      if isMember, intent == .add { return .known(number) }
      // Trust the label if the table has no id for the disk, because the table is lost with the system disk.
      if entries[number]?.id.isEmpty ?? true { return .known(number) }
      if hasOnlyCopies, intent == .add { return newDisk }
      let hint =
        isMember
        ? "; kvctl disk add takes it back" : hasOnlyCopies ? "; kvctl disk add offers its values to kvctl adopt" : ""
      return .unused(reason: "was \(label.name), and has been replaced\(hint)")
    case (_, .none), (_, .retry): return .unused(reason: "is empty, and has not been added")
    case (_, .replace(let number)): return .new(number)
    case (_, .add), (_, .takeIfEmpty): return newDisk
    }
  }

  private var newDisk: Claim {
    let numbers = MemberName.diskNumbers
    let free = numbers.first { entries[$0] == nil } ?? numbers.first { entries[$0]?.role == .removed }
    return free.map(Claim.new) ?? .unused(reason: "is one too many: a host has at most \(numbers.count) disks")
  }

  /// Updates the disks' roles to match the layout. `working` are the disks in service, `busy` those that have work to
  /// finish before they can be removed, and `overdue` those that have failed for `DiskGrace=`.
  package mutating func updateRoles(
    _ layout: Layout, host: String, working: [Int: DiskID], busy: Set<Int>, overdue: Set<Int>
  ) {
    let own = layout.members.filter { $0.diskNumber > 0 && $0.host == host }
    for member in own where entries[member.diskNumber] == nil { entries[member.diskNumber] = Entry() }
    let numbers = { (list: MemberList) in
      list.members.filter { $0.storesValues && !layout.lost.contains($0.member) && $0.host == host }.map(\.diskNumber)
    }
    let (staying, listed) = (numbers(layout.next ?? layout.current), layout.lists.flatMap(numbers))
    for (number, var entry) in entries {
      let isLost = own.contains {
        $0.diskNumber == number && layout.lost.contains($0.member) && $0.disk == working[number] ?? $0.disk
      }
      // A disk that was given up stays out, so that values are not moved back each time a flapping disk recovers.
      if entry.role == .storing, isLost || overdue.contains(number), !staying.contains(number) {
        (entry.role, entry.isGivenUp) = (.leaving, true)
      }
      if entry.role != .storing {
        entry.role = listed.contains(number) || busy.contains(number) && !isLost ? .leaving : .removed
      }
      entries[number] = entry
    }
  }

  /// Returns the numbers of the disks that were last seen at `path`, except those that an administrator has removed.
  package func numbers(at path: String) -> [Int] {
    entries.filter { $1.path == path && ($1.role != .removed || $1.isGivenUp) && !path.isEmpty }.keys.sorted()
  }

  /// Returns the number of the disk that `text` identifies by its name, number or path.
  package func number(of text: String, host: String) -> Int? {
    let ordered = entries.sorted { ($0.value.role.rawValue, $0.key) < ($1.value.role.rawValue, $1.key) }
    return ordered.first {
      [MemberName.of(host, disk: $0.key), "\($0.key)", $0.value.path].contains(text) && !text.isEmpty
    }?.key
  }
}

extension DiskTable {
  private static let textBytesMax = 4096

  package func write(to writer: inout ByteWriter) {
    writer.write(entries.sorted { $0.key < $1.key }) { writer, pair in
      writer.write(UInt8(pair.key))
      writer.write(pair.value.role.rawValue)
      writer.write(pair.value.isGivenUp)
      for text in [pair.value.id, pair.value.path, pair.value.device, pair.value.serialNumber] {
        writer.write(text.prefix(bytesMax: Self.textBytesMax))
      }
    }
  }

  package init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    let pairs = try reader.list(max: MemberName.diskNumbers.count + 1) { reader throws(ByteReader.Malformed) in
      let number = Int(try reader.byte())
      guard number <= MemberName.diskNumbers.upperBound, let role = Role(rawValue: try reader.byte()) else {
        throw ByteReader.Malformed("a disk that cannot be")
      }
      var entry = Entry(role)
      entry.isGivenUp = try reader.bool()
      for field in [\Entry.id, \.path, \.device, \.serialNumber] {
        entry[keyPath: field] = try reader.text(max: Self.textBytesMax)
      }
      return (number, entry)
    }
    entries = Dictionary(pairs) { $1 }
  }
}
