import DequeModule
import FSPrimitives

/// Remembers since when a replica's committed entries have been waiting to be applied (Docs/Decisions/0288).
///
/// An entry counts as committed once this replica knows that it is. Entries that are committed at about the same time share a
/// mark, so the memory does not depend on the length of the backlog. A backlog with one mark needs no allocation.
///
///     update(committed: 7, applied: 4, at: 10 ms)    marks: 5…7 at 10 ms
///     update(committed: 9, applied: 4, at: 30 ms)    marks: 5…7 at 10 ms, 8…9 at 30 ms    age(at: 35 ms) is 25 ms
///     update(committed: 9, applied: 7, at: 40 ms)    marks: 8…9 at 30 ms                  three entries have waited for 30 ms
///
/// Invariant: the marks are in the order of their indexes and of their times, and all end after `appliedIndex`.
package struct ApplyDelay {
  /// The entries after the previous mark, up to `through`. The first of them was committed at `committedAt`.
  private struct Mark {
    var through: LogIndex
    let committedAt: Instant
  }

  /// Entries join the newest mark while its age is at most this fraction of the backlog's. That bounds the error of a delay.
  private static let precisionDivisor: UInt64 = 16
  private static let laterMarksMax = 255

  private var oldest: Mark?
  private var later: Deque<Mark> = []
  /// Meaningful only while there is a mark.
  private var appliedIndex = LogIndex.zero

  /// Returns how long the oldest unapplied entry has been committed, or zero if all committed entries are applied.
  package func age(at now: Instant) -> Nanoseconds { oldest.map { now - $0.committedAt } ?? .zero }

  /// Follows the replica's indexes, and records the delay of each entry that has been applied since the previous call.
  @inline(__always)
  mutating func update(committed: LogIndex, applied: LogIndex, at now: Instant, delays: inout DecimalHistogram) {
    if oldest != nil, applied > appliedIndex { noteApplied(through: applied, at: now, delays: &delays) }
    guard committed > applied else { return }
    appliedIndex = applied
    if oldest == nil {
      oldest = Mark(through: committed, committedAt: now)
    } else {
      noteCommitted(through: committed, at: now)
    }
  }

  private mutating func noteApplied(through applied: LogIndex, at now: Instant, delays: inout DecimalHistogram) {
    while let mark = oldest, applied > appliedIndex {
      let last = min(applied, mark.through)
      delays.record(now - mark.committedAt, times: last.rawValue - appliedIndex.rawValue)
      appliedIndex = last
      if last == mark.through { oldest = later.popFirst() }
    }
  }

  private mutating func noteCommitted(through committed: LogIndex, at now: Instant) {
    guard let newest = later.last ?? oldest, committed > newest.through else { return }
    let isRecent = (now - newest.committedAt).rawValue <= age(at: now).rawValue / Self.precisionDivisor
    if !isRecent, later.count < Self.laterMarksMax {
      later.append(Mark(through: committed, committedAt: now))
    } else if later.isEmpty {
      oldest?.through = committed
    } else {
      later[later.count - 1].through = committed
    }
  }

  /// Frees the buffer that a past backlog has left.
  mutating func releaseBuffer() { if later.isEmpty { later = [] } }
}
