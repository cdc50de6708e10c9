/// The files and directories of a simulated disk at one moment.
package struct DiskImage: Sendable {
  package static let root = 1

  /// A file or a directory.
  package struct Inode: Equatable, Sendable {
    /// Nil for a file.
    package var entries: [String: Int]?
    package var bytes: [UInt8] = []
    package var attributes: [String: [UInt8]] = [:]
  }

  /// A name in a directory.
  package struct Entry: Hashable, Sendable {
    let directory: Int
    let name: String

    package init(_ name: String, in directory: Int) { (self.name, self.directory) = (name, directory) }
  }

  /// What a disk keeps or forgets as a whole.
  package enum Change: Sendable {
    case write(Int, offset: Int, ArraySlice<UInt8>)
    case resize(Int, byteCount: Int)
    case attribute(Int, name: String, [UInt8]?)
    /// What each name leads to afterwards. A rename changes two.
    case names([(Entry, Int?)])
  }

  /// By their numbers, of which 0 is unused. Those without a name stay.
  package internal(set) var inodes = [Inode(), Inode(entries: [:])]

  /// An empty disk.
  package init() {}

  package subscript(entry: Entry) -> Int? { inodes[entry.directory].entries?[entry.name] }

  mutating func create(isDirectory: Bool) -> Int {
    inodes.append(Inode(entries: isDirectory ? [:] : nil))
    return inodes.count - 1
  }

  package mutating func apply(_ change: Change) {
    switch change {
    case .write(let file, let offset, let bytes):
      extend(file, to: offset + bytes.count)
      inodes[file].bytes.replaceSubrange(offset..<offset + bytes.count, with: bytes)
    case .resize(let file, let byteCount):
      extend(file, to: byteCount)
      inodes[file].bytes.removeSubrange(byteCount...)
    case .attribute(let file, let name, let bytes): inodes[file].attributes[name] = bytes
    case .names(let names):
      for (entry, target) in names { inodes[entry.directory].entries?[entry.name] = target }
    }
  }

  private mutating func extend(_ file: Int, to byteCount: Int) {
    inodes[file].bytes += [UInt8](repeating: 0, count: max(byteCount - inodes[file].bytes.count, 0))
  }
}
