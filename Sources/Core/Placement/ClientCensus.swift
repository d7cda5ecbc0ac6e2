import FSPrimitives

/// The transactions that one node's sessions have run in a database since the node's previous measurement.
package struct ClientLoad: Equatable, Sendable {
  /// A node measures only its busiest databases.
  package static let countMax = 64

  /// The shard of the database's colocation group.
  package var shard: ShardID
  package var transactions: UInt32

  package init(shard: ShardID, transactions: UInt32) {
    self.shard = shard
    self.transactions = transactions
  }
}

/// The node on which most of a database's clients are. Balancing leaves the database's leader and its replica there.
package struct ClientHome: Equatable, Sendable {
  package var node: NodeID
  /// The node's share of the transactions in the last period, and its transactions per second.
  package var percent: Int
  package var rate: Int
  /// Whether the node has been dominant in all recent periods, so that the leader should move to it.
  package var attractsLeader: Bool

  package init(node: NodeID, percent: Int, rate: Int, attractsLeader: Bool) {
    self.node = node
    self.percent = percent
    self.rate = rate
    self.attractsLeader = attractsLeader
  }
}

/// Counts each database's transactions by the node whose sessions run them, and finds its home (Docs/Decisions/0199).
///
/// A node is *dominant* in a period if it runs nine tenths of the transactions. It becomes the home after three such periods in a
/// row, and stays so until its share falls below a half, or the database has been quiet for long. The gap between the two shares
/// keeps a load near either of them from moving the leader back and forth.
package struct ClientCensus: Sendable {
  private struct Record {
    /// The transactions of this period.
    var counts: [(node: NodeID, transactions: Int)] = []
    /// The dominant node of the last period, and the number of periods in a row for which it has been.
    var streak: (node: NodeID, periods: Int)?
    var home: ClientHome?
    var quietPeriods = 0
  }

  private static let dominantPercent = 90
  private static let stayingPercent = 50
  private static let dominantPeriods = 3
  private static let quietPeriodsMax = 60
  private static let recordsMax = 4_096

  /// Iterated only where the order does not matter.
  private var records: [ShardID: Record] = [:]
  private var begunAt: Instant

  package init(at now: Instant) { begunAt = now }

  package func home(of shard: ShardID) -> ClientHome? { records[shard]?.home }

  /// Whether the node is the home of a database that is in use.
  package func attractsLeaders(_ node: NodeID) -> Bool {
    records.values.contains { $0.home?.node == node && $0.home?.attractsLeader == true }
  }

  package mutating func count(_ load: ClientLoad, at node: NodeID) {
    guard records[load.shard] != nil || records.count < Self.recordsMax else { return }
    var record = records[load.shard] ?? Record()
    if let index = record.counts.firstIndex(where: { $0.node == node }) {
      record.counts[index].transactions += Int(load.transactions)
    } else {
      record.counts.append((node, Int(load.transactions)))
    }
    records[load.shard] = record
  }

  /// Ends the period if it is over.
  package mutating func advance(to now: Instant, settings: PlacementSettings) {
    guard now - begunAt >= settings.clientPeriod else { return }
    let milliseconds = max(1, Int((now - begunAt).wholeMilliseconds))
    begunAt = now
    records = records.compactMapValues { Self.record(after: $0, milliseconds, rateMin: settings.clientLoadMin) }
  }

  /// Returns the record for the next period, or nil if there is nothing to remember.
  private static func record(after old: Record, _ milliseconds: Int, rateMin: Int) -> Record? {
    let total = old.counts.reduce(0) { $0 + $1.transactions }
    var new = Record()
    guard total > 0, total * 1_000 >= rateMin * milliseconds else {
      new.home = old.home
      new.home?.attractsLeader = false
      new.quietPeriods = old.quietPeriods + 1
      return new.home != nil && new.quietPeriods < quietPeriodsMax ? new : nil
    }
    func measured(_ node: NodeID, attractsLeader: Bool) -> ClientHome {
      let own = old.counts.first { $0.node == node }?.transactions ?? 0
      return ClientHome(
        node: node, percent: own * 100 / total, rate: own * 1_000 / milliseconds, attractsLeader: attractsLeader)
    }
    if let dominant = old.counts.first(where: { $0.transactions * 100 >= total * dominantPercent })?.node {
      let earlier = old.streak?.node == dominant ? old.streak?.periods ?? 0 : 0
      new.streak = (dominant, min(earlier + 1, dominantPeriods))
    }
    if let streak = new.streak, streak.periods == dominantPeriods {
      new.home = measured(streak.node, attractsLeader: true)
    } else if let node = old.home?.node, case let home = measured(node, attractsLeader: false),
      home.percent >= stayingPercent
    {
      new.home = home
    }
    return new.home != nil || new.streak != nil ? new : nil
  }
}
