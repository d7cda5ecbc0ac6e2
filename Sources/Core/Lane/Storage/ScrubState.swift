import FSJournal
import FSPrimitives
import FSStore

/// The progress of scrubbing.
package struct ScrubState {
  enum Phase: Equatable {
    case off
    case waiting
    case pages
    case log
  }

  var phase: Phase
  var pages = PageScrub()
  var log = LogScrub()
  var pace: ScrubPace
  var readsInFlight = 0
  /// When the next step is due.
  package var nextAt: Instant
  /// Damaged pages that are rewritten elsewhere as soon as there is enough memory and disk space.
  var rewrites: [PageScrubDamage] = []
  package var finishedAt: Instant?

  init(every time: Nanoseconds, now: Instant) {
    phase = time == .zero ? .off : .pages
    pace = ScrubPace(begunAt: now, time: time)
    nextAt = time == .zero ? .never : now
  }
}

/// Schedules the reads of a scrub pass.
struct ScrubPace: Equatable {
  var begunAt: Instant
  /// The target duration of a pass.
  var time: Nanoseconds
  var doneBytes: UInt64 = 0
  /// The time and the size of the last read that was issued.
  var issuedAt = Instant.zero
  var issuedBytes: UInt64 = 0

  /// Returns when the next read is due. The rest of the `total` bytes is spread evenly over the remaining time, at no
  /// more than `rate` bytes per second.
  func due(of total: UInt64, rate: UInt64) -> Instant {
    guard doneBytes > 0 else { return begunAt }
    let left = (begunAt + time) - issuedAt
    let part = Double(issuedBytes) / Double(max(total, doneBytes) - doneBytes + max(1, issuedBytes))
    let byTime = issuedAt + Nanoseconds(UInt64(Double(left.rawValue) * part))
    let byRate = issuedAt + Nanoseconds(bytes: Int(issuedBytes), perSecond: rate)
    return max(byTime, byRate)
  }

  /// The longest sleep between two checks, because the amount of data to read can change.
  var waitMax: Nanoseconds { Nanoseconds(time.rawValue / 64) }

  mutating func note(issued bytes: UInt64, at now: Instant) {
    doneBytes += bytes
    (issuedAt, issuedBytes) = (now, bytes)
  }
}

/// A request to read from disk, bypassing all caches. Pass it back with the decrypted bytes (`Node.scrubbed`).
package enum ScrubRead: Hashable, Sendable {
  case page(PageScrubRead)
  case log(LogScrubRead)
}

/// How detected damage was handled.
package enum ScrubOutcome: Equatable, Sendable {
  /// The page's content is in memory and will be written elsewhere.
  case repairing
  /// The next checkpoint rewrites the page. After a second checkpoint, nothing references the damaged copy.
  case rewritten
  /// Nothing references the page any more.
  case gone
  /// The page has moved within its tree. The next pass finds it again.
  case later
  /// The replica is corrupt and is rebuilt from the leader.
  case replicaCorrupt
  /// The node is out of service.
  case fatal
}

/// The progress of scrubbing, as shown in the node's status.
package struct ScrubStatus: Equatable, Sendable {
  package enum State: UInt8, Sendable { case off, waiting, running }

  package var state = State.off
  /// The progress of the current pass.
  package var percent: UInt64 = 0
  package var passes: UInt64 = 0
  /// The time since the last pass finished; nil if none has finished since startup.
  package var timeSinceLastPass: Nanoseconds?
  package var damage: UInt64 = 0
  package var rewritten: UInt64 = 0

  package init() {}
}
