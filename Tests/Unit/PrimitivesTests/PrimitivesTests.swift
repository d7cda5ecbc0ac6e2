import FSEncoding
import FSPrimitives
import Testing

@Suite struct PrimitivesTests {
  @Test func crc32cHasItsCheckValue() {
    #expect(crc32c(Array("123456789".utf8)) == 0xe306_9283)
    let long = (0..<1000).map { UInt8(truncatingIfNeeded: $0 &* 7) }
    #expect(crc32c(Array(long[500...]), after: crc32c(Array(long[..<500]))) == crc32c(long))
  }

  @Test(arguments: [0, 1, 7, 8, 3071, 3072, 3073, 4096, 6144, 10_001, 16_384])
  func crc32cOfAnyLengthMatchesTheBitwiseAlgorithm(count: Int) {
    var random = SeededRandom(seed: 9)
    let bytes = (0..<count).map { _ in UInt8(random.below(256)) }
    var plain: UInt32 = 0xFFFF_FFFF
    for byte in bytes {
      plain ^= UInt32(byte)
      for _ in 0..<8 { plain = plain & 1 == 1 ? plain >> 1 ^ 0x82F6_3B78 : plain >> 1 }
    }
    #expect(crc32c(bytes) == ~plain)
    let cut = count / 5
    #expect(crc32c(Array(bytes[cut...]), after: crc32c(Array(bytes[..<cut]))) == ~plain)
  }

  @Test func aReaderReadsWhatAWriterWrote() throws {
    var writer = ByteWriter()
    writer.write(UInt32(0xdead_beef))
    for value in [0, 1, 127, 128, 300, UInt64.max] { writer.writeVarint(value) }
    writer.writeSized("grün")
    writer.patch(UInt32(7), at: 0)
    let (number, varints, text) = try decode(writer.bytes) { (reader) throws(DecodeError) in
      let number: UInt32 = try reader.read()
      var varints: [UInt64] = []
      for _ in 0..<6 { varints.append(try reader.readVarint()) }
      return (number, varints, try reader.readText(limit: 10))
    }
    #expect(number == 7)
    #expect(varints == [0, 1, 127, 128, 300, .max])
    #expect(text == "grün")
  }

  @Test func fieldsAreWrittenAsTheWriterWritesThemOneByOne() {
    var (single, together) = (ByteWriter(continuing: [9]), ByteWriter(continuing: [9]))
    for value in (0..<64).flatMap({ [UInt64(1) << $0, UInt64(1) << $0 - 1] }) + [.max] {
      single.writeVarint(value)
      single.writeBytes([UInt8(truncatingIfNeeded: value), UInt8(truncatingIfNeeded: value >> 8)])
      together.writeFields(bytesMax: FieldWriter.varintBytesMax + 2) {
        $0.writeVarint(value)
        $0.write(UInt16(truncatingIfNeeded: value))
      }
    }
    #expect(together.bytes == single.bytes)
  }

  @Test(arguments: 0..<6) func drainYieldsAllElementsInOrderAndKeepsCapacity(count: Int) {
    var list = (0..<count).map { [$0] }
    let (copy, capacity) = (list.map { $0 + [] }, list.capacity)
    var taken: [[Int]] = []
    list.drain { taken.append($0) }
    #expect(taken == copy && list.isEmpty && list.capacity == capacity)
  }

  @Test func everyTruncationIsRejected() {
    var writer = ByteWriter()
    writer.write(UInt64(1))
    writer.writeSized([1, 2, 3])
    for end in 0..<writer.count {
      #expect(throws: DecodeError.self) {
        try decode(Array(writer.bytes[..<end])) { (reader) throws(DecodeError) in
          let _: UInt64 = try reader.read()
          return try reader.readSized(limit: 3).count
        }
      }
    }
  }

  @Test func overlongVarintsAndInvalidUTF8AreRejected() {
    #expect(throws: DecodeError.self) {
      try decode([UInt8](repeating: 0xff, count: 10)) { (reader) throws(DecodeError) in try reader.readVarint() }
    }
    #expect(throws: DecodeError.self) {
      try decode([2, 0xc3, 0x28]) { (reader) throws(DecodeError) in try reader.readText(limit: 10) }
    }
  }

  @Test func theStableHashHasItsGoldenValues() {
    func hash(_ text: String, seed: UInt64 = 0) -> UInt64 {
      Array(text.utf8).withUnsafeBytes { stableHash($0, seed: seed) }
    }
    #expect(hash("") == 0x2787_5d25_40bf_6784)
    #expect(hash("filestore") == 0xff8e_fb50_d133_0a65)
    #expect(hash("filestore", seed: 7) == 0x8a99_90a2_6d2b_a166)
    #expect(hash("0123456789abcdef") == 0x7d77_277f_6db9_f90f)
    #expect(hash("0123456789abcdef0123456789abcdef01234567", seed: 7) == 0x4efd_84c2_8a76_6ac4)
  }

  @Test func sipHashMatchesTheVectorsOfItsAuthors() {
    func hash(_ count: UInt8) -> UInt64 {
      Array(0..<count).withUnsafeBytes { sipHash($0, key: (0x0706_0504_0302_0100, 0x0F0E_0D0C_0B0A_0908)) }
    }
    #expect(hash(0) == 0x726F_DB47_DD0E_0E31)
    #expect(hash(15) == 0xA129_CA61_49BE_45E5)
  }

  @Test func hashesOfDifferentBytesDiffer() {
    var seen: Set<UInt64> = []
    for count in 0..<200 {
      seen.insert([UInt8](repeating: 0, count: count).withUnsafeBytes { stableHash($0) })
    }
    #expect(seen.count == 200)
  }

  @Test func theSameSeedDrawsTheSameNumbers() {
    var a = SeededRandom(seed: 42)
    var b = SeededRandom(seed: 42)
    for _ in 0..<100 { #expect(a.next() == b.next()) }
    for _ in 0..<1000 { #expect(a.below(10) < 10) }
  }

  @Test func onlyCanonicalNodeNamesParse() {
    #expect(NodeID(name: "n12") == NodeID(12))
    for name in ["", "n", "n0", "n01", "12", "m1", "n-1", "n4294967296"] { #expect(NodeID(name: name) == nil) }
  }
}

@Suite struct IncarnationTests {
  @Test func incarnationDigitsRoundTrip() {
    for raw in [1, 0xFF, 1 << 60, UInt64.max] {
      let incarnation = Incarnation(raw)
      #expect(incarnation.digits.utf8.count == 16 && Incarnation(digits: incarnation.digits) == incarnation)
    }
    let wrong = [
      "", "ff", "0000000000000000", "+0000000000000ff", "00000000000000fg", "000000000000000ff", "0x00000000000ff1",
    ]
    for text in wrong { #expect(Incarnation(digits: text) == nil, "\(text)") }
  }
}
