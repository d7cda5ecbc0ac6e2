import FSAPI
import FSPrimitives
import FSSchema
import FSStore
import FSTables

/// What a planned change takes away from a shard's leader.
package enum PlannedChange: Equatable {
  /// The locks that cannot be reclaimed are lost. Intents are replicated, and stay.
  case leadership
  /// A split or a merge moves the rows from this state key on. The shard must have no intents at all.
  case rows(from: [UInt8])
  /// A detach moves one table, which must have no intents.
  case table(TableID)

  func moves(_ key: [UInt8]) -> Bool {
    switch self {
    case .leadership: true
    case .rows(let start): ![UInt8].precedes(key, start)
    case .table(let table): StateKey.table(of: key) == table
    }
  }
}

/// The transactions that a planned change has to wait for. The order of the lists has no meaning.
struct AwaitedTransactions {
  /// Those that would lose a lock.
  private(set) var holders: [TransactionID] = []
  /// Those whose intents would make the shard reject the change.
  private(set) var writers: [TransactionID] = []
  /// Whether a writer is a load that would lose no lock. `RunDrain` deals with those.
  private(set) var hasLoad = false
  /// False if holders are still reclaiming their locks, or if the writers could not be read. `TransactionResolver` loads their page.
  private(set) var isComplete = true

  /// Bounds the work of a check. A transaction with more locks in the shard is assumed to have one that moves.
  private static let examinedLocksMax = 1_024

  init(by change: PlannedChange, in replica: Replica, store: Store) {
    isComplete = replica.reclaims.window?.isHolding != true
    if let locks = replica.locks {
      let hasUnappliedCommands = !replica.proposals.appended.isEmpty || !replica.proposals.unstamped.isEmpty
      for holder in locks.holders.values where change != .leadership || !locks.canReclaim(holder) {
        if locks.mayHaveLock(holder, examining: Self.examinedLocksMax, where: change.moves) {
          holders.append(holder.id)
        } else if case .rows = change, holder.hasProposed, hasUnappliedCommands {
          writers.append(holder.id)
        }
      }
    }
    guard change != .leadership, replica.machine.totals.transactions.participants > 0 else { return }
    guard !replica.lacksState, let participants = try? replica.machine.participants(store) else {
      isComplete = false
      return
    }
    for participant in participants {
      if case .table(let table) = change, !participant.uses(table) { continue }
      writers.append(participant.id)
      if participant.hasRuns, !holders.contains(participant.id) { hasLoad = true }
    }
  }

  var isEmpty: Bool { isComplete && holders.isEmpty && writers.isEmpty }
  /// A transaction may be listed twice.
  var all: [TransactionID] { holders + writers }
}

extension Problem {
  private static let awaitedPrefix = "Transactions hold locks or uncommitted writes in shard "

  /// The reply to a job's command that would abort transactions. The job repeats the command.
  package static func awaitingTransactions(in shard: ShardID, oldest: TransactionID?) -> Problem {
    let example = oldest.map { " The oldest is \($0) on \($0.coordinator.host)." } ?? ""
    let text = "\(shard.rawValue), and the job continues when they have ended.\(example)"
    return Problem(.conflict, Self.awaitedPrefix + text + " `fscluster transactions` lists them.")
  }

  package var isAwaitingTransactions: Bool { code == .conflict && detail.hasPrefix(Self.awaitedPrefix) }
}
