import KVCore
import KVLinux

/// Estimates how much compressing a value saves, from samples that are spread evenly over the value.
struct PackingSampler {
  /// The assumed block size. File systems allocate whole blocks, so only whole blocks count as saved.
  static let blockBytes = 4096
  static let countMax = 16
  private static let sampleBytes = 64 << 10

  let encoder = ZstdEncoder()

  /// Returns whether a compressed file of this length saves at least an eighth of the value's space.
  static func savesEnough(fileBytes: Int, valueBytes: Int) -> Bool {
    8 * ((fileBytes + blockBytes - 1) / blockBytes) <= 7 * ((valueBytes + blockBytes - 1) / blockBytes)
      && 8 * fileBytes <= 7 * valueBytes
  }

  /// Returns the estimated length of the compressed file, or nil if compression saves too little, and the number of
  /// bytes that were sampled.
  func estimate(
    _ value: borrowing StoredValue, sampleCount: Int = countMax
  ) throws(StoreError) -> (fileBytes: Int?, readBytes: Int) {
    let valueBytes = value.head.byteCount
    let count = max(1, min(sampleCount, Self.countMax, valueBytes / Self.sampleBytes))
    var (readBytes, packedBytes) = (0, 0)
    for number in 0..<count {
      let start = max(0, valueBytes * (2 * number + 1) / (2 * count) - Self.sampleBytes / 2)
      readBytes += try DecompressingReader(nil).read(value.file, start..<start + Self.sampleBytes) { sample in
        packedBytes += encoder.frame(of: sample).count
      }
    }
    let fileBytes = Int(Double(valueBytes) * Double(packedBytes) / Double(max(readBytes, 1)))
    return (Self.savesEnough(fileBytes: fileBytes, valueBytes: valueBytes) ? fileBytes : nil, readBytes)
  }
}

/// An estimate of how much compression would save, by prefix. Computing it changes nothing.
///
/// Samples are taken at equal distances over the bytes of all values of a prefix, so their number does not grow with
/// the store.
package struct PackingForecast {
  /// The values below one prefix.
  package struct Group: Equatable, Sendable {
    package var values = 0
    package var bytes = 0
    fileprivate var sampleCount = 0
    /// The sum of the saved fractions of all samples.
    fileprivate var savedShares = 0.0

    /// The estimated number of bytes that compression would save.
    package var savedBytes: Int { Int(Double(bytes) * savedShares / Double(max(sampleCount, 1))) }
  }

  /// The approximate total number of samples. A rotating disk makes this many seeks in well under a minute.
  private static let sampleCount = 4096
  /// The maximum number of prefixes. Values of further prefixes are counted under the selection's own prefix.
  private static let groupsMax = 1000

  /// The estimates by prefix. Each prefix extends to the first slash after the selection's prefix.
  package private(set) var groups: [[UInt8]: Group] = [:]

  /// Samples the selected values, whose total size is `totalBytes`. Blocks on disk I/O.
  package init(_ selection: PackingSelection, totalBytes: Int, _ progress: PackingProgress) async {
    let (sampler, distanceBytes) = (PackingSampler(), max(1, totalBytes / Self.sampleCount))
    for shard in ValuePath.shards.indices {
      for candidate in selection.candidates(in: shard, progress.report) {
        let name = name(of: candidate.key, below: selection.prefix)
        var group = groups[name] ?? Group()
        group.values += 1
        group.bytes += candidate.valueBytes
        let dueCount = (group.bytes + distanceBytes - 1) / distanceBytes - group.sampleCount
        do throws(StoreError) {
          if dueCount > 0, let (place, file) = try selection.place(of: candidate.key),
            let value = try selection.open(file, in: place)
          {
            let (fileBytes, readBytes) = try sampler.estimate(value, sampleCount: dueCount)
            group.sampleCount += dueCount
            if let fileBytes {
              group.savedShares += Double(dueCount) * (1 - Double(fileBytes) / Double(value.head.byteCount))
            }
            await progress.read(readBytes)
          }
          groups[name] = group
        } catch {
          progress.report(PackingSelection.Problem(candidate.key, error))
        }
        progress.finishValue(of: candidate.valueBytes)
      }
    }
  }

  private func name(of key: Key, below prefix: [UInt8]) -> [UInt8] {
    guard let slash = key.bytes.dropFirst(prefix.count).firstIndex(of: UInt8(ascii: "/")) else { return prefix }
    let name = Array(key.bytes[...slash])
    return groups[name] != nil || groups.count < Self.groupsMax ? name : prefix
  }
}
