import FSPrimitives
import FSTables

/// Describes a replica whose committed entries are waiting to be applied, at one instant.
package struct ApplyBacklog: Equatable, Sendable {
  /// What the next command is waiting for. The raw values are labels of metrics and values in `GET /v1/diagnostics`.
  package enum Resource: String, Sendable {
    case pageReads = "page-reads"
    case logReads = "log-reads"
    case memory
    case diskSpace = "disk-space"
    /// The system shard has yet to apply the definition of a table or of a shard.
    case catalog
    case splitCopy = "split-copy"
    /// The replica limits its own pace while it receives the log that it has missed.
    case catchUp = "catch-up"
    /// The command can run, and waits for the budget of a later turn.
    case cpu
  }

  /// The command at the head of the backlog.
  package struct Cause: Equatable, Sendable {
    package var work: CommandSummary.Work
    package var resource: Resource
    /// The stored name of the command's table, or else of the shard's only table.
    package var table: String?

    package init(work: CommandSummary.Work, resource: Resource, table: String?) {
      self.work = work
      self.resource = resource
      self.table = table
    }
  }

  package var shard: ShardID
  package var isLeader: Bool
  /// The colocation group of the SQL database to which the shard belongs.
  package var database: String?
  package var age: Nanoseconds
  package var entryCount: UInt64
  package var cause: Cause

  package init(shard: ShardID, isLeader: Bool, database: String?, age: Nanoseconds, entryCount: UInt64, cause: Cause) {
    self.shard = shard
    self.isLeader = isLeader
    self.database = database
    self.age = age
    self.entryCount = entryCount
    self.cause = cause
  }
}

/// Examines the replicas that have entries to apply. Its cost does not depend on the number of idle replicas.
struct ApplyBacklogSurvey {
  let lane: Lane
  let applier: Applier

  /// A corrupt replica applies nothing until it is repaired, and is reported as corrupt.
  private var waiting: [Replica] {
    lane.fault == nil ? applier.unapplied.filter { !$0.isGone && !$0.lacksState } : []
  }

  var oldestAge: Nanoseconds { waiting.reduce(.zero) { max($0, $1.applyDelay.age(at: lane.now)) } }

  /// Returns the oldest backlogs of at least this age, which must not be zero, oldest first.
  func backlogs(ageMin: Nanoseconds, countMax: Int) -> [ApplyBacklog] {
    let aged = waiting.map { (replica: $0, age: $0.applyDelay.age(at: lane.now)) }.filter { $0.age >= ageMin }
    return aged.sorted { $0.age > $1.age }.prefix(countMax).map { describe($0.replica, age: $0.age) }
  }

  private func describe(_ replica: Replica, age: Nanoseconds) -> ApplyBacklog {
    let command = nextCommand(of: replica)
    let ownTable = replica === lane.system ? nil : lane.catalog.table(of: replica.shard)
    let table = command.table.flatMap { lane.catalog.table($0) } ?? (replica.machine.isShared ? nil : ownTable)
    return ApplyBacklog(
      shard: replica.shard, isLeader: replica.isLeader, database: ownTable?.description.owningDatabase, age: age,
      entryCount: replica.raft.commitIndex.rawValue - replica.appliedIndex.rawValue,
      cause: ApplyBacklog.Cause(work: command.work, resource: awaitedResource(of: replica), table: table?.name))
  }

  private func nextCommand(of replica: Replica) -> CommandSummary {
    guard let entry = replica.nextCommitted, entry.kind == .command,
      let cursor = try? EntryCursor(entry.payload, skipping: replica.appliedOrdinal), let range = try? cursor.current()
    else { return CommandSummary(.other) }
    return entry.payload.withUnsafeBytes { CommandSummary(of: UnsafeRawBufferPointer(rebasing: $0[range])) }
  }

  private func awaitedResource(of replica: Replica) -> ApplyBacklog.Resource {
    if replica.apply.awaitedPage != nil { return .pageReads }
    switch replica.apply.applyStall {
    case .memory: return .memory
    case .space: return .diskSpace
    case .catalog: return .catalog
    case .splitCopy: return .splitCopy
    case nil: break
    }
    guard let entry = replica.nextCommitted else { return .logReads }
    guard applier.hasLogSpace(entry, replica) else { return .diskSpace }
    return applier.isReplayPaced(replica) ? .catchUp : .cpu
  }
}
