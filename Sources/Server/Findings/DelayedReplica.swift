/// A replica whose committed entries have been waiting to be applied for some seconds.
struct DelayedReplica: Decodable {
  var shard: UInt64
  /// `leader` or `follower`.
  var role: String
  /// The SQL database to which the shard belongs.
  var colocation: String?
  var table: String?
  /// The kind of command that causes the delay, and what that command waits for. A newer node may send other values.
  var work: String
  var resource: String
  var delayMs: UInt64
  var entries: UInt64
  var durationMs: UInt64

  /// A leader's delay of this length makes requests fail.
  private static let criticalDelayMs: UInt64 = 10_000

  private var isLeader: Bool { role == "leader" }

  /// The leaders come first, and then the longest delays.
  static func findings(in reports: [WorkloadReport]) -> [Finding] {
    let all = reports.flatMap { report in (report.applyDelays ?? []).map { (node: report.node, replica: $0) } }
    return all.sorted { $0.replica.rank > $1.replica.rank }.map { $0.replica.finding(on: $0.node) }
  }

  private var rank: (Int, UInt64) { (isLeader ? 1 : 0, delayMs) }

  private func finding(on node: String) -> Finding {
    let name = table.map { Phrase.tableName($0) }
    let owner = colocation.map { " of database \($0)" } ?? name.map { " of table \($0)" } ?? ""
    let target = colocation == nil ? "" : name.map { " in table \($0)" } ?? ""
    let effect =
      isLeader
      ? "\(node) leads the shard, so its reads and writes wait."
      : "\(node) is a follower, which cannot serve reads or take over promptly."
    let delay =
      "\(node) is \(Phrase.duration(milliseconds: delayMs)) behind in applying the log of shard \(shard)\(owner), "
      + "and has been behind for \(Phrase.duration(milliseconds: durationMs))."
    return Finding(
      kind: .applyDelay, severity: isLeader && delayMs >= Self.criticalDelayMs ? .critical : .warning, nodes: [node],
      cause: "\(delay) It is \(activity)\(target), and waits for \(awaited). \(effect)",
      remedy: [remedy(on: node), prevention].compactMap { $0 }.joined(separator: " "), table: name)
  }

  private var activity: String {
    switch work {
    case "write": "applying writes"
    case "prepare": "storing the writes of a large or distributed transaction"
    case "load": "storing a load or an index build"
    case "resolve": "resolving a large committed transaction"
    case "rollback": "rolling back a transaction"
    case "garbage-collection": "collecting garbage"
    case "drop": "removing the rows of a dropped or truncated table"
    case "split": "preparing a split or a detach"
    case "merge": "merging shards"
    default: "applying other commands"
    }
  }

  private var awaited: String {
    switch resource {
    case "page-reads": "page reads"
    case "log-reads": "reads of the log"
    case "memory": "a checkpoint to free memory"
    case "disk-space": "disk space"
    case "catalog": "the system shard"
    case "split-copy": "the copy of the departing rows"
    case "catch-up": "the rest of the log that it has missed"
    case "cpu": "CPU time"
    default: resource
    }
  }

  private func remedy(on node: String) -> String {
    switch resource {
    case "page-reads": "Check the read latency of the disk of \(node), or raise `memory` so that more pages are cached."
    case "log-reads", "split-copy": "Check the latency of the disk of \(node)."
    case "memory": "Check the write throughput of the disk of \(node), or raise `memory`."
    case "disk-space": "Free disk space on \(node), or raise `disk-limit`."
    case "catalog": "Check that the system shard has a leader, and that \(node) can reach it."
    case "catch-up": "Wait until \(node) has caught up, and stop no other node meanwhile."
    default: "Reduce the writes to this shard, or give \(node) more CPU time."
    }
  }

  private var prevention: String? {
    switch work {
    case "prepare", "resolve", "rollback": "Change many rows in several smaller transactions."
    case "garbage-collection": "End long transactions and snapshots sooner, so that less garbage accumulates."
    case "split", "merge": "`fscluster jobs` shows the progress."
    default: nil
    }
  }
}
