import Primitives

/// A change of where rows are: a row of `fs_jobs`. Whoever leads the system's shard goes on with it. A shard is in one job at a time.
///
///     running ──► (a split: saving) ──► done
///        └─► cancelling ──► cancelled, or done where it was too late
package struct Job: Hashable, Sendable {
  package enum Kind: String, Sendable {
    /// `shard` is to have `members` as its voters; to be led by the one of `members`.
    case move, leader
    /// The rows of `shard` from `key` on go to the new shard `other`, on `members`.
    case split
    /// The rows of `other` go to its left neighbour `shard`.
    case merge
    /// The one of `members` is to lead nothing, until this is cancelled.
    case drain
  }

  package enum State: String, Sendable {
    case running, cancelling, done, cancelled
    /// Both shards serve. Until checkpoints hold the new one's rows only the parent's log leads to them: so the parent stays where it is.
    case saving
  }

  /// Given when it begins, as is `other` of a split.
  package var id: UInt64 = 0
  package var kind: Kind
  /// Zero where there is none.
  package var shard: ShardID
  package var other = ShardID(0)
  package var key: [UInt8] = []
  package var members: [TableHome.Founder]
  /// Why it was begun, and why it was given up; for people.
  package var reason: String
  package var state = State.running

  package init(_ kind: Kind, _ shard: ShardID, members: [TableHome.Founder] = [], reason: String) {
    (self.kind, self.shard, self.members, self.reason) = (kind, shard, members, reason)
  }

  package var isOver: Bool { state == .done || state == .cancelled }
  package var changesSpans: Bool { kind == .split || kind == .merge }
  package var shards: [ShardID] { [shard, other].filter { $0.rawValue > 0 } }
}

extension Job {
  var rowKey: [Value] { [.int64(Int64(id))] }

  var row: [Value] {
    [
      .string(kind.rawValue), .int64(Int64(shard.rawValue)), .int64(Int64(other.rawValue)), .bytes(key),
      TableHome.column(members), .string(reason), .string(state.rawValue),
    ]
  }

  /// Nil for what `rowKey` and `row` never give.
  init?(key: [Value], row: [Value]) {
    guard let id = key[0].count, let kind = row[0].words.flatMap(Kind.init), let shard = row[1].count,
      let other = row[2].count,
      case .bytes(let at) = row[3], let members = TableHome.founders(row[4]), members.count <= TableLimits.foundersMax,
      members.isEmpty == (kind == .merge), let reason = row[5].words, let state = row[6].words.flatMap(State.init)
    else { return nil }
    self.init(kind, ShardID(shard), members: members, reason: reason)
    (self.id, self.other, self.key, self.state) = (id, ShardID(other), at, state)
  }
}

extension Catalog {
  /// Why the job cannot begin now; nil when it can.
  package func refusal(of job: Job) -> Refusal? {
    let running = jobs.filter { !$0.isOver }
    guard running.count < TableLimits.runningJobsMax else {
      return Refusal(.conflict, "\(running.count) jobs are under way, which is the limit: repeat it in a moment.")
    }
    let rival = running.first { other in
      job.kind == .drain
        ? other.kind == .drain && other.members == job.members : other.shards.contains(where: job.shards.contains)
    }
    if let rival {
      return Refusal(
        .conflict,
        "Job \(rival.id) (\(rival.kind)) is under way there: wait, or cancel it with DELETE /v1/jobs/\(rival.id).")
    }
    if job.kind == .drain { return nil }
    guard let record = shard(job.shard), !record.isPending, !leaving.contains(record.table) else {
      return Refusal(.conflict, "Shard \(job.shard.rawValue) serves no rows: GET /v1/shards lists those that do.")
    }
    switch job.kind {
    case .split where !record.span.canSplit(at: job.key):
      return Refusal(
        .invalidArgument,
        "A shard is split at a key of at most \(ShardSpan.keyBytesMax) bytes that lies inside of it, behind its start. "
          + "This one belongs to shard \(shard(of: record.table, .at(job.key)).rawValue).")
    case .split where directory.records.count >= TableLimits.shardsMax:
      return Refusal(.tooLarge, "Tables are split into \(TableLimits.shardsMax) shards at most: merge some first.")
    case .merge where neighbour(of: record) != job.other:
      return Refusal(
        .invalidArgument, "A shard takes in the one behind it, and shard \(job.shard.rawValue) is its table's last.")
    default: return nil
    }
  }
}
