/// The unit in which a device is allocated: 4 MiB at a multiple of that size. Extent 0 holds the label.
struct Extent: Hashable, Sendable {
  static let bytes: UInt64 = 4 << 20

  let number: UInt32
  init(_ number: UInt32) { self.number = number }

  var offset: UInt64 { UInt64(number) * Self.bytes }

  /// Returns the number of extents that a file of this size occupies.
  static func count(for byteCount: UInt64) -> Int { Int(byteCount / bytes) + (byteCount % bytes == 0 ? 0 : 1) }
}

/// The free extents of a device. They are not stored: an extent is free if no label or manifest refers to it.
struct FreeExtents {
  private var free: RangeSet<UInt32>
  private(set) var count: Int

  /// Starts with all extents of a device, except for the label's.
  init(deviceBytes: UInt64) {
    let all = 1..<max(1, UInt32(clamping: deviceBytes / Extent.bytes))
    (free, count) = (RangeSet(all), all.count)
  }

  /// Marks extents as used. Returns false if one is already used or is beyond the end of the device.
  mutating func claim(_ extents: [Extent]) -> Bool {
    for run in extents.runs {
      guard RangeSet(run).isSubset(of: free) else { return false }
      free.remove(contentsOf: run)
      count -= run.count
    }
    return true
  }

  /// Takes the first run that is long enough, or else the lowest extents. Returns nil if there are too few.
  mutating func take(_ wanted: Int) -> [Extent]? {
    guard wanted <= count else { return nil }
    let runs = free.ranges.first { $0.count >= wanted }.map { [$0] } ?? Array(free.ranges)
    let extents = runs.joined().prefix(wanted).map { Extent($0) }
    let wereFree = claim(extents)
    precondition(wereFree, "only free extents are taken")
    return extents
  }

  mutating func release(_ extents: [Extent]) {
    for run in extents.runs {
      precondition(RangeSet(run).isDisjoint(free), "an extent is released once")
      free.insert(contentsOf: run)
      count += run.count
    }
  }
}

extension [Extent] {
  /// The extents as ranges of consecutive numbers, in the same order.
  var runs: [Range<UInt32>] {
    var runs: [Range<UInt32>] = []
    for extent in self {
      if let last = runs.last, last.upperBound == extent.number {
        runs[runs.count - 1] = last.lowerBound..<extent.number + 1
      } else {
        runs.append(extent.number..<extent.number + 1)
      }
    }
    return runs
  }
}
