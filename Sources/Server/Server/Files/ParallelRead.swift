import FSJournal
import FSRing
import FSVolume
import Glibc

/// Performs one large read at a time as several concurrent reads. Used at startup, when nothing else uses a ring.
///
/// The kernel owns the target memory until `finish` returns.
final class ParallelRead {
  /// A disk completes four reads of this size almost as fast as one.
  private static let partBytes = 1 << 20
  private static let partsMax = 16

  private let ring: Ring
  private var parts: [Transfer] = []

  init() throws(RingError) { ring = try Ring(entries: Self.partsMax) }

  func begin(_ file: StoredFile, at offset: UInt64, into target: UnsafeMutableRawBufferPointer) {
    precondition(parts.isEmpty, "one read at a time")
    precondition(target.count <= Self.partBytes * Self.partsMax, "as many parts as the ring has entries")
    let channel = file.channel(on: ring)
    Allocator.preferHugePages(target)
    for start in stride(from: 0, to: target.count, by: Self.partBytes) {
      let part = UnsafeMutableRawBufferPointer(rebasing: target[start..<min(start + Self.partBytes, target.count)])
      parts.append(Transfer(reading: part, from: channel, at: offset + UInt64(start)))
      parts[parts.count - 1].submit(to: ring, token: UInt64(parts.count - 1))
    }
    ring.submit()
  }

  /// Waits for all parts to complete, even if one has failed.
  func finish() throws(JournalReadError) {
    var (open, failure) = (parts.count, Int32(0))
    while open > 0 {
      for completion in ring.wait(until: nil) {
        let part = Int(completion.token)
        switch parts[part].advance(completion.result) {
        case .inProgress:
          parts[part].submit(to: ring, token: completion.token)
          continue
        case .complete: break
        case .failed(let errno): failure = errno
        }
        open -= 1
      }
    }
    parts.removeAll(keepingCapacity: true)
    if failure != 0 { throw JournalReadError(errno: failure) }
  }
}
