import KVCore
import TestSupport
import Testing

@testable import kvctl

@Suite struct BackupManifestTests {
  private static let lines = [
    "kvnode backup 1", "origin 0123", "store 0 0 7 900 900 - /var/lib/kvnode",
    "store 2 10 15 5000 4000 ab /mnt/my disk",
    "file root 00 kvnode/root.token",
  ]

  private func sealed(_ bytes: [UInt8]) -> [UInt8] { bytes + "sha256 \(BackupManifest.digest(bytes))\n".utf8 }

  @Test func aManifestReadsBackAsItWasWritten() {
    let bytes = sealed([UInt8](lines: Self.lines))
    #expect(BackupManifest(parsing: bytes)?.bytes == bytes)
    #expect(BackupManifest(parsing: bytes)?.stores.last?.path == "/mnt/my disk")
  }

  @Test(arguments: [
    "file all 00 kvnode/../shadow", "store 2 1 1 1 1 cd /mnt/twice", "store 3 -1 1 1 1 cd /mnt/a", "later word",
    "file all 00 kvnode/../\u{301}/shadow",
  ])
  func aLineThatCannotBeTrustedRefusesTheWhole(line: String) {
    #expect(BackupManifest(parsing: sealed([UInt8](lines: Self.lines + [line]))) == nil)
  }

  @Test(arguments: 0..<20) func noDamageChangesItsMeaningAndNoTextBreaksItsReader(round: Int) {
    var random = SeededGenerator(round: round, 0x6261_636b)
    let whole = sealed([UInt8](lines: Self.lines))
    for _ in 0..<50 {
      var (damaged, other) = (whole, [UInt8](lines: Self.lines))
      random.spoil(&damaged)
      #expect(BackupManifest(parsing: damaged)?.bytes ?? whole == whole)
      random.spoil(&other)
      let written = BackupManifest(parsing: sealed(other))?.bytes
      #expect(written.flatMap(BackupManifest.init(parsing:))?.bytes == written)
    }
  }
}
