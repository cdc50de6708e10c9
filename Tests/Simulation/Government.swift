import KVCluster

/// Who decides about the layout of a world, and how.
protocol Government: AnyObject {
  func start()
  /// Whether the wished list is in force, and every host knows that.
  var isAtRest: Bool { get }
  /// What is still to be done, where something is.
  var unrest: String? { get }
  /// How many copies are wished.
  var copies: Int { get }
  /// What was decided twice.
  var contradiction: String? { get }
  /// Whether there never will be a layout, so that an operator has to clear the disks.
  var isHopeless: Bool { get }
  /// Whether disks may be lost without their hosts being given up: then two lost disks stop all changes.
  var mayBeStopped: Bool { get }
  /// Whether a host is needed that is gone and cannot be given up, since no layout that is known to be decided has it.
  var needsNamelessHost: Bool { get }
}

/// All layouts that were decided, by version.
struct Decisions {
  private var layouts: [UInt64: Layout] = [:]
  private(set) var contradiction: String?

  mutating func add(_ layout: Layout) {
    if let other = layouts[layout.version], other != layout {
      contradiction = "two layouts of version \(layout.version) were decided"
    }
    layouts[layout.version] = layout
  }
}
