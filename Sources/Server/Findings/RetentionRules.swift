/// Finds the transactions, sessions, pinned snapshots and subscriptions that hold back garbage collection.
struct RetentionRules {
  private typealias Backlog = WorkloadReport.Backlog

  private static let backlogPercent: UInt64 = 80
  /// Periodic backups normally retain a few dropped tables until the next one runs.
  private static let backupDroppedTablesMin: UInt64 = 100

  let reports: [WorkloadReport]
  /// The age from which a snapshot or a dropped table is reported.
  let ageMilliseconds: UInt64

  private var effect: String {
    let size = Phrase.size(bytes: reports.map(\.retainedBytes).max() ?? 0)
    return "It blocks the garbage collection of dropped tables and of old row versions (up to \(size) per node)."
  }

  /// Oldest first, with one finding per session.
  var oldHolders: [Finding] {
    var old: [(node: String, holder: WorkloadReport.Holder)] = []
    for report in reports {
      for holder in report.transactions + (report.readers ?? []) where holder.ageMs >= ageMilliseconds {
        if !holder.isAdvisoryLock || holder.holdsSnapshot != false { old.append((report.node, holder)) }
      }
    }
    old.sort { $0.holder.ageMs > $1.holder.ageMs }
    var seen = Set<String>()
    return old.filter { seen.insert($0.holder.identity).inserted }.map { node, holder in
      let age = Phrase.duration(milliseconds: holder.ageMs)
      let effect = holder.holdsSnapshot == false ? "It blocks the garbage collection of transaction records." : effect
      return Finding(
        kind: .oldSnapshot, nodes: [node],
        cause: "\(holder.title) of user \(holder.user) \(Self.activity(of: holder)) for \(age). \(effect)",
        remedy: holder.remedy)
    }
  }

  private static func activity(of holder: WorkloadReport.Holder) -> String {
    if holder.pid == nil { return "has been open" }
    if holder.isAdvisoryLock { return "has held or awaited an advisory lock" }
    if holder.state == "idle" { return "is idle in a transaction that has been open" }
    return "is running a statement in a transaction that has been open"
  }

  /// Every node lists all pins, but one without a leader may list a pin that has been released.
  var oldPins: [Finding] {
    let pins = (reports.first { $0.node == $0.leader } ?? reports.first { $0.leader != nil })?.snapshots
    return (pins ?? []).filter { $0.ageMs >= ageMilliseconds }.map {
      let age = Phrase.duration(milliseconds: $0.ageMs)
      return Finding(
        kind: .oldSnapshot, nodes: [],
        cause: "Snapshot \($0.snapshot) of user \($0.owner) has been pinned for \(age). \(effect)",
        remedy: "Unless a backup or an export is still reading it, run `fscluster snapshots release \($0.snapshot)`.")
    }
  }

  /// One finding per subscription, the largest backlog first.
  var laggingConsumers: [Finding] {
    var seen = Set<String>()
    return reports.flatMap { $0.backlogs ?? [] }.sorted { $0.bytes > $1.bytes }.compactMap { backlog in
      guard let excess = excess(of: backlog), seen.insert(backlog.subscription).inserted else { return nil }
      let (subject, remedy) = Self.consumer(of: backlog)
      return Finding(kind: .laggingConsumer, nodes: [], cause: "\(subject) \(excess)", remedy: remedy)
    }
  }

  private func excess(of backlog: Backlog) -> String? {
    if backlog.bytes > 0, backlog.bytes >= backlog.bytesMax / 100 * Self.backlogPercent {
      return "retains \(Phrase.size(bytes: backlog.bytes)) of changes in one shard. Beyond "
        + "\(Phrase.size(bytes: backlog.bytesMax)), the oldest are discarded, and it needs a new full copy."
    }
    let count = backlog.droppedTables
    guard count >= (backlog.isBackup ? Self.backupDroppedTablesMin : 1), backlog.droppedMs >= ageMilliseconds else {
      return nil
    }
    return "has blocked the garbage collection of \(count) dropped or truncated \(count == 1 ? "table" : "tables") "
      + "for up to \(Phrase.duration(milliseconds: backlog.droppedMs))."
  }

  private static func consumer(of backlog: Backlog) -> (subject: String, remedy: String) {
    let name = backlog.subscription
    let drop = Phrase.droppingBookmark(name)
    if backlog.isStandby {
      return (
        "The standby", "Run `fscluster dc status` on the standby. If it is gone for good, run `fscluster dc unlink`."
      )
    }
    if backlog.isSlot {
      return ("The \(backlog.owner)", "Start its consumer. If it is no longer needed, call `pg_drop_replication_slot`.")
    }
    if backlog.isBackup {
      return ("The backup of user \(backlog.owner) (bookmark \(name))", "Take the next backup now. \(drop)")
    }
    return (
      "Bookmark \(name) of user \(backlog.owner)", "Make its consumer read and acknowledge the changes. \(drop)"
    )
  }
}

extension WorkloadReport.Backlog {
  fileprivate var isStandby: Bool { subscription == "fs_link" }
  /// Its owner is "replication slot NAME".
  fileprivate var isSlot: Bool { subscription.hasPrefix("fs_slot_") }
  fileprivate var isBackup: Bool { subscription.hasPrefix("backup-") }
}
