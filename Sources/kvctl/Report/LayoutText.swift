import KVCluster
import KVCore

/// Formats a layout as text for the user.
enum LayoutText {
  private static let header = ["HOST", "MEMBER", "WEIGHT", "ZONE", "SHARE", "ADDRESS"]

  static func text(_ report: LayoutReport) -> String {
    var text = ""
    if let layout = report.layout {
      text += "version \(layout.version) of cluster \(layout.cluster), as \(report.node) knows it\n"
      text += "\n\(layout.next == nil ? "in force" : "before"): \(placementSummary(layout.current.desired))\n"
      text += table(layout.current, layout, report)
      if let next = layout.next {
        text += "\nmoving to: \(placementSummary(next.desired))\n" + table(next, layout, report)
        let moving = layout.groups.count { $0.phase == .moving }
        text += "\n\(layout.movedGroupCount) of \(layout.groups.count) groups have arrived, \(moving) are moving\n"
      }
    } else {
      text += "\(report.node) has no layout yet\n"
    }
    if let progress = report.progress { text += "\nprogress: \(progress)\n" }
    return text + desiredMembersText(report)
  }

  /// Describes the values that would be lost by giving up the named hosts.
  static func loss(of names: [String], _ report: LayoutReport, _ layout: Layout) -> String {
    var counts: [String: Int] = [:]
    for number in 0..<Slot.count { counts[layout.coordinator(of: Slot(number: number)).name, default: 0] += 1 }
    return names.map { name in
      let members = report.members(meantBy: name)
      let share = percentage(Set(members.map(\.name)).reduce(0) { $0 + counts[$1, default: 0] })
      let reports = report.hosts.filter { host in members.contains { $0.disk == host.disk } }
      let (heard, valueCounts) = (reports.min { $0.ageSeconds < $1.ageSeconds }, reports.compactMap(\.valueCount))
      let values =
        valueCounts.isEmpty ? "an unknown number of values" : Quantity.values(Int(clamping: valueCounts.reduce(0, &+)))
      let when = heard.map { ", \(Quantity.age(seconds: Int($0.ageSeconds))) ago" } ?? ", not heard of since the start"
      return "\(name): \(values) (\(share) of the slots) will be lost\(when)\n"
    }.joined()
  }

  /// Describes what would be lost by giving up the members in `gone`, in a cluster that keeps several copies.
  static func lossOfCopies(_ gone: Set<Member>, _ layout: Layout) -> String {
    var (allCount, mostCount) = (0, 0)
    for number in 0..<Slot.count {
      let owners = layout.view(of: Slot(number: number)).owners
      let leftCount = owners.count { !gone.contains($0) }
      if leftCount == 0 { allCount += 1 } else if 2 * leftCount <= owners.count { mostCount += 1 }
    }
    return "\(percentage(allCount)) of the slots have no copy left: their values will be lost\n"
      + "\(percentage(mostCount)) have less than most of their copies left: what these have missed will be lost, and what they "
      + "had when it was deleted will be there again\n"
  }

  /// Formats the placement rule and the number of copies, such as `rendezvous, 1 copy`.
  private static func placementSummary(_ desired: DesiredMembers) -> String {
    "\(desired.rule.rawValue), \(Counted(desired.copies, "copy", "copies"))"
  }

  private static func table(_ list: MemberList, _ layout: Layout, _ report: LayoutReport) -> String {
    let rows = zip(list.members, shares(list)).map { member, share in
      [
        member.name, "\(member.member.number)", member.diskNumber == 0 ? "\(member.weight)" : "-", member.zone ?? "-",
        share,
        (report.address(of: member.name) ?? "unknown") + (layout.lost.contains(member.member) ? ", given up" : ""),
      ]
    }
    return TableText.text([header] + rows)
  }

  private static func shares(_ list: MemberList) -> [String] {
    list.slotCounts.map(percentage)
  }

  private static func percentage(_ slotCount: Int) -> String {
    let tenths = (slotCount * 1000 + Slot.count / 2) / Slot.count
    return "\(tenths / 10).\(tenths % 10) %"
  }

  /// Lists each host's desired members, if the hosts disagree with each other or with the layout.
  private static func desiredMembersText(_ report: LayoutReport) -> String {
    let desiredLists = Dictionary(
      grouping: report.hosts.filter { $0.ageSeconds < freshSeconds && MemberName.disk(of: $0.name) == 0 }, by: \.desired
    )
    if desiredLists.count == 1, let layout = report.layout,
      desiredLists.keys.first == (layout.next ?? layout.current).desired
    {
      return ""
    }
    let lines = desiredLists.map { desired, hosts in
      "\(hosts.map(\.name).sorted().joined(separator: ", ")): \(describe(desired))"
        + (desired == report.layout?.refused ? "; called off" : "")
    }
    return lines.isEmpty ? "" : "\nwishes\n" + lines.sorted().map { "  \($0)\n" }.joined()
  }

  private static let freshSeconds = 10

  private static func describe(_ desired: DesiredMembers) -> String {
    if desired.hosts.isEmpty { return "no other host" }
    let hosts = desired.hosts.map { host in
      host.name + (host.weight == 1 ? "" : " weight=\(host.weight)") + (host.zone.map { " zone=\($0)" } ?? "")
    }
    return "\(placementSummary(desired)): \(hosts.joined(separator: ", "))"
  }
}

/// Formats rows of cells as left-aligned columns.
enum TableText {
  static func text(_ rows: [[String]]) -> String {
    let widths = (rows.first ?? []).indices.map { column in rows.map { $0[column].count }.max() ?? 0 }
    return rows.map { row in
      let cells = zip(row, widths).map { cell, width in cell + String(repeating: " ", count: width - cell.count) }
      return trimmed(cells.joined(separator: "  ")) + "\n"
    }.joined()
  }

  private static func trimmed(_ line: String) -> String {
    var line = line[...]
    while line.last == " " { line = line.dropLast() }
    return String(line)
  }
}
