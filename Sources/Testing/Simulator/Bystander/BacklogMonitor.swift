import FSNode
import FSPrimitives
import FSTables

/// Watches the entries that are committed but not applied on every replica, and records what delays them.
///
/// It looks at a node after each turn, so an entry that is applied in the turn of its commit never counts.
final class BacklogMonitor {
  /// The largest backlog of any replica. The two values may be from different times.
  struct Peak {
    var entries: UInt64 = 0
    var age = Nanoseconds.zero
    /// The time and the cause of the largest age.
    var description = ""
  }

  private final class Backlog {
    let machine: Machine
    let shard: ShardID
    /// The commit indexes that are not applied yet, oldest first, and when the replica reached them.
    var commits: [(index: LogIndex, at: Instant)] = []
    /// The next command, by its position in the log.
    var command = (index: LogIndex.zero, ordinal: UInt32.zero, name: "")
    /// What has delayed the replica since `observedAt`.
    var cause = ""
    var observedAt: Instant

    init(_ machine: Machine, _ shard: ShardID, at now: Instant) {
      self.machine = machine
      self.shard = shard
      observedAt = now
    }
  }

  private(set) var peak = Peak()
  /// Whether any replica has had an unfinished transaction.
  private(set) var hasSeenIntents = false
  /// A node whose backlog does not count, because it is catching up.
  var exempt: Machine?
  private var backlogs: [Backlog] = []
  /// The total time of each cause since `forgetDelays`.
  private var delays: [(cause: String, time: Nanoseconds)] = []

  var isEmpty: Bool { backlogs.isEmpty }

  func observe(_ machine: Machine, _ node: Node, at now: Instant) {
    for shard in node.shards {
      guard let view = node.view(of: shard) else { continue }
      if view.totals.transactions.participants > 0 { hasSeenIntents = true }
      let known = backlogs.first { $0.machine === machine && $0.shard == shard }
      if let known { addDelay(of: known, until: now) }
      guard view.appliedIndex < view.raft.commitIndex, !view.isPlaceholder, machine !== exempt else {
        if let known { backlogs.removeAll { $0 === known } }
        continue
      }
      let backlog = known ?? Backlog(machine, shard, at: now)
      if known == nil { backlogs.append(backlog) }
      update(backlog, view, at: now)
    }
  }

  private func update(_ backlog: Backlog, _ view: ReplicaView, at now: Instant) {
    let commit = view.raft.commitIndex
    backlog.commits.removeAll { $0.index <= view.appliedIndex }
    if backlog.commits.last?.index != commit { backlog.commits.append((commit, now)) }
    if backlog.command.index != view.appliedIndex.next || backlog.command.ordinal != view.appliedOrdinal {
      backlog.command = (view.appliedIndex.next, view.appliedOrdinal, Self.nameOfNextCommand(view))
    }
    backlog.cause =
      "\(backlog.machine.id) (\(view.isLeader ? "leader" : "follower") of shard \(backlog.shard.rawValue)) "
      + "applies \(backlog.command.name) and waits for \(view.applyObstacle ?? "its next turn")"
    peak.entries = max(peak.entries, commit.rawValue - view.appliedIndex.rawValue)
    let age = now - backlog.commits[0].at
    guard age > peak.age else { return }
    peak.age = age
    peak.description = "at \(now), \(backlog.cause)"
  }

  private static func nameOfNextCommand(_ view: ReplicaView) -> String {
    guard let entry = view.nextCommitted, let cursor = try? EntryCursor(entry.payload, skipping: view.appliedOrdinal),
      !cursor.isAtEnd, let range = try? cursor.current()
    else { return "an entry" }
    return entry.payload.withUnsafeBytes { CommandFormat.name(of: UnsafeRawBufferPointer(rebasing: $0[range])) }
  }

  private func addDelay(of backlog: Backlog, until now: Instant) {
    let time = now - backlog.observedAt
    backlog.observedAt = now
    if let position = delays.firstIndex(where: { $0.cause == backlog.cause }) {
      delays[position].time = delays[position].time + time
    } else {
      delays.append((backlog.cause, time))
    }
  }

  /// Starts a new period for `describeDelays`.
  func forgetDelays(at now: Instant) {
    delays = []
    for backlog in backlogs { backlog.observedAt = now }
  }

  /// Returns one line for each cause that has delayed a replica by a millisecond or more in the current period.
  func describeDelays() -> [String] {
    delays.filter { $0.time >= .milliseconds(1) }.map { "for \($0.time.millisecondsText) ms, \($0.cause)" }
  }
}

extension Nanoseconds {
  /// The duration in milliseconds with one decimal, such as `12.5`.
  var millisecondsText: String { "\(rawValue / 1_000_000).\(rawValue / 100_000 % 10)" }
}
