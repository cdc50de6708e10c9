import KVCore
import KVHTTP
import KVLinux

/// Describes to the user which values and buckets a prefix currently covers. An access key that may set rules need not
/// be allowed to list, so a failure is never thrown.
struct PrefixCoverage: Sendable {
  /// The most values that are counted. A change that restricts access must not wait for a long listing.
  private static let countedValuesMax = 100_000
  private static let listedBucketsMax = 10

  private let prefix: [UInt8]
  private let nodes: Nodes

  init(_ prefix: [UInt8], _ nodes: Nodes) { (self.prefix, self.nodes) = (prefix, nodes.withShortTimeout) }

  /// Writes a line such as `photos covers 12 values (3 MiB), and also reaches photos-private/`.
  func report() async {
    let shown = PrintableText.escape(prefix)
    do throws(CommandError) {
      let listing = KeyListing(ListRequest(prefix: prefix), nodes, valuesMax: Self.countedValuesMax)
      let sum = try await listing.total(ProgressBar("LIST", isWanted: false))
      let amount =
        "\(sum.values < Self.countedValuesMax ? "" : "at least ")\(Quantity.values(sum.values)) (\(Quantity.bytes(sum.bytes)))"
      let others = try await otherBuckets()
      let named = others.prefix(Self.listedBucketsMax) + (others.count > Self.listedBucketsMax ? ["more"] : [])
      Process.writeError(
        "kvctl: \(shown) covers \(amount)\(others.isEmpty ? "" : ", and also reaches \(Array(named).listed)")\n")
    } catch {
      // The change itself reports a cluster that cannot be reached.
      if !error.isUnsent { Process.writeError("kvctl: what \(shown) covers cannot be counted: \(error.message)\n") }
    }
  }

  /// Returns the buckets and top-level folders whose names start with the prefix but are longer.
  private func otherBuckets() async throws(CommandError) -> [String] {
    guard !prefix.contains(HTTPByte.slash) else { return [] }
    var request = ListRequest(prefix: prefix)
    request.delimiter = [HTTPByte.slash]
    let listing = KeyListing(request, nodes, valuesMax: Self.countedValuesMax)
    var folders = Set(await buckets().filter { $0.starts(with: prefix) })
    while folders.count <= Self.listedBucketsMax + 1, let part = try await listing.next() {
      folders.formUnion(part.prefixes)
    }
    return folders.subtracting([prefix + [HTTPByte.slash]]).map { PrintableText.escape($0) }.sorted()
  }

  /// Lists the buckets through S3, because a key listing does not show empty buckets.
  private func buckets() async -> [[UInt8]] {
    ((try? await BucketClient(nodes: nodes).list(prefix: prefix)) ?? []).map { Array("\($0.name)/".utf8) }
  }
}
