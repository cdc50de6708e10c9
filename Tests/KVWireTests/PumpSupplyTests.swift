import KVLinux
import TestSupport
import Testing

@testable import KVWire

@Suite(.hangLimit) struct PumpSupplyTests {
  @Test func anAnswerAfterTheLastSuppliedByteIsNotEarly() async throws {
    try await Wire.test {
      let port = try ListeningPort()
      let (unused, ends) = (try await WirePair(port).split(), try await WirePair(port).split())
      var source = unused.far.take()
      let sink = ends.near.take()
      let owner = ends.far.take()
      var pieces: [ArraySlice<UInt8>] = [[1, 2, 3]]
      var body = BodyReader { () async -> BodyReader.SupplierEvent in
        if let piece = pieces.popLast() { return .bytes(piece) }
        try? await owner.send("stored")
        try? await sink.stream.wait(.readable)
        return .end
      }
      let pump = Pump(pipes: nil, framesChunks: false, watchesSinkResponse: true, sizeCheck: nil)
      let end = try await pump.run(&body, from: &source.stream, to: sink.stream)
      #expect(end == .complete(byteCount: 3))
    }
  }
}
