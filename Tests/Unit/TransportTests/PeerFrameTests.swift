import FSEncoding
import Testing

@testable import FSTransport

@Suite struct PeerFrameTests {
  func encode(_ payloads: [[UInt8]]) -> [UInt8] {
    let output = OutputBuffer()
    for payload in payloads { payload.withUnsafeBytes { PeerFrame.append($0, to: output) } }
    return Array(output.bytes)
  }

  /// Feeds `bytes` to a reader in chunks and returns the payloads.
  func decode(_ bytes: [UInt8], chunks: Int) throws(PeerFrameError) -> [[UInt8]] {
    let reader = PeerFrameReader()
    var found: [[UInt8]] = []
    for start in stride(from: 0, to: bytes.count, by: chunks) {
      let chunk = Array(bytes[start..<min(start + chunks, bytes.count)])
      let failure = chunk.withUnsafeBytes { raw -> PeerFrameError? in
        reader.receive(raw)
        do throws(PeerFrameError) {
          while let frame = try reader.next() { found.append(Array(frame)) }
          return nil
        } catch { return error }
      }
      if let failure { throw failure }
    }
    return found
  }

  @Test func framesHaveTheirGoldenBytes() {
    #expect(encode([[1, 2, 3]]) == [3, 0, 0, 0, 0x51, 0x4E, 0x6F, 0x92, 1, 2, 3])
  }

  @Test func framesSplitAnywhereAreReassembled() throws {
    let payloads: [[UInt8]] = [[], [1], Array(0..<200), [], [UInt8](repeating: 9, count: 5000)]
    let bytes = encode(payloads)
    for chunks in [1, 2, 3, 7, 8, 9, 100, 207, 5000, bytes.count] {
      #expect(try decode(bytes, chunks: chunks) == payloads, "\(chunks)")
    }
    #expect(try decode(bytes.dropLast(1) + [], chunks: 64).count == 4)
  }

  @Test func everyFlippedBitIsFound() throws {
    let bytes = encode([[1, 2, 3, 4, 5]])
    // A corrupted, larger length waits for more bytes. The filler completes the frame so that the error shows.
    let filler = [UInt8](repeating: 0, count: 2 << 20)
    for i in 0..<bytes.count * 8 {
      var bad = bytes
      bad[i / 8] ^= 1 << UInt8(i % 8)
      #expect(throws: PeerFrameError.self) { try decode(i < 32 ? bad + filler : bad, chunks: 1 << 20) }
    }
  }

  @Test func anOversizedFrameIsRejectedByItsLengthAlone() {
    #expect(throws: PeerFrameError.tooLarge(2 << 20 + 1)) { try decode([1, 0, 0x20, 0, 0, 0, 0, 0], chunks: 3) }
  }
}
