import KVCore
import KVHTTP
import KVLinux

/// The contents of `sites.pem`: the certificates presented to clients, each with its private key.
///
/// Any host may change the list. Of two entries for one site the later wins, so all hosts converge regardless of the
/// order in which they receive the changes.
struct SiteCertificateList: Equatable {
  /// A site's certificate, or a tombstone if it was removed.
  private struct Entry: Equatable {
    let changedAtSeconds: Int
    /// The certificate and its key in PEM, or empty if the entry is a tombstone.
    var lines: [String] = []

    /// Nil if the entry is a tombstone.
    var chain: CertificateChain? { try? CertificateChain([UInt8](lines: lines), named: "") }
  }

  private static let entryHeaderPrefix = "# Site "
  private static let bytesMax = 512 << 10

  /// The entries, keyed by `key(for:)`. Releases before 0.11.0 used the first name in the certificate as the key.
  private var entries: [String: Entry] = [:]

  init(_ contents: [UInt8]?) {
    var name = ""
    for line in TextFile.lines(of: contents ?? []).map({ String(decoding: $0, as: UTF8.self) }) where !line.isEmpty {
      let words = line.dropFirst(Self.entryHeaderPrefix.count).split(separator: " ")
      if line.hasPrefix(Self.entryHeaderPrefix), words.count == 2, let seconds = Int(words[1]), seconds < 1 << 40 {
        name = String(words[0])
        entries[name] = Entry(changedAtSeconds: seconds)
      } else {
        entries[name]?.lines.append(line)
      }
    }
  }

  var bytes: [UInt8] {
    let all = entries.sorted { $0.key < $1.key }.flatMap {
      ["\(Self.entryHeaderPrefix)\($0) \($1.changedAtSeconds)"] + $1.lines
    }
    return [UInt8](lines: ["# kvctl cert add and kvctl cert remove write this."] + all)
  }

  var certificates: [CertificateChain] { entries.sorted { $0.key < $1.key }.compactMap(\.value.chain) }

  /// Returns whether the list has a certificate for exactly the same names as `chain`.
  func isRenewed(by chain: CertificateChain) -> Bool {
    certificates.contains { Set($0.domainNames) == Set(chain.domainNames) }
  }

  func merging(_ other: SiteCertificateList) -> SiteCertificateList {
    var list = self
    list.entries.merge(other.entries) {
      ($0.changedAtSeconds, $0.lines.joined()) < ($1.changedAtSeconds, $1.lines.joined()) ? $1 : $0
    }
    return list
  }

  /// Adds a certificate, and removes the existing certificates whose names it fully covers.
  mutating func add(_ chain: CertificateChain, atSeconds now: Int) throws(CommandError) {
    guard !chain.domainNames.isEmpty else {
      throw CommandError(.failure, "the certificate has no DNS name, by which clients would ask for it")
    }
    let lines = try HostCertificate.translatingTLSError { () throws(TLSError) in try chain.text }.settingLines
    guard !entries.values.contains(where: { $0.lines == lines }) else { return }
    for (key, entry) in entries where entry.chain?.domainNames.allSatisfy(chain.domainNames.contains) == true {
      remove(key: key, atSeconds: now)
    }
    let key = Self.key(for: chain.domainNames)
    remove(key: key, atSeconds: now)
    entries[key]?.lines = lines
    guard bytes.count <= Self.bytesMax else {
      throw CommandError(
        .failure, "the certificates would take over \(Quantity.bytes(Self.bytesMax)); remove some first")
    }
  }

  /// Removes the certificate that has exactly `names` or, failing that, the only one whose names start with or include
  /// them.
  mutating func remove(_ names: [String], atSeconds now: Int) throws(CommandError) {
    let all = entries.compactMapValues { $0.chain?.domainNames }.sorted { $0.key < $1.key }
    let matches: [([String]) -> Bool] = [
      { Set($0) == Set(names) }, { $0.starts(with: names) }, { Set($0).isSuperset(of: names) },
    ]
    let found = matches.map { isMatch in all.filter { isMatch($0.value) } }.first { !$0.isEmpty } ?? []
    guard found.count == 1 else {
      let (shown, choices) = (
        PrintableText.escape(Array(names.listed.utf8)), (found.isEmpty ? all : found).map(\.value.commandLine)
      )
      let others =
        choices.isEmpty ? "none was added" : "give the names of one of these: \(choices.joined(separator: "; "))"
      throw CommandError(
        .failure, "there \(found.isEmpty ? "is no certificate" : "are several certificates") for '\(shown)'; \(others)")
    }
    remove(key: found[0].key, atSeconds: now)
  }

  /// Returns the key of an entry. It depends on all names, so that certificates that share only their first name get
  /// separate entries.
  private static func key(for names: [String]) -> String {
    "\(names.min() ?? "")/\(Hexadecimal.digits(SHA256.digest([UInt8](lines: Set(names).sorted()))).prefix(16))"
  }

  /// Replaces an entry with a tombstone. The entry's timestamp increases even if the clock was set back.
  private mutating func remove(key name: String, atSeconds now: Int) {
    entries[name] = Entry(changedAtSeconds: max(now, (entries[name]?.changedAtSeconds ?? 0) + 1))
  }
}

extension CertificateChain {
  var domainNames: [String] { hosts.compactMap { if case .name(let name) = $0 { name } else { nil } } }
}
