import FSPrimitives

/// The timing of a healthy SSD. `VirtualDisk` has the contents.
///
/// Every read takes `readTime`. Up to `queueDepth` reads overlap, and further ones wait in the order of their submission. For example,
/// 100 pages that are requested together take four read times, and a page that is requested after them waits for three.
/// Writes go to the device's cache, and do not delay reads.
struct SolidStateDisk {
  static let queueDepth = 32
  private static let writeTime = Nanoseconds.microseconds(300)
  private static let syncTime = Nanoseconds.milliseconds(2)
  /// The time to transfer one byte of the log, which amounts to 1 GB/s.
  private static let nanosecondsPerByte: UInt64 = 1

  var readTime: Nanoseconds
  private(set) var pagesRead = 0
  /// The ends of the last `queueDepth` reads, as a ring. The earliest is at `nextSlot`.
  private var readEnds = [Instant](repeating: .zero, count: queueDepth)
  private var nextSlot = 0

  init(readTime: Nanoseconds) { self.readTime = readTime }

  /// The time at which all reads that have been submitted are complete.
  var readsEndAt: Instant { readEnds[(nextSlot + Self.queueDepth - 1) % Self.queueDepth] }

  /// Submits an operation, and returns the time of its completion.
  mutating func submit(_ operation: DiskCompletion, at now: Instant) -> Instant {
    switch operation {
    case .pageRead:
      pagesRead += 1
      return read(at: now)
    case .scrubRead: return read(at: now)
    case .logRead(_, _, _, let count): return read(at: now) + Self.transferTime(bytes: count)
    case .logWritten(_, _, _, let bytes): return now + Self.writeTime + Self.transferTime(bytes: bytes.count)
    case .segmentPrepared(_, let bytes, let isFresh):
      return now + Self.syncTime + Self.transferTime(bytes: isFresh ? Int(bytes) : 0)
    case .checkpointWrite(.page), .checkpointWrite(.superblock), .peersWritten: return now + Self.writeTime
    case .checkpointWrite(.sync), .checkpointWrite(.grow), .checkpointWrite(.shrink): return now + Self.syncTime
    }
  }

  private static func transferTime(bytes: Int) -> Nanoseconds { Nanoseconds(UInt64(bytes) * nanosecondsPerByte) }

  private mutating func read(at now: Instant) -> Instant {
    let end = max(now, readEnds[nextSlot]) + readTime
    readEnds[nextSlot] = end
    nextSlot = (nextSlot + 1) % Self.queueDepth
    return end
  }
}
