import KVCore
import KVLinux

/// The text of `sites.pem`: certificates for clients, each with its key. Any host may change it. Of two entries for one site the
/// later counts, so all hosts come to the same list in whatever order they hear of the changes.
struct SiteList: Equatable {
  private struct Entry: Equatable {
    let changedAtSeconds: Int
    /// Empty once it is removed.
    var lines: [String] = []
  }

  private static let opening = "# Site "
  private static let bytesMax = 512 << 10

  /// By the first name in the certificate.
  private var entries: [String: Entry] = [:]

  init(_ contents: [UInt8]?) {
    var name = ""
    for line in TextFile.lines(of: contents ?? []).map({ String(decoding: $0, as: UTF8.self) }) where !line.isEmpty {
      let words = line.dropFirst(Self.opening.count).split(separator: " ")
      if line.hasPrefix(Self.opening), words.count == 2, let seconds = Int(words[1]), seconds < 1 << 40 {
        name = String(words[0])
        entries[name] = Entry(changedAtSeconds: seconds)
      } else {
        entries[name]?.lines.append(line)
      }
    }
  }

  var bytes: [UInt8] {
    let all = entries.sorted { $0.key < $1.key }.flatMap { ["\(Self.opening)\($0) \($1.changedAtSeconds)"] + $1.lines }
    return [UInt8](lines: ["# kvctl cert add and kvctl cert remove write this."] + all)
  }

  var names: [String] { entries.filter { !$1.lines.isEmpty }.keys.sorted() }

  func merging(_ other: SiteList) -> SiteList {
    var list = self
    list.entries.merge(other.entries) {
      ($0.changedAtSeconds, $0.lines.joined()) < ($1.changedAtSeconds, $1.lines.joined()) ? $1 : $0
    }
    return list
  }

  /// Adds a certificate in the place of those that have no other names.
  mutating func add(_ chain: CertificateChain, atSeconds now: Int) throws(CommandError) {
    guard let name = chain.domainNames.first else {
      throw CommandError(.failure, "the certificate has no DNS name, by which clients would ask for it")
    }
    let lines = try HostCertificate.making { () throws(TLSError) in try chain.text }.settingLines
    guard entries[name]?.lines != lines else { return }
    for (other, entry) in entries {
      let names = (try? CertificateChain([UInt8](lines: entry.lines), named: other))?.domainNames
      if names?.allSatisfy(chain.domainNames.contains) == true { remove(other, atSeconds: now) }
    }
    remove(name, atSeconds: now)
    entries[name]?.lines = lines
    guard bytes.count <= Self.bytesMax else {
      throw CommandError(
        .failure, "the certificates would take over \(Quantity.bytes(Self.bytesMax)); remove some first")
    }
  }

  /// The time rises even if the clock was set back.
  mutating func remove(_ name: String, atSeconds now: Int) {
    entries[name] = Entry(changedAtSeconds: max(now, (entries[name]?.changedAtSeconds ?? 0) + 1))
  }
}

extension CertificateChain {
  var domainNames: [String] { hosts.compactMap { if case .name(let name) = $0 { name } else { nil } } }
}
