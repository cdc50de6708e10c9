/// The names of the layout's members. A host's data directory is disk 0 and has the host's name. The disks of `Disks=`
/// are named `node1/1`, `node1/2` and so on.
package enum MemberName {
  /// The numbers of the disks of `Disks=`.
  package static let diskNumbers = 1...60

  private static let separator = UInt8(ascii: "/")

  package static func of(_ host: String, disk: Int) -> String { disk == 0 ? host : "\(host)/\(disk)" }

  package static func host(of name: String) -> String {
    name.utf8.firstIndex(of: separator).map { String(name[..<$0]) } ?? name
  }

  package static func disk(of name: String) -> Int {
    name.utf8.firstIndex(of: separator).flatMap { Int(decimalDigits: name.utf8[$0...].dropFirst()) } ?? 0
  }

  /// Returns whether `name` is a valid host name, or a disk name in canonical form.
  package static func isValid(_ name: String) -> Bool {
    let (host, disk) = (host(of: name), disk(of: name))
    return (try? NodeName.parse(host)) != nil && disk <= diskNumbers.upperBound && of(host, disk: disk) == name
  }
}
