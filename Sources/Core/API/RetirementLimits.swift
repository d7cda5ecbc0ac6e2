import FSPrimitives

/// Bounds the storage that is kept after its table was dropped, truncated or rewritten (Docs/Decisions/0312). The default keeps none.
package struct RetirementLimits: Equatable, Sendable {
  /// A stored table that is kept.
  package struct Candidate: Sendable {
    /// The commit that has ended its use.
    package var retiredAt: Timestamp
    /// When this process learned of that.
    package var seenAt: Instant
    package var bytes: UInt64
    /// The shards that exist only for this table.
    package var shards: Int

    package init(retiredAt: Timestamp, seenAt: Instant, bytes: UInt64, shards: Int = 0) {
      self.shards = shards
      self.retiredAt = retiredAt
      self.seenAt = seenAt
      self.bytes = bytes
    }
  }

  package var time: Nanoseconds
  /// The number of stored tables, and their total size.
  package var count: Int
  package var bytes: UInt64

  /// Each shard is a Raft group, and counts against the cluster's limit. The table that reaches this number is still kept.
  private static let shardsMax = 1_000

  package init(time: Nanoseconds = .zero, count: Int = 0, bytes: UInt64 = 0) {
    self.time = time
    self.count = count
    self.bytes = bytes
  }

  /// Returns for each candidate whether it can stay. The most recent ones are preferred, and one that is too large displaces no other.
  package func admitted(_ candidates: [Candidate], at now: Instant) -> [Bool] {
    var stays = [Bool](repeating: false, count: candidates.count)
    var left = self
    var shards = 0
    for position in candidates.indices.sorted(by: { (candidates[$0].retiredAt, $0) > (candidates[$1].retiredAt, $1) }) {
      let candidate = candidates[position]
      guard now < candidate.seenAt + time, left.count > 0, candidate.bytes <= left.bytes else { continue }
      guard candidate.shards == 0 || shards < Self.shardsMax else { continue }
      shards += candidate.shards
      left.count -= 1
      left.bytes -= candidate.bytes
      stays[position] = true
    }
    return stays
  }
}
