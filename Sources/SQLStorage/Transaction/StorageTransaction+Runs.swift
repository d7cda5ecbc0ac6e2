import FSAPI
import FSPrimitives
import FSSQLTypes
import FSTables

// Runs are sorted writes that need no locks and no memory on the node (Docs/Decisions/0102). They require cluster version 2.
//
// The node stores them while the session continues. Their effect is that of writes at the time of the call, and later locks and
// reads see them. After an error, the transaction must be rolled back, wholly or to a savepoint that precedes the runs.

/// What a session knows about the runs of its transaction.
struct StagedRuns {
  /// The number of the next run, and of the first one that may be unfinished.
  fileprivate var nextNumber = 0
  fileprivate var firstUnfinished = 0
  var duplicates: [RunDuplicate] = []

  /// Whether the transaction has staged any.
  var isUsed: Bool { nextNumber > 0 }

  /// Called after a rollback to a savepoint.
  mutating func forgetDuplicates() { duplicates = [] }
}

extension StorageTransaction {
  /// Queues runs in this order, and waits only while the node has too many unfinished ones. A row that another transaction has
  /// locked or written delays its run as it would delay a lock.
  ///
  /// - Returns: The number of the first run. The others follow it.
  @discardableResult package func stage(_ new: [SortedRun]) throws -> Int {
    let first = runs.nextNumber
    runs.nextNumber += new.count
    mustCommit = true
    prefetched = []
    writeCount += 1
    for run in new where !run.isEmpty && !writtenTables.contains(run.table) { writtenTables.append(run.table) }
    try awaitRuns(after: [.stage(new, firstNumber: first)], all: false)
    return first
  }

  /// Waits until all runs are finished. A statement must do so before it ends.
  package func awaitRuns() throws {
    if runs.firstUnfinished < runs.nextNumber { try awaitRuns(after: [], all: true) }
  }

  /// All runs with a lower number are finished, and their duplicates are known.
  package var finishedRuns: Int { runs.firstUnfinished }

  /// Returns the `insert` entries of finished runs that were not stored because their rows exist, in order. Each is returned once.
  package func takeDuplicates() -> [RunDuplicate] { exchange(&runs.duplicates, with: []) }

  private func awaitRuns(after calls: [SessionCall], all: Bool) throws {
    guard case .runs(let progress)? = try execute(calls + [.awaitRuns(all: all)]).last else {
      preconditionFailure("the call returns the progress of the runs")
    }
    runs.firstUnfinished = progress.firstUnfinished ?? runs.nextNumber
    runs.duplicates += progress.duplicates
  }

  /// Precedes a commit. Throws XX000 if a statement has ignored its duplicates, and would so lose rows.
  func settleRuns() throws {
    try awaitRuns()
    guard runs.duplicates.isEmpty else {
      throw SQLError(.internalError, "a bulk load has not reported a duplicate key")
    }
  }
}
