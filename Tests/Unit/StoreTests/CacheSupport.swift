// Support for the tests of caches that exchange frames.

import FSPrimitives
import Synchronization
import Testing

@testable import FSStore

/// A page file whose rows each fill one overflow page, so that reading a row needs one frame.
enum PagedRows {
  static let count = 2_400
  private static let padding = filled(8_000, 1)

  static let file: [UInt8] = {
    do {
      let harness = try Harness()
      try harness.create()
      for row in 0..<count { try harness.put(numbered(row), value(row)) }
      try harness.checkpoint()
      return harness.disk.current
    } catch { fatalError("could not build the page file: \(error)") }
  }()

  static func value(_ row: Int) -> [UInt8] { numbered(row) + padding }

  static func open(frames: Int, memory: PageMemory = .plain) throws -> Harness {
    var limits = defaultLimits()
    limits.framesMax = frames
    limits.memory = memory
    return try Harness(VirtualDisk(file), limits: limits)
  }
}

extension Harness {
  var cache: PageCache { PageCache(store) }

  /// Reads and checks rows of `PagedRows`. Returns the number of pages that it has loaded.
  @discardableResult
  func read(_ rows: Range<Int>) throws -> Int {
    let before = loads
    for row in rows where try get(numbered(row))?.isEqual(to: PagedRows.value(row)) != true {
      Issue.record("row \(row) is wrong")
    }
    return loads - before
  }
}

/// One lane's page memory on a simulated NUMA node. It traps if the lane allocates more frames than it has.
final class LaneMemory: Sendable {
  let addresses: Range<UInt>
  private let numaNode: Int
  private let usedBytes = Atomic<UInt>(0)

  init(frames: Int, numaNode: Int = 0) {
    let start = UInt(bitPattern: UnsafeMutableRawPointer.allocate(byteCount: frames * pageBytes, alignment: 4096))
    addresses = start..<start + UInt(frames * pageBytes)
    self.numaNode = numaNode
  }

  deinit { UnsafeMutableRawPointer(bitPattern: addresses.lowerBound)?.deallocate() }

  var forPages: PageMemory {
    PageMemory(
      allocate: { count, _ in self.take(UInt(count)) }, deallocate: { _, _ in },
      region: PageMemory.Region(addresses: addresses, numaNode: numaNode))
  }

  private func take(_ count: UInt) -> UnsafeMutableRawPointer {
    let start = addresses.lowerBound + usedBytes.add(count, ordering: .relaxed).oldValue
    guard start + count <= addresses.upperBound, let block = UnsafeMutableRawPointer(bitPattern: start) else {
      fatalError("a lane has allocated more than its share")
    }
    return block
  }

  func contains(_ frame: UnsafeMutableRawPointer) -> Bool { addresses.contains(UInt(bitPattern: frame)) }
}

extension FrameChunk {
  /// Overwrites the frames, as their next owner would.
  func overwritten() -> FrameChunk {
    for frame in frames { frame.storeBytes(of: SIMD64<UInt8>(repeating: 0xA5), as: SIMD64<UInt8>.self) }
    return self
  }
}
