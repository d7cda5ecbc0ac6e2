import FSStore
import FSTables

/// A command that stores or resolves many intents of one transaction, and whose size the leader may reduce.
struct BulkCommand {
  /// The rows that the command stores, or its `ShardRequest.intentsMax`.
  let entryCount: Int
  /// The largest command of this kind, and the work of applying it.
  let fullCount: Int
  let fullWork: Work
  /// Whether the command takes the first intents that its predecessors have left.
  let resolves: Bool

  /// A command that stores up to this many locked rows is never paced.
  private static let smallRowsMax = 16

  /// Returns nil if the request is small, or has to be proposed whole.
  init?(_ request: ShardRequest, at replica: Replica, _ store: Store) {
    switch request.action {
    case .stage(let run):
      self.init(rows: run.entries.count, changesPerRow: 2)
    case .write(let write):
      // The prepare of a transaction of moderate size is part of its commit, for which a client waits. A large one sends many
      // prepares at once, each with at least `requestRowsMin` rows, before any of them has made it large in the shard.
      guard write.part == nil, write.rows.count > Self.smallRowsMax,
        !write.prepares || write.rows.count >= TurnBudget.requestRowsMin
          || Self.isLarge(request.transaction, at: replica, store)
      else { return nil }
      self.init(rows: write.rows.count, changesPerRow: 4)
    case .resolve, .decide, .abort, .forceAbort:
      guard Self.isLarge(request.transaction, at: replica, store) else { return nil }
      self.init(intentsMax: request.intentsMax)
    default: return nil
    }
  }

  private init(rows: Int, changesPerRow: Int) {
    entryCount = rows
    fullCount = TransactionLimits.writtenRowsMax
    fullWork = .changes(fullCount * changesPerRow)
    resolves = false
  }

  private init(intentsMax: Int) {
    entryCount = intentsMax
    fullCount = TransactionLimits.resolvedIntentsMax
    fullWork = .changes(fullCount * 8)
    resolves = true
  }

  /// Whether the transaction has, or has just had, more intents in the shard than one command resolves. One whose participant is not
  /// in memory counts as large.
  private static func isLarge(_ id: TransactionID, at replica: Replica, _ store: Store) -> Bool {
    if replica.bulk?.lastTransaction == id { return true }
    // No intent is smaller than this, so the usual shard needs no lookup.
    let intentBytesMin = 16
    let countMax = TransactionLimits.resolvedIntentsMax
    guard replica.machine.totals.transactions.pendingBytes > countMax * intentBytesMin else { return false }
    do throws(PageMissing) { return try replica.machine.participant(id, store)?.intents ?? 0 > countMax } catch {
      return true
    }
  }
}
