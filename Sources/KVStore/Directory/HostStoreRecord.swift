import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// The permanent identifier of a store: 32 random hexadecimal digits, chosen when the store is created.
package struct StoreIdentifier: Equatable, Sendable, CustomStringConvertible {
  private static let digitCount = 32

  package let description: String

  /// Returns a new random identifier.
  static func random() -> StoreIdentifier {
    StoreIdentifier(description: Hexadecimal.digits(.random(count: digitCount / 2)))
  }

  private init(description: String) { self.description = description }

  /// Parses 32 lower-case hexadecimal digits. Returns nil for any other text.
  init?(_ text: some Collection<UInt8>) {
    let digits = String(decoding: text, as: UTF8.self)
    guard digits.utf8.count == Self.digitCount,
      digits.utf8.allSatisfy({ $0.isASCIIDigit || (UInt8(ascii: "a")...UInt8(ascii: "f")).contains($0) })
    else { return nil }
    description = digits
  }

  private static let bytesMax = digitCount + 1

  /// Reads the identifier of the store in a data directory. Returns nil if the store has none.
  static func read(in root: borrowing Directory, _ path: String) throws(StoreOpenError) -> StoreIdentifier? {
    let found: [UInt8]?
    do throws(SystemError) {
      found = try root.contents(of: StoreName.identifier, bytesMax: bytesMax + 1)
    } catch {
      throw .unusable(path: path, error)
    }
    guard let found else { return nil }
    guard found.last == UInt8(ascii: "\n"), let identifier = StoreIdentifier(found.dropLast()) else {
      throw .unknownIdentifier(path: path, found: PrintableText.escape(found))
    }
    return identifier
  }
}

/// The host's record of which store a data directory held and how far that store had progressed. It is kept in the
/// state directory, which is not on the data disk. An unmounted disk leaves an empty directory or an old copy in its
/// place, and the node must not serve that.
///
/// The administrator confirms an intended change by removing one file, the marker. The recorded progress is enforced
/// only while the marker exists.
final class HostStoreRecord: Sendable {
  static let markerName = "store"
  private static let progressName = "progress"
  private static let markerBytesMax = 2048

  private let statePath: String
  private let dataPath: String
  /// The progress that this process has written last.
  private let lastWrittenProgress = Mutex<StoreProgress?>(nil)

  init(statePath: String, dataPath: String) {
    self.statePath = statePath
    self.dataPath = dataPath
  }

  private var markerPath: String { "\(statePath)/\(Self.markerName)" }

  /// Throws unless the directory holds the store that the host served last, in the state in which the host left it. If
  /// `DataDirectory=` was changed, any other store or copy is accepted, but not an older state of the same store.
  func check(_ root: borrowing Directory, hasFormat: Bool, _ found: StoreIdentifier?) throws(StoreOpenError) {
    guard let (known, isSamePath) = try marker() else { return }
    guard known == found else {
      guard isSamePath else { return }
      guard hasFormat || found != nil else { throw .vanished(path: dataPath, known, marker: markerPath) }
      throw .replaced(path: dataPath, found: found, known, marker: markerPath)
    }
    // Earlier releases did not record their progress.
    guard let progress = try progress() else { return }
    if progress.isAhead(of: try NodeRecord.read(in: root, dataPath)) {
      throw .older(path: dataPath, marker: markerPath)
    }
    if isSamePath, progress.describesDifferentStoreCopy(than: root.createdAtNanoseconds(of: StoreName.identifier)) {
      throw .copied(path: dataPath, marker: markerPath)
    }
  }

  /// Returns whether the directory is known to be as recent as this host left it, even if the administrator has removed
  /// the marker.
  func confirmsRecency(for root: borrowing Directory) -> Bool {
    (try? progress()?.isAhead(of: NodeRecord.read(in: root, dataPath))) == false
  }

  /// Durably records the store's identifier and path. If either has changed, the recorded progress is discarded.
  func remember(_ identifier: StoreIdentifier) throws(StoreOpenError) {
    if case (identifier, true)? = try marker() { return }
    do throws(SystemError) {
      let state = try Directory(path: statePath)
      _ = try state.removeFile(Self.progressName)
      try state.sync()
      try state.replaceFile(Self.markerName, by: "\(Self.markerName).new", Array("\(identifier) \(dataPath)\n".utf8))
    } catch {
      throw .stateUnusable(path: statePath, error)
    }
  }

  /// Records the store's progress, if it has changed. The progress must already be durable in the data directory, or a
  /// power cut would look like a restore.
  func remember(_ progress: StoreProgress) throws(SystemError) {
    try lastWrittenProgress.withLock { written throws(SystemError) in
      guard written != progress, written?.isClosed != true else { return }
      try Directory(path: statePath).replaceFile(
        Self.progressName, by: "\(Self.progressName).new", Array(progress.text.utf8), spareBytes: 4096)
      written = progress
    }
  }

  /// Returns the store that the host served last, and whether it was in this data directory. Returns nil if none is
  /// recorded.
  private func marker() throws(StoreOpenError) -> (StoreIdentifier, isSamePath: Bool)? {
    guard let text = try contents(of: Self.markerName, bytesMax: Self.markerBytesMax) else { return nil }
    let parts = text.split(separator: UInt8(ascii: " "), maxSplits: 1)
    guard parts.count == 2, text.last == UInt8(ascii: "\n"), let identifier = StoreIdentifier(parts[0]) else {
      throw .unknownMarker(markerPath, found: PrintableText.escape(text))
    }
    return (identifier, parts[1].dropLast().elementsEqual(dataPath.utf8))
  }

  private func progress() throws(StoreOpenError) -> StoreProgress? {
    guard let text = try contents(of: Self.progressName, bytesMax: StoreProgress.bytesMax) else { return nil }
    guard let progress = StoreProgress(text) else {
      throw .unknownProgress("\(statePath)/\(Self.progressName)", found: PrintableText.escape(text))
    }
    return progress
  }

  private func contents(of name: String, bytesMax: Int) throws(StoreOpenError) -> [UInt8]? {
    do throws(SystemError) {
      return try Directory(path: statePath, making: true).contents(of: name, bytesMax: bytesMax)
    } catch {
      throw .stateUnusable(path: statePath, error)
    }
  }
}
