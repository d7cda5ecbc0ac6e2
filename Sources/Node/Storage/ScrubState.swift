import FSJournal
import FSPrimitives
import FSStore

/// What scrubbing is at.
struct ScrubState {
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
  var nextAt: Instant
  /// Damaged pages that get another place as soon as memory and disk have room for that.
  var rewrites: [PageScrubDamage] = []
  var finishedAt: Instant?

  init(every time: Nanoseconds, now: Instant) {
    phase = time == .zero ? .off : .pages
    pace = ScrubPace(begunAt: now, time: time)
    nextAt = time == .zero ? .never : now
  }
}

/// When the next read of a pass is due.
struct ScrubPace: Equatable {
  var begunAt: Instant
  /// What a pass may take.
  var time: Nanoseconds
  var doneBytes: UInt64 = 0
  /// The last order, and the bytes that it was about.
  var orderedAt = Instant.zero
  var orderedBytes: UInt64 = 0

  init(begunAt: Instant, time: Nanoseconds) {
    self.begunAt = begunAt
    self.time = time
  }

  /// What is left of `total` bytes is spread evenly over what is left of the time; never faster than `rate` bytes a second.
  func due(of total: UInt64, rate: UInt64) -> Instant {
    guard doneBytes > 0 else { return begunAt }
    let left = (begunAt + time) - orderedAt
    let part = Double(orderedBytes) / Double(max(total, doneBytes) - doneBytes + max(1, orderedBytes))
    let byTime = orderedAt + Nanoseconds(UInt64(Double(left.rawValue) * part))
    let byRate = orderedAt + Nanoseconds(bytes: Int(orderedBytes), perSecond: rate)
    return max(byTime, byRate)
  }

  /// So long nobody sleeps: how much there is to read may change.
  var waitMax: Nanoseconds { Nanoseconds(time.rawValue / 64) }

  mutating func note(ordered bytes: UInt64, at now: Instant) {
    doneBytes += bytes
    (orderedAt, orderedBytes) = (now, bytes)
  }
}

/// An order to read from the disk, past all memory. Hand it back with the bytes, decrypted (`Node.scrubbed`).
package enum ScrubRead: Hashable, Sendable {
  case page(PageScrubRead)
  case log(LogScrubRead)
}

/// What became of damage.
package enum ScrubOutcome: Equatable, Sendable {
  /// Its content is in memory and will be written to another place.
  case mending
  /// A checkpoint writes it anew; after the second one nothing leads to the damage.
  case rewritten
  /// Nothing leads there any more.
  case gone
  /// It has moved in its tree: the next pass meets it again.
  case later
  /// The state of its shard is lost on this node, and comes anew from the leader.
  case stateLost
  /// The node serves no more.
  case fatal
}

/// For status answers.
package struct ScrubStatus: Equatable, Sendable {
  package enum State: UInt8, Sendable { case off, waiting, running }

  package var state = State.off
  /// Of the pass under way.
  package var percent: UInt64 = 0
  package var passes: UInt64 = 0
  /// Since the last finished pass; nil: none has finished since the start.
  package var finishedBefore: Nanoseconds?
  package var damage: UInt64 = 0
  package var rewritten: UInt64 = 0

  package init() {}
}
