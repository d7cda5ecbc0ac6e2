import FSAPI
import FSSQLTypes
import FSSchema
import FSTables

// Runs are sorted writes that need no locks and no memory on the node (Docs/Decisions/0102).
//
// The node stores them while the session continues. Their effect is that of writes at the time of the call, and later locks and
// reads see them. After an error, the transaction must be rolled back, wholly or to a savepoint that precedes the runs.

/// What a session knows about the runs of its transaction.
struct StagedRuns {
  /// The number of the next run, and of the first one that may be unfinished.
  fileprivate var nextNumber = 0
  fileprivate var firstUnfinished = 0
  var duplicates: [RunDuplicate] = []
  /// See `preferAnchor`.
  fileprivate var anchor: [UInt8]?
  /// See `countChangedRows`.
  fileprivate var changedRows = 0
  /// See `beginSortingEntries`.
  fileprivate var tablesWithUnsentEntries: [TableID] = []
  /// Whether any other property has left its initial value.
  fileprivate(set) var isUsed = false

  /// Called after a rollback to a savepoint.
  mutating func forgetDuplicates() { duplicates = [] }
}

extension StorageTransaction {
  /// Makes the shard of this key decide the commit, if the first run would otherwise choose the anchor.
  ///
  /// A transaction that creates a stored table must name a key of an older one. With its anchor in the new table, it would be
  /// aborted if any table of the cluster were removed before its commit (Docs/Decisions/0048).
  package func preferAnchor(_ key: [UInt8]) {
    runs.anchor = key
    runs.isUsed = true
  }

  /// Adds to the number of rows that the transaction has changed in statements of many rows, and returns the sum.
  package func countChangedRows(_ count: Int) -> Int {
    runs.changedRows += count
    runs.isUsed = true
    return runs.changedRows
  }

  /// Notes that the current statement holds index entries of a stored table back, until it calls `endSortingEntries`.
  package func beginSortingEntries(of table: TableID) {
    runs.tablesWithUnsentEntries.append(table)
    runs.isUsed = true
  }

  package func endSortingEntries(of table: TableID) { runs.tablesWithUnsentEntries.removeAll { $0 == table } }

  /// Whether the indexes of a stored table may disagree with its rows, so that no other statement may change the table.
  @inline(__always) package func hasUnsentEntries(of table: TableID) -> Bool {
    runs.isUsed && runs.tablesWithUnsentEntries.contains(table)
  }

  /// Queues runs in this order, and waits only while the node has too many unfinished ones. A row that another transaction has
  /// locked or written delays its run as it would delay a lock.
  ///
  /// - Returns: The number of the first run. The others follow it.
  @discardableResult package func stage(_ new: [SortedRun]) throws -> Int {
    let first = runs.nextNumber
    runs.nextNumber += new.count
    runs.isUsed = true
    state.mustCommit = true
    prefetched = PrefetchedRows()
    writeCount += 1
    for run in new where !run.isEmpty && !writtenTables.contains(run.table) { writtenTables.append(run.table) }
    var calls: [SessionCall] = [.stage(new, firstNumber: first)]
    if let anchor = runs.anchor, new.contains(where: { !$0.isEmpty && !$0.table.isTemporary }) {
      calls.insert(.setAnchor(anchor), at: 0)
    }
    try awaitRuns(after: calls, all: false)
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
