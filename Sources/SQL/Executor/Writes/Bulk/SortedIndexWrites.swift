import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSSchema

/// Collects the index entries that a large UPDATE, DELETE or MERGE removes and adds, and writes them in key order (Docs/Decisions/0283).
///
/// The rows are locked and written as usual, and the lock on a row protects its entries. The entries are sorted like those of a load,
/// and sent as runs. A run reads an index only to check a new unique key, and the runs of a whole transaction are resolved by one sweep.
///
/// Until `finish`, the indexes disagree with the rows. `ExecutionContext.flushWrites` calls it, and precedes everything that may see the
/// statement's writes: a trigger, a foreign key, and the end of the statement.
///
/// Invariants:
///
/// 1. From its first entry here until `finish`, an index gets no write in any other way. `TableWriter.open` rejects other statements.
/// 2. The statement's `WriteSet` is flushed before any entry is sent, so the runs follow the entries that were written earlier.
final class SortedIndexWrites {
  /// The changes that a `TableWriter` makes, as far as they decide which of its entries can be sorted.
  enum Scope {
    /// An INSERT, which is a load when it is large, or a writer outside a plan.
    case none
    case deletions
    case allChanges

    init(_ modification: Modification) {
      let onlyDeletes = modification.merge == nil && modification.values == nil
      self = modification.source == nil ? .none : onlyDeletes ? .deletions : .allChanges
    }
  }

  private struct Target {
    let number: Int
    let buffer: EntryBuffer
    let duplicates: DuplicateCodec
  }

  private let load: BulkLoad
  private let environment: any ExecutionEnvironment
  private let storage: StorageTransaction
  /// By the stored table of the index. It is searched only for the one target that has a duplicate's number.
  private var targets: [TableID: Target] = [:]
  /// The stored tables whose rows have entries here.
  private var tables: [TableID] = []
  /// The position of the current change in the statement.
  private var ordinal = 0

  /// In a transaction that has changed `largeTransactionFactor` times `LoadSettings.changedRowsMin` rows, a statement needs only this
  /// fraction of that number. Its runs cost it a Raft round, which fewer rows do not repay.
  private static var mediumStatementDivisor: Int { 16 }
  private static var largeTransactionFactor: Int { 4 }

  /// Returns whether a statement is large enough. Call it for each batch of changes.
  ///
  /// - Parameters:
  ///   - rowCount: The rows that the statement has changed since its writes were last visible, including the batch.
  ///   - batchCount: The rows of the batch.
  static func isWorthwhile(rowCount: Int, batchCount: Int, _ environment: any ExecutionEnvironment) -> Bool {
    let rowsMin = environment.loadSettings.changedRowsMin
    guard rowCount >= rowsMin / mediumStatementDivisor else { return false }
    let transactionRows = environment.storage.countChangedRows(batchCount)
    // After a rollback to a savepoint, runs block other writers until the transaction ends. Buffered writes do not.
    return rowCount >= rowsMin || transactionRows / largeTransactionFactor >= rowsMin && !environment.hasSavepoints
  }

  init(_ context: ExecutionContext) {
    environment = context.environment
    storage = context.environment.storage
    load = BulkLoad(forChangesIn: context.environment, context)
  }

  deinit { for table in tables { storage.endSortingEntries(of: table) } }

  /// Whether the entries of an index can be sorted. The result is the same throughout a statement.
  func accepts(_ index: IndexWriter, in scope: Scope) -> Bool {
    // A build and an exclusion constraint both wait for the locks on entries.
    guard index.isValid, index.descriptor.conflicts == nil else { return false }
    // A serializable transaction has to validate that it has seen a duplicate, and only a lock records that.
    return scope == .deletions || !index.descriptor.isUnique || storage.isolation != .serializable
  }

  /// Starts the entries of the next change, whose row is in a stored table.
  func beginChange(in table: TableID) {
    ordinal += 1
    guard tables.last != table, !tables.contains(table) else { return }
    tables.append(table)
    storage.beginSortingEntries(of: table)
  }

  /// Throws 53200.
  func remove(_ entry: IndexWriter.Entry, from index: IndexWriter) throws {
    try target(for: index).buffer.appendDeletion(ordinal: ordinal, key: entry.key)
  }

  /// Must follow the removals of the same change. Throws 53200.
  func add(_ entry: IndexWriter.Entry, to index: IndexWriter) throws {
    let target = target(for: index)
    try target.buffer.append(
      ordinal: ordinal, key: entry.key, row: entry.value, note: try target.duplicates.note(for: entry))
  }

  private func target(for index: IndexWriter) -> Target {
    let id = index.layout.stored.id
    if let known = targets[id] { return known }
    let number = load.addTarget(isUnique: index.descriptor.isUnique)
    let target = Target(number: number, buffer: load.buffer(of: number), duplicates: DuplicateCodec(index))
    targets[id] = target
    return target
  }

  /// Ends a batch: moves entries to temporary files, or with `maySend` to the transaction if there is no space. Throws 23505.
  func limitMemory(maySend: Bool) throws {
    try load.limitMemory(maySend: maySend)
    if load.hasDuplicate { try finish() }
  }

  /// Writes all entries, and waits until they are stored. Throws 23505 for the first change that has added an existing unique key.
  func finish() throws {
    guard !targets.isEmpty else { return }
    environment.leaveLane()
    guard let duplicate = try load.finish() else { return }
    guard let codec = targets.values.first(where: { $0.number == duplicate.target })?.duplicates else {
      preconditionFailure("a duplicate belongs to a target")
    }
    throw try codec.layout.table.duplicate(try codec.values(of: duplicate), in: codec.layout.index, environment)
  }
}

/// The tables that the modifications of one plan change.
struct ModifiedTables {
  /// Whether two modifications may change the same stored table. Each then has to see the index entries of the other.
  private(set) var overlap = false
  /// Whether a statement may pass a unique key from one row to another, as `SET position = position - 1` does. That succeeds only
  /// if the rows are changed in the order of the index that has found them.
  private(set) var assignsUniqueKeys = false
  private var tables: [(table: TableDescriptor, hasLeaves: Bool)] = []

  mutating func add(_ modification: Modification) {
    if SortedIndexWrites.Scope(modification) == .allChanges {
      let table = modification.table
      let unchanged = Set(modification.unchangedPositions.map { table.columns[$0].id })
      let indexes = table.indexes + (table.primaryKey.map { [$0] } ?? [])
      if indexes.contains(where: { $0.isUnique && !$0.usedColumns.allSatisfy(unchanged.contains) }) {
        assignsUniqueKeys = true
      }
    }
    let new = (table: modification.table, hasLeaves: modification.partitions != nil)
    for old in tables
    where old.table.oid == new.table.oid || Self.mayContain(old, new) || Self.mayContain(new, old) {
      overlap = true
    }
    tables.append(new)
  }

  private static func mayContain(
    _ outer: (table: TableDescriptor, hasLeaves: Bool), _ inner: (table: TableDescriptor, hasLeaves: Bool)
  ) -> Bool {
    // Two hierarchies can have a common inheritor.
    outer.hasLeaves && (inner.hasLeaves || inner.table.partitionOf != nil || !inner.table.parents.isEmpty)
  }
}
