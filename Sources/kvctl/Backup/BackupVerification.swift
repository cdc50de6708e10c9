import KVCore
import KVHTTP
import KVLinux
import KVStore

/// Reads one host's backup in full, and compares every file with its checksum. It changes nothing.
struct BackupVerification {
  /// The maximum number of damaged files to list by name for each store.
  private static let listedDamagedFilesMax = 20

  let host: String
  let archive: BackupArchive
  let name: BackupName

  /// Prints a line for each store. Fails with the status for a wrong checksum if the backup is damaged.
  func run(showsProgress: Bool) throws(CommandError) {
    let (manifest, inventory) = (try archive.manifest(of: name), try archive.inventory(of: name))
    _ = try SavedSettings.fetch(manifest.settings, from: archive.place[name])
    let bar = ProgressBar("verifying \(host)", isWanted: showsProgress)
    bar.totalBytes = manifest.stores.reduce(0) { $0 + $1.tally.byteCount }
    var errors: [CommandError] = []
    for store in manifest.stores {
      do throws(CommandError) {
        let summary = try verify(store, recorded: inventory?.stores[store.number], bar)
        try StandardOutput().write("\(host): verified \(name)/\(store.name): \(summary)\n")
      } catch { errors.append(error) }
    }
    try HostStores.fail(with: errors)
  }

  private func verify(_ store: BackupManifest.Store, recorded: BackupInventory.Digests?, _ bar: ProgressBar)
    throws(CommandError) -> String
  {
    defer { bar.end() }
    let place = archive.place[name][store.name]
    var (census, faults, damagedCount, unverifiedCount) = (StoreCensus(), [String](), 0, 0)
    try StoreFiles.forEach(in: place, needsValues: true) { path, file, status throws(SystemError) in
      _ = try census.add(path, file, status)
      defer { bar.addTransferredBytes(status.byteCount) }
      // Quarantined files are known to be damaged. Tombstones and the markers of quarantined files are empty.
      guard path.count > 1, path[0] != StoreName.quarantine, status.byteCount > 0 else { return }
      guard let contents = try RecordedContents(of: file, status, key: StoreCensus.key(at: path)) else {
        return unverifiedCount += 1
      }
      guard let fault = contents.fault(of: file, status) else { return }
      damagedCount += 1
      if damagedCount <= Self.listedDamagedFilesMax {
        faults.append("\(place)\(path.joined(separator: "/")): \(fault)")
      }
    }
    if damagedCount > Self.listedDamagedFilesMax {
      faults.append("\(place) has \(Counted(damagedCount, "damaged file"))")
    }
    do throws(CommandError) { try census.verify(against: store, recorded, in: place) } catch {
      faults.append(error.message)
    }
    if census.hasLostAttributes(recorded: recorded) { faults.append(StoreCensus.lostAttributesMessage(in: place)) }
    guard faults.isEmpty else { throw CommandError(.checksumMismatch, faults.joined(separator: "\n")) }
    let rest = unverifiedCount > 0 ? "; \(Counted(unverifiedCount, "file has", "files have")) no checksum" : ""
    return "\(Quantity.values(census.liveCount)), \(Quantity.bytes(store.distinctBytes))\(rest)"
  }
}
