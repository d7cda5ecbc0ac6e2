import FSPrimitives
import FSRing
import Glibc
import Testing

@testable import FSVolume

/// The behavior that both kinds of volume share.
@Suite struct VolumeTests {
  enum Kind: CaseIterable { case directory, emulatedDirectory, device }

  private func withVolume(_ kind: Kind, _ body: (any Volume, Driver) throws -> Void) throws {
    guard kind == .device else {
      return try withDataDirectory { path in
        let volume = DirectoryVolume(path)
        try body(volume, try Driver(volume, emulated: kind == .emulatedDirectory))
      }
    }
    let volume = try formatted(MemoryDevice(extents: 16))
    try body(volume, try Driver(volume))
  }

  @Test(arguments: Kind.allCases) func thePageFileGrowsAndShrinksAndKeepsItsPages(kind: Kind) throws {
    try withVolume(kind) { volume, driver in
      #expect(driver.grow(to: 9 << 20) == [.pagesGrown(errno: nil)])
      #expect(try volume.open(.pages, of: lane0).byteCount == 9 << 20)
      try driver.write(firstPages, to: .pages, at: 8 << 20)
      #expect(try volume.bytes(.pages, of: lane0, at: 8 << 20, count: 8192) == firstPages)
      try driver.storage.shrinkPages(to: 16384)
      driver.run()
      #expect(try volume.open(.pages, of: lane0).byteCount == 16384)
      #expect(try volume.bytes(.pages, of: lane0, count: 8192) == firstPages)
      let buffer = AlignedBuffer(count: 4096)
      let channel = try driver.storage.channel(to: .pages, .urgent)
      let outcome = driver.finish(Transfer(reading: buffer.bytes, from: channel, at: 8 << 20))
      #expect(outcome == .failed(errno: EIO))
    }
  }

  @Test(arguments: Kind.allCases) func aNewSegmentHasOnlyZerosEvenIfItReplacesAnother(kind: Kind) throws {
    try withVolume(kind) { volume, driver in
      for _ in 0..<3 {
        #expect(try driver.create(5, bytes: 300 << 10) == [.segmentCreated(errno: nil)])
        let isZero = try volume.bytes(.segment(5), of: lane0, count: 300 << 10) == Array(repeating: 0, count: 300 << 10)
        #expect(isZero)
        try driver.write(firstPages, to: .segment(5), at: 4096)
      }
      #expect(try volume.segments(of: lane0) == [5])
      try driver.storage.removeSegment(5)
      driver.run()
      #expect(try volume.segments(of: lane0) == [])
      #expect(throws: SystemError.self) { try driver.storage.channel(to: .segment(5), []) }
    }
  }

  @Test(arguments: Kind.allCases) func aFailedReplacementKeepsTheOldSegment(kind: Kind) throws {
    try withVolume(kind) { volume, driver in
      _ = try driver.create(1, bytes: 8192)
      try driver.write(firstPages, to: .segment(1), at: 0)
      let before = try volume.summary()
      for failing in [RingOperation.allocate, .write, .synchronize] {
        driver.failure = { operation, _ in operation == failing ? ENOSPC : nil }
        #expect(try driver.create(1, bytes: 8192) == [.segmentCreated(errno: ENOSPC)])
        #expect(try volume.summary() == before)
      }
      driver.failure = { operation, _ in operation == .allocate ? ENOSPC : nil }
      #expect(driver.grow(to: 1 << 20) == [.pagesGrown(errno: ENOSPC)])
      #expect(try volume.summary() == before)
    }
  }

  @Test(arguments: Kind.allCases) func lanesAreAddedAndRemoved(kind: Kind) throws {
    try withVolume(kind) { volume, _ in
      try volume.addLane(lane1, pages: firstPages)
      #expect(throws: SystemError.self) { try volume.addLane(lane1, pages: firstPages) }
      _ = try Driver(volume, lane1).create(1, bytes: 8192)
      #expect(try volume.lanes() == [lane0, lane1])
      #expect(try volume.segments(of: lane0) == [])
      try volume.removeLane(lane1)
      #expect(try volume.lanes() == [lane0])
      try volume.addLane(lane1, pages: firstPages)
      #expect(try volume.segments(of: lane1) == [])
    }
  }

  @Test func aShortTransferResumesAndAnEmptyOneFails() throws {
    try withVolume(.emulatedDirectory) { _, driver in
      let memory = AlignedBuffer(count: 8192)
      let channel = try driver.storage.channel(to: .pages, [])
      var write = Transfer(writing: memory.readOnly, to: channel, at: 0)
      #expect(write.advance(-EINTR) == .inProgress)
      #expect(write.advance(4096) == .inProgress)
      #expect(write.advance(4096) == .complete)
      var full = Transfer(writing: memory.readOnly, to: channel, at: 0)
      #expect(full.advance(0) == .failed(errno: ENOSPC))
      var read = Transfer(reading: memory.bytes, from: channel, at: 0)
      #expect(read.advance(0) == .failed(errno: EIO))
      #expect(read.advance(-EIO) == .failed(errno: EIO))
    }
  }

  @Test func segmentsHaveEightDigits() {
    #expect(LaneFile.segmentName(7) == "00000007.log")
    #expect(LaneFile.segmentNumber(in: "00000007.log") == 7)
    for name in ["7.log", "00000007.log.new", "x.log", "00000007"] { #expect(LaneFile.segmentNumber(in: name) == nil) }
  }
}
