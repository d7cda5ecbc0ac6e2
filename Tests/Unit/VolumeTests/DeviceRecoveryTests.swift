import FSEncoding
import FSPrimitives
import FSRing
import Testing

@testable import FSVolume

@Suite struct DeviceRecoveryTests {
  /// Runs changes that reuse each other's extents. Returns the files after each, and the operations up to then.
  private func record(on device: MemoryDevice) throws -> [(operations: Int, files: [String])] {
    let volume = try formatted(device)
    let driver = try Driver(volume)
    let steps: [() throws -> Void] = [
      {},
      { _ = try driver.create(1, bytes: 260 << 10) },
      { _ = driver.grow(to: 9 << 20) },
      { try volume.addLane(lane1, pages: firstPages) },
      { _ = try Driver(volume, lane1).create(1, bytes: 8192) },
      { try driver.storage.shrinkPages(to: 1 << 20) },
      { _ = try driver.create(2, bytes: 8192) },
      { _ = try driver.create(1, bytes: 4096) },
      { try volume.removeLane(lane1) },
      { try driver.storage.removeSegment(2) },
      { try volume.addLane(LaneID(2), pages: firstPages + firstPages) },
      { _ = try driver.create(3, bytes: 8192) },
    ]
    return try steps.map { step in
      try step()
      driver.run()
      return (device.history.count, try volume.summary())
    }
  }

  @Test(arguments: MemoryDevice.Crash.allCases)
  func aCrashAtAnyWriteLeavesTheFilesAsBeforeOrAfterTheChange(crash: MemoryDevice.Crash) throws {
    let device = MemoryDevice(extents: 12)
    let states = try record(on: device)
    #expect(zip(states, states.dropFirst()).allSatisfy { $0.files != $1.files }, "every step changes something")
    for (before, after) in zip(states, states.dropFirst()) {
      for count in before.operations...after.operations {
        let found = try reopened(device.crashed(after: count, crash)).summary()
        #expect(found == after.files || found == before.files && count < after.operations, "after \(count) operations")
      }
    }
  }

  @Test func aSecondCrashDoesNotUndoWhatRecoveryFound() throws {
    let device = MemoryDevice(extents: 12)
    let states = try record(on: device)
    for count in states[0].operations..<device.history.count {
      let recovered = device.crashed(after: count, .nextWriteIsTorn)
      let volume = try reopened(recovered)
      let (files, operations) = (try volume.summary(), recovered.history.count)
      _ = try Driver(volume).grow(to: 10 << 20)
      #expect(try reopened(recovered.crashed(after: operations, .nextWriteIsTorn)).summary() == files)
    }
  }

  @Test(arguments: [Extent(0), Extent(1)]) func anyDamageToOneCopyIsRepairedAndToBothIsReported(extent: Extent) throws {
    let device = MemoryDevice(extents: 12)
    let files = try record(on: device).last?.files
    // The header, and the start of the payload.
    for byte: UInt64 in 0..<64 {
      let places = MirroredRecord.copyOffsets.map { extent.offset + $0 + byte }
      let (first, second) = byte % 2 == 0 ? (places[0], places[1]) : (places[1], places[0])
      let damaged = MemoryDevice(extents: 12, history: device.history)
      damaged.flipBit(at: first)
      let unrepaired = MemoryDevice(extents: 12, history: damaged.history)
      #expect(try reopened(unrepaired, repairs: false).summary() == files)
      #expect(unrepaired.history.count == damaged.history.count, "reading writes nothing")
      _ = try reopened(damaged)
      for copy in [damaged, unrepaired] { copy.flipBit(at: second) }
      #expect(try reopened(damaged).summary() == files)
      #expect(message { _ = try reopened(unrepaired) }.contains(byte < 8 ? "is missing" : "is corrupt"))
    }
  }

  @Test func aLostWriteOfOneCopyIsHarmless() throws {
    let device = MemoryDevice(extents: 8)
    let volume = try formatted(device)
    _ = try Driver(volume).grow(to: 5 << 20)
    for lost in device.history.indices.suffix(2) {
      var history = device.history
      history.remove(at: lost)
      #expect(try reopened(MemoryDevice(extents: 8, history: history)).summary() == volume.summary())
    }
  }

  @Test func anotherDeviceOrFormatVersionIsRejected() throws {
    let device = MemoryDevice(extents: 4)
    #expect(message { _ = try reopened(device) }.hasPrefix("the FileStore label of /dev/test is missing"))
    _ = try formatted(device)
    #expect(
      message { _ = try DeviceVolume(opening: device, id: 5, repairs: true) }
        .contains("belongs to another data directory, of node n3 of cluster 0102030405060708090a0b0c0d0e0f10"))
    var newer = ByteWriter(continuing: Array("FSDevice".utf8) + [2] + repeatElement(0, count: 27))
    newer.patch(crc32c(newer.bytes), at: 12)
    device.append(.write(offset: Extent.bytes / 2, bytes: newer.bytes, isDurable: true))
    #expect(message { _ = try reopened(device) }.contains("has format version 2, but this release reads 1"))
  }

  @Test func aLabelAndAManifestHaveTheirGoldenBytes() throws {
    let device = MemoryDevice(extents: 8)
    let driver = try Driver(try formatted(device))
    _ = try driver.create(9, bytes: 8192)
    _ = driver.grow(to: 9 << 20)
    func hex(at offset: UInt64, count: Int) -> String {
      var bytes = [UInt8](repeating: 0, count: count)
      bytes.withUnsafeMutableBytes { device.read(into: $0, at: offset) }
      return bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }
    let label = """
      4653446576696365 01000000 6ae6311f 8877665544332211 0200000000000000 1e000000
      0102030405060708090a0b0c0d0e0f10 03000000 01000000 0000 01000000 0000
      """
    let manifest = """
      46534c616e654d66 01000000 c994aae5 8877665544332211 0300000000000000 3a000000
      0000 0000900000000000 02000000 02000000 01000000 04000000 02000000
      01000000 09000000 0020000000000000 01000000 03000000 01000000 0000
      """
    for (extent, text) in [(Extent(0), label), (Extent(1), manifest)] {
      let expected = text.filter(\.isHexDigit)
      for offset in [0, UInt64(2 << 20)] {
        #expect(hex(at: extent.offset + offset, count: expected.count / 2) == expected)
      }
    }
  }
}
