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
    /// The role that has ended its use, and the name of its database. Each is empty if it is not known.
    package var role: String
    package var database: String

    package init(
      retiredAt: Timestamp, seenAt: Instant, bytes: UInt64, shards: Int = 0, role: String = "", database: String = ""
    ) {
      self.retiredAt = retiredAt
      self.seenAt = seenAt
      self.bytes = bytes
      self.shards = shards
      self.role = role
      self.database = database
    }
  }

  package var time: Nanoseconds
  /// The number of stored tables in each database, and the total size in all of them.
  package var count: Int
  package var bytes: UInt64

  /// Each shard is a Raft group, and counts against the cluster's limit. The table that reaches this number is still kept.
  private static let shardsMax = 1_000

  package init(time: Nanoseconds = .zero, count: Int = 0, bytes: UInt64 = 0) {
    self.time = time
    self.count = count
    self.bytes = bytes
  }

  /// Returns for each candidate whether it can stay. One that is too large displaces no other.
  ///
  /// The roles share the limits by dominant resource fairness (Ghodsi et al., NSDI 2011), and so do the databases of one role. So of
  /// n roles, none loses a table while it uses at most an n-th of each limit. A role loses its oldest tables in a database first.
  package func admitted(_ candidates: [Candidate], at now: Instant) -> [Bool] {
    let eligible = candidates.indices.filter { now < candidates[$0].seenAt + time && candidates[$0].bytes <= bytes }
    let newestFirst = eligible.sorted { (candidates[$0].retiredAt, $0) > (candidates[$1].retiredAt, $1) }
    let withinRoles = ordered(newestFirst, of: candidates) { [$0.role, $0.database] }
    var stays = [Bool](repeating: false, count: candidates.count)
    var used = Usage()
    for position in ordered(withinRoles, of: candidates, bySharesOf: { [$0.role] }) {
      let candidate = candidates[position]
      guard used.counts[candidate.database, default: 0] < count, candidate.bytes <= bytes - used.bytes else { continue }
      guard candidate.shards == 0 || used.shards < Self.shardsMax else { continue }
      used.add(candidate)
      stays[position] = true
    }
    return stays
  }

  private struct Usage {
    /// By database. Never iterated.
    var counts: [String: Int] = [:]
    var largestCount = 0
    var bytes: UInt64 = 0
    var shards = 0

    mutating func add(_ candidate: Candidate) {
      let count = counts[candidate.database, default: 0] + 1
      counts[candidate.database] = count
      largestCount = max(largestCount, count)
      bytes += candidate.bytes
      shards += candidate.shards
    }
  }

  /// Sorts positions by the largest fraction of any limit that a candidate and the earlier ones of its holder use together. The
  /// candidates of one holder keep their order.
  private func ordered(_ positions: [Int], of candidates: [Candidate], bySharesOf holder: (Candidate) -> [String])
    -> [Int]
  {
    // Never iterated.
    var usages: [[String]: Usage] = [:]
    var shares: [Double] = []
    for position in positions {
      let key = holder(candidates[position])
      var usage = usages.removeValue(forKey: key) ?? Usage()
      usage.add(candidates[position])
      let ofCount = Double(usage.largestCount) / Double(max(count, 1))
      let ofBytes = Double(usage.bytes) / Double(max(bytes, 1))
      let ofShards = Double(usage.shards) / Double(Self.shardsMax)
      shares.append(max(ofCount, ofBytes, ofShards))
      usages[key] = usage
    }
    return positions.indices.sorted { (shares[$0], $0) < (shares[$1], $1) }.map { positions[$0] }
  }
}
