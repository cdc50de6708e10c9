import KVCore

/// What a disk says of itself, from the moment that a host takes it.
package struct DiskLabel: Equatable, Sendable {
  /// A `MemberName`.
  package let name: String
  /// Tells it from other disks that have had that name.
  package let id: String

  package init(name: String, id: String) { (self.name, self.id) = (name, id) }
}

/// What is found on a file system that `Disks=` names.
package enum DiskContent: Equatable, Sendable {
  case empty
  /// It was taken, and has never belonged to a cluster: it is as good as empty.
  case labelled(DiskLabel)
  case store(DiskLabel)
  case otherFiles

  /// Whether it can become a new disk.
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

/// The disks that a host has taken, by number, and what is to become of them. It knows them also while they are missing.
package struct DiskTable: Equatable, Sendable {
  package enum Role: UInt8, Sendable {
    case storing, leaving, removed
  }

  package struct Entry: Equatable, Sendable {
    package var role = Role.storing
    /// Whether it leaves, or has left, without the administrator's word.
    package var isGivenUp = false
    /// That of its label. Empty for the data directory, and for a disk that is known only from the layout.
    package var id = ""
    /// Where and what it was when it was last seen.
    package var path = ""
    package var device = ""
    package var serialNumber = ""

    package init(_ role: Role = .storing, id: String = "") { (self.role, self.id) = (role, id) }
  }

  /// What the administrator wants of a file system.
  package enum Intent: Equatable, Sendable {
    case none
    /// Only to be opened again, if it is one of the host's disks.
    case retry
    case takeIfEmpty
    /// Also if it was removed.
    case add
    case replace(Int)
  }

  package enum Claim: Equatable, Sendable {
    /// It has that disk's label.
    case known(Int)
    /// It is to get that disk's label.
    case new(Int)
    case removed(Int)
    case unused(reason: String)
  }

  package var entries: [Int: Entry] = [:]

  package init() {}

  /// What a file system is to this host. `isMember` says that the layout names its store. `hasOnlyCopies` says that it
  /// has served this cluster with one copy.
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
      // The table is lost with the system's disk.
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

  /// Follows what the cluster has decided. `working` are the disks in service, and `busy` those that still have something to do
  /// before they can go.
  package mutating func follow(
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
      // A disk that fails again and again must not have its values moved back each time.
      if entry.role == .storing, isLost || overdue.contains(number), !staying.contains(number) {
        (entry.role, entry.isGivenUp) = (.leaving, true)
      }
      if entry.role != .storing {
        entry.role = listed.contains(number) || busy.contains(number) && !isLost ? .leaving : .removed
      }
      entries[number] = entry
    }
  }

  /// The disks that were last seen at a path, apart from those that an administrator has removed.
  package func numbers(at path: String) -> [Int] {
    entries.filter { $1.path == path && ($1.role != .removed || $1.isGivenUp) && !path.isEmpty }.keys.sorted()
  }

  /// The number of the disk that an administrator means: by its name, its number or its path.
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
      for text in [pair.value.id, pair.value.path, pair.value.device, pair.value.serialNumber] { writer.write(text) }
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
