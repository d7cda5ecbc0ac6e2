import FSPrimitives
import FSRaft
import FSTables

/// Combines the lanes' reports into an upper bound on the last change of each shard.
///
/// Only the *current* reports count: those that were requested after some timestamp T was issued. A shard has no change
/// between `Rest.since` and T if all of this holds:
///
/// - Its leader is at rest. Every later command of that leader then gets a timestamp after T.
/// - A majority of its voters is in the leader's term. Any other leader is then elected after T was issued.
/// - It has the span epoch that the catalog records. Otherwise the catalog does not say where its rows are.
///
/// The shards are sorted by that bound, so finding the changed ones does not visit the others.
package struct ChangeMap {
  private struct Source {
    var incarnation: Incarnation
    var position: ChangeReport.Position
    /// Never iterated.
    var entries: [ShardID: ChangeReport.Entry] = [:]
  }

  private struct Rank: Comparable, Sendable {
    let bound: Timestamp
    let shard: ShardID

    static func < (a: Rank, b: Rank) -> Bool { (a.bound, a.shard) < (b.bound, b.shard) }
  }

  /// The bound of a shard that has to be polled.
  private static let unbounded = Timestamp(.max)

  /// Neither dictionary is iterated.
  private var sources: [NodeID: Source] = [:]
  private var shards: [ShardID: (spanEpoch: UInt64, bound: Timestamp)] = [:]
  private var ranking = SortedMap<Rank, ShardID>()
  private var current: [NodeID] = []
  /// The shards whose bounds are out of date. Nil stands for all.
  private var outdated: [ShardID]?

  /// Returns where the next report of a lane should start.
  func position(of node: NodeID) -> ChangeReport.Position { sources[node]?.position ?? ChangeReport.Position() }

  /// Adds a lane's report. If it does not continue the earlier ones, forgets those and returns false.
  mutating func add(_ report: ChangeReport, of node: NodeID) -> Bool {
    if sources[node]?.position != report.start || sources[node]?.incarnation != report.incarnation {
      forget(node)
      guard report.start.count == 0 else { return false }
      sources[node] = Source(incarnation: report.incarnation, position: report.start)
    }
    sources[node]?.position.count += UInt64(report.entries.count)
    for entry in report.entries {
      sources[node]?.entries[entry.shard] = entry
      outdated?.append(entry.shard)
    }
    return true
  }

  mutating func forget(_ node: NodeID) {
    sources[node] = nil
    outdated = nil
  }

  /// Sets the shards of the catalog.
  mutating func setShards(_ records: [(id: ShardID, spanEpoch: UInt64)]) {
    shards = [:]
    ranking = SortedMap()
    outdated = nil
    for record in records {
      shards[record.id] = (record.spanEpoch, Self.unbounded)
      ranking[Rank(bound: Self.unbounded, shard: record.id)] = record.id
    }
  }

  /// Brings the bounds up to date. `nodes` are the lanes whose reports are current.
  mutating func evaluate(current nodes: [NodeID]) {
    if nodes != current { outdated = nil }
    current = nodes
    for shard in outdated ?? ranking.values {
      guard let known = shards[shard] else { continue }
      let bound = bound(of: shard, spanEpoch: known.spanEpoch)
      guard bound != known.bound else { continue }
      ranking[Rank(bound: known.bound, shard: shard)] = nil
      ranking[Rank(bound: bound, shard: shard)] = shard
      shards[shard]?.bound = bound
    }
    outdated = []
  }

  private func bound(of shard: ShardID, spanEpoch: UInt64) -> Timestamp {
    for node in current {
      guard let entry = sources[node]?.entries[shard], let rest = entry.rest, rest.spanEpoch == spanEpoch else {
        continue
      }
      let confirmations = rest.voters.count { term(of: $0, in: shard) == entry.term }
      if 2 * confirmations > rest.voters.count { return rest.since }
    }
    return Self.unbounded
  }

  private func term(of voter: Member, in shard: ShardID) -> Term? {
    guard current.contains(voter.node), let source = sources[voter.node], source.incarnation == voter.incarnation else {
      return nil
    }
    return source.entries[shard]?.term
  }

  package func mayHaveChanged(_ shard: ShardID, after timestamp: Timestamp) -> Bool {
    shards[shard]?.bound ?? Self.unbounded > timestamp
  }

  /// Returns the shards that may have a change after the timestamp.
  package func shards(changedAfter timestamp: Timestamp) -> [ShardID] {
    ranking.values(from: Rank(bound: timestamp + 1, shard: ShardID(0)))
  }
}
