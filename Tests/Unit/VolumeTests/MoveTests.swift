import FSPrimitives
import FSRing
import Testing

@testable import FSVolume

@Suite struct MoveTests {
  @Test func allLanesMoveAndTheDirectoryThenNeedsItsDevice() throws {
    try withDataDirectory { data in
      let (source, location, device) = (DirectoryVolume(data), VolumeLocation(data: data), MemoryDevice(extents: 64))
      try source.addLane(lane1, pages: firstPages)
      let driver = try Driver(source, lane1)
      _ = try driver.create(4, bytes: Extent.bytes + 8192)
      try driver.write(firstPages, to: .segment(4), at: Extent.bytes)
      let files = try source.summary()
      #expect(message { _ = try location.open(device: "/dev/test", access: .write) }.contains("fscluster format"))

      #expect(try location.move(to: device, owner: owner, freshID: deviceID) == Extent.bytes + 3 * 8192)
      #expect(try reopened(device.crashed(after: device.history.count, .cacheIsLost)).summary() == files)
      #expect(location.isOnDevice)
      #expect(try FileSystem.list(data + "/lane-1").isEmpty)
      #expect(message { _ = try location.open(device: nil, access: .write) }.contains("are on a device"))
      #expect(message { _ = try location.open(device: "/dev/null", access: .write) }.contains("neither a block device"))
    }
  }

  @Test func anInterruptedMoveIsRepeatedWithTheCurrentFiles() throws {
    try withDataDirectory { data in
      let (source, location, device) = (DirectoryVolume(data), VolumeLocation(data: data), MemoryDevice(extents: 64))
      _ = try location.move(to: device, owner: owner, freshID: deviceID)
      // The state before the commit, after which the node has run from the directory again.
      try source.addLane(lane0, pages: firstPages + firstPages)
      #expect(location.isInDirectory && !location.isOnDevice)
      let files = try source.summary()
      _ = try location.move(to: device, owner: owner, freshID: 5)
      #expect(try reopened(device).summary() == files)
    }
  }

  @Test func aDeviceOfAnotherNodeOrASmallOneIsRejectedUnchanged() throws {
    let used = MemoryDevice(extents: 64)
    _ = try formatted(used)
    let damaged = MemoryDevice(extents: 64, history: used.history)
    for offset in MirroredRecord.copyOffsets { damaged.flipBit(at: offset + 40) }
    let cases = [
      (used, "holds the data of node n3"), (damaged, "holds FileStore data, but its label is corrupt"),
      (MemoryDevice(extents: 8), "has 32 MiB, but this node needs at least 140 MiB"),
    ]
    try withDataDirectory { data in
      for (device, expected) in cases {
        let operations = device.history.count
        #expect(
          message { _ = try VolumeLocation(data: data).move(to: device, owner: owner, freshID: 5) }.contains(expected))
        #expect(device.history.count == operations)
        let names = try FileSystem.list(data)
        #expect(names == ["lane-0"])
      }
    }
  }
}
