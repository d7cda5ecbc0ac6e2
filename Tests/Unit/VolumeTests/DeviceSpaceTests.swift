import FSPrimitives
import FSRing
import Glibc
import Testing

@testable import FSVolume

@Suite struct DeviceSpaceTests {
  @Test func aFullDeviceRejectsGrowthUntilSpaceIsFreed() throws {
    let device = MemoryDevice(extents: 5)
    let volume = try formatted(device)
    let driver = try Driver(volume)
    for segment: UInt32 in [1, 2] { #expect(try driver.create(segment, bytes: 8192) == [.segmentCreated(errno: nil)]) }
    #expect(volume.freeBytes() == 0)
    #expect(try driver.create(3, bytes: 8192) == [.segmentCreated(errno: ENOSPC)])
    #expect(driver.grow(to: Extent.bytes + 4096) == [.pagesGrown(errno: ENOSPC)])
    #expect(message { try volume.addLane(lane1, pages: firstPages) }.contains("No space left"))
    try driver.storage.removeSegment(1)
    #expect(volume.freeBytes() == 0, "the manifest on the device still lists the segment")
    driver.run()
    #expect(driver.grow(to: Extent.bytes + 4096) == [.pagesGrown(errno: nil)])
    #expect(try reopened(device).summary() == volume.summary())
  }

  @Test func anOpenSegmentKeepsItsExtentsAfterItsRemoval() throws {
    let volume = try formatted(MemoryDevice(extents: 4))
    let driver = try Driver(volume)
    _ = try driver.create(1, bytes: 8192)
    do {
      let channel = try driver.storage.channel(to: .segment(1), [])
      try driver.storage.removeSegment(1)
      driver.run()
      withExtendedLifetime(channel) { #expect(volume.freeBytes() == 0) }
    }
    #expect(volume.freeBytes() == Extent.bytes)
  }

  @Test func aTransferIsSplitAtExtentsAndAtTheTransferLimit() throws {
    let volume = try formatted(MemoryDevice(extents: 8))
    let driver = try Driver(volume)
    _ = try driver.create(1, bytes: 8192)
    _ = driver.grow(to: 2 * Extent.bytes)
    #expect(try volume.open(.pages, of: lane0).extents == [Extent(2), Extent(4)])
    let bytes = (0..<80).flatMap { [UInt8](repeating: $0, count: 4096) }
    try driver.write(bytes, to: .pages, at: Extent.bytes - 8192)
    let isIntact = try volume.bytes(.pages, of: lane0, at: Extent.bytes - 8192, count: bytes.count) == bytes
    #expect(isIntact)
    #expect(try volume.bytes(.segment(1), of: lane0, count: 8192).allSatisfy { $0 == 0 })
  }

  @Test func changesDuringAnUpdateOfTheManifestAreCoveredByTheNext() throws {
    let device = MemoryDevice(extents: 8)
    let volume = try formatted(device)
    let driver = try Driver(volume)
    _ = try driver.create(1, bytes: 8192)
    try driver.storage.removeSegment(1)
    driver.storage.growPages(to: 5 << 20)
    try driver.storage.createSegment(2, bytes: 8192)
    #expect(driver.run(events: 2) == [.pagesGrown(errno: nil), .segmentCreated(errno: nil)])
    let found = try reopened(device)
    #expect(try found.segments(of: lane0) == [2])
    #expect(try found.open(.pages, of: lane0).byteCount == 5 << 20)
    #expect(found.freeBytes() == volume.freeBytes())
  }

  @Test func afterAFailedUpdateTheManifestIsNotWrittenAgain() throws {
    let device = MemoryDevice(extents: 8)
    let driver = try Driver(try formatted(device))
    driver.failure = { _, token in token == Driver.manifestToken ? ENOSPC : nil }
    #expect(driver.grow(to: 5 << 20) == [.pagesGrown(errno: EIO)])
    driver.failure = { _, _ in nil }
    let operations = device.history.count
    #expect(driver.grow(to: 6 << 20) == [.pagesGrown(errno: EIO)])
    #expect(device.history.count == operations)
  }

  @Test func anEnlargedDeviceIsUsedAndATruncatedOneIsRejected() throws {
    let device = MemoryDevice(extents: 3)
    _ = try formatted(device)
    #expect(try reopened(MemoryDevice(extents: 5, history: device.history)).freeBytes() == 2 * Extent.bytes)
    #expect(message { _ = try reopened(MemoryDevice(extents: 2, history: device.history)) }.contains("beyond the end"))
  }

  @Test func lanesOnSeveralThreadsNeverShareAnExtent() async throws {
    let device = MemoryDevice(extents: 40)
    let volume = try formatted(device)
    for number: UInt16 in 1...3 { try volume.addLane(LaneID(number), pages: firstPages) }
    try await withThrowingTaskGroup { group in
      for lane in volume.lanes() {
        group.addTask {
          let driver = try Driver(volume, lane)
          for round: UInt32 in 0..<30 {
            #expect(try driver.create(round % 3, bytes: 4096) == [.segmentCreated(errno: nil)])
            #expect(driver.grow(to: 3 * Extent.bytes) == [.pagesGrown(errno: nil)])
            try driver.storage.shrinkPages(to: Extent.bytes)
            driver.run()
          }
        }
      }
      try await group.waitForAll()
    }
    // Opening fails if an extent is used twice.
    #expect(try reopened(device).freeBytes() == (39 - 4 * 5) * Extent.bytes)
    #expect(volume.freeBytes() == (39 - 4 * 5) * Extent.bytes)
  }
}
