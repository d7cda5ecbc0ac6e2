import FSPrimitives
import FSSchema

/// A change to the placement of shards, stored as a row of `fs_jobs`. The current leader of the system shard drives it.
/// A shard takes part in at most one job at a time.
///
///     running ──► (split, detach: saving) ──► done
///        └─► cancelling ──► cancelled, or done if it was too late
package struct Job: Hashable, Sendable {
  package enum Kind: String, Sendable {
    /// `move` makes `members` the voters of `shard`. `leader` transfers its leadership to the single entry of
    /// `members`.
    case move, leader
    /// Moves the rows of `shard` from `key` onward to the new shard `other`, whose replicas are `members`.
    case split
    /// Moves the colocated table with the row prefix `key` from `shard` to the new shard `other`, like a split.
    case detach
    /// Moves the rows of `other` into its left neighbour `shard`.
    case merge
    /// Keeps all leadership off the single entry of `members` until the job is cancelled.
    case drain
  }

  package enum State: String, Sendable {
    case running, cancelling, done, cancelled
    /// Both shards of a split are serving. Until checkpoints contain the new shard's rows, only the parent's log can
    /// recover them, so the parent must not move.
    case saving
  }

  /// Assigned when the job starts, as is `other` for a split or detach.
  package var id: UInt64 = 0
  package var kind: Kind
  /// Zero if the job has no shard.
  package var shard: ShardID
  package var other = ShardID(0)
  package var key: [UInt8] = []
  package var members: [InitialPlacement.InitialVoter]
  /// A human-readable explanation of why the job was started or cancelled.
  package var reason: String
  package var state = State.running
  /// Whether an operator started the job.
  package var isManual = false

  package init(_ kind: Kind, _ shard: ShardID, members: [InitialPlacement.InitialVoter] = [], reason: String) {
    (self.kind, self.shard, self.members, self.reason) = (kind, shard, members, reason)
  }

  package var isOver: Bool { state == .done || state == .cancelled }
  package var createsShard: Bool { kind == .split || kind == .detach }
  package var changesSpans: Bool { createsShard || kind == .merge }
  /// The table that the job detaches.
  package var detachedTable: TableID? {
    kind == .detach && key.count == StateKey.rowPrefixBytes ? StateKey.table(of: key) : nil
  }
  package var shards: [ShardID] { [shard, other].filter { $0.rawValue > 0 } }
}

extension Job {
  var rowKey: [Value] { [.int64(Int64(id))] }

  var row: [Value] {
    [
      .string(kind.rawValue), .int64(Int64(shard.rawValue)), .int64(Int64(other.rawValue)), .bytes(key),
      InitialPlacement.column(members), .string(reason), .string(state.rawValue), .bool(isManual),
    ]
  }

  /// Decodes a row. Returns nil if it is malformed.
  init?(key: [Value], row: [Value]) {
    guard let id = key[0].count, let kind = row[0].stringValue.flatMap(Kind.init), let shard = row[1].count,
      let other = row[2].count,
      case .bytes(let at) = row[3], let members = InitialPlacement.initialVoters(row[4]),
      members.count <= TableLimits.initialVotersMax,
      members.isEmpty == (kind == .merge), let reason = row[5].stringValue,
      let state = row[6].stringValue.flatMap(State.init)
    else { return nil }
    self.init(kind, ShardID(shard), members: members, reason: reason)
    (self.id, self.other, self.key, self.state) = (id, ShardID(other), at, state)
    isManual = row[7] == .bool(true)
  }
}

extension Catalog {
  /// Returns the reason why the job cannot start now, or nil if it can.
  package func rejection(of job: Job) -> Rejection? {
    let running = jobs.filter { !$0.isOver }
    guard running.count < TableLimits.runningJobsMax else {
      return Rejection(.conflict, "The limit of \(running.count) running jobs is reached: retry shortly.")
    }
    let rival = running.first { other in
      job.kind == .drain
        ? other.kind == .drain && other.members == job.members : other.shards.contains(where: job.shards.contains)
    }
    if let rival {
      return Rejection(
        .conflict,
        "Job \(rival.id) (\(rival.kind)) is running there: wait, or cancel it with DELETE /v1/jobs/\(rival.id).")
    }
    if job.kind == .drain { return nil }
    guard let record = shard(job.shard), !record.isPending, !dropping.contains(record.table) else {
      return Rejection(.conflict, "Shard \(job.shard.rawValue) serves no rows: GET /v1/shards lists those that do.")
    }
    switch job.kind {
    case _ where job.changesSpans && isRetained(record.table):
      return Rejection(.conflict, "The table of shard \(job.shard.rawValue) was dropped.")
    case .detach where !mayDetach(job.key, from: job.shard):
      return Rejection(
        .invalidArgument,
        "The table is not colocated in shard \(job.shard.rawValue). GET /v1/shards shows where each table is.")
    case .split where isShared(job.shard), .merge where isShared(job.shard):
      return Rejection(
        .invalidArgument,
        "Shard \(job.shard.rawValue) is shared by colocated tables and is not divided by key: detach the table first.")
    case .split where table(record.table)?.name == KeyValueTable.leasesName:
      return Rejection(.invalidArgument, "The table of leases cannot be split, because one leader keeps them all.")
    case .split where !record.span.canSplit(at: job.key):
      return Rejection(
        .invalidArgument,
        "The split key must have at most \(ShardSpan.keyBytesMax) bytes and lie inside the shard, after its start. "
          + "This key belongs to shard \(shard(of: record.table, .at(job.key)).rawValue).")
    case _ where job.createsShard && directory.records.count >= TableLimits.shardsMax:
      return Rejection(.tooLarge, "The limit of \(TableLimits.shardsMax) shards is reached: merge some first.")
    case .merge where neighbour(of: record) != job.other:
      return Rejection(
        .invalidArgument, "A shard merges with the next one, but shard \(job.shard.rawValue) is its table's last.")
    default: return nil
    }
  }
}
