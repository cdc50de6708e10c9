import KVCore

/// Formats the disks of all hosts for `kvctl disk list`.
enum DiskText {
  private static let header = ["DISK", "STATE", "VALUES", "SIZE", "FREE", "SYNC", "ERRORS", "PATH", "DEVICE", "SERIAL"]

  static func table(_ report: ClusterReport) -> String {
    let rows = report.entries.flatMap { entry in (entry.status?.disks ?? []).map { row($0, of: entry.name) } }
    let notes = report.entries.flatMap { entry in
      entry.problems.filter { $0.disk != nil || $0.code == .diskUnused }.map { "\(entry.name): \($0.line)\n" }
    }
    guard !rows.isEmpty else {
      return notes.isEmpty && report.allNodesResponded ? "no host uses Disks=\n" : notes.joined()
    }
    return TableText.text([header] + rows) + (notes.isEmpty ? "" : "\n") + notes.joined()
  }

  private static func row(_ disk: DiskStatus, of host: String) -> [String] {
    let tenths = disk.syncMicroseconds / 100
    let sync = disk.totalBytes > 0 ? "\(tenths / 10).\(tenths % 10) ms" : "-"
    return [MemberName.of(host, disk: disk.number), disk.state.words] + usageCells(disk, valueCount: disk.values) + [
      sync, "\(disk.errorCount)",
    ]
      + [disk.path, disk.device, disk.serialNumber].map { $0.isEmpty ? "-" : $0 }
  }

  /// Returns the table cells for a disk's number of values, their size, and its free space.
  static func usageCells(_ disk: DiskStatus, valueCount: Int) -> [String] {
    guard disk.totalBytes > 0 else { return ["-", "-", "-"] }
    let percent = Int(min(max(Double(disk.freeBytes) / Double(disk.totalBytes), 0), 1) * 100)
    return ["\(valueCount)", Quantity.bytes(disk.bytes), "\(Quantity.bytes(disk.freeBytes)) (\(percent) %)"]
  }

  static func json(_ report: ClusterReport) -> String {
    var object = JSONObject()
    object.add(
      "disks",
      report.entries.flatMap { entry in
        (entry.status?.disks ?? []).map { disk in
          var object = disk.json
          object.add("node", entry.name)
          return object
        }
      })
    return "\(object)\n"
  }
}
