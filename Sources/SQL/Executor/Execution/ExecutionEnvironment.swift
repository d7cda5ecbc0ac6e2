import FSPrimitives
import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// What a running plan needs of its statement: the rows of the transaction, and space for intermediate results.
///
/// The executor knows nothing else about sessions. Roles, settings and foreign keys are behind these members.
package protocol ExecutionEnvironment: StorageEnvironment {
  /// Whether typed vectors and their kernels may be used. Results are the same either way.
  var usesKernels: Bool { get }
  /// The setting of pg_trgm from which two texts count as similar.
  func similarityThreshold(_ measure: Trigrams.Measure) throws -> Double
  /// Returns the value of a parameter that is defined as an integer.
  func integerSetting(_ name: String) throws -> Int
  /// The cluster's version as of the last request, so it may be too low.

  // MARK: Tables

  var catalog: CatalogSnapshot { get }
  /// Returns false if the rows of these tables are all in one shard.
  func spansShards(_ tables: [TableDescriptor]) -> Bool
  /// Has the optimizer plan the scan of one partition, when the scan `whole` of its table first reaches it.
  func planScan(ofLeaf leaf: TableDescriptor, in tree: PartitionTree, for whole: Scan) throws -> Scan

  /// Makes a statement that `readsLatest` take a snapshot with its next read, which may throw `StaleCatalog`. A row and the
  /// chunks of its large values are several reads, between which the row could change.
  func switchToSnapshot() throws

  /// Returns the row of each key as the statement sees it, or nil if there is none.
  func get(_ keys: [[UInt8]]) throws -> [[UInt8]?]
  /// Like the other `get`, for one row. Returns false if there is none. `StorageTransaction` says what a visitor may do.
  func get(_ key: UnsafeRawBufferPointer, visit: (UnsafeRawBufferPointer) throws -> Void) throws -> Bool
  /// Returns one vector for each of the columns at these positions. Throws 42501 for a restricted table.
  ///
  /// With `keys`, the result has each row that has any of their values once, and may lack the other rows.
  func read(_ table: SystemTableDescriptor, positions: [Int], keys: [SystemTableDescriptor.KeyValues]?) throws -> (
    vectors: [[Datum]], count: Int
  )
  /// Returns a sequence's only row, with the columns `SequenceDescriptor.fields`.
  func read(_ sequence: SequenceDescriptor) throws -> [Datum]

  // MARK: Writes

  /// Notes rows that have been written, for the table's statistics and its foreign keys.
  func note(_ changes: [TableWriter.Change], of table: TableDescriptor) throws
  /// Like `note`, for new rows that need no check of a foreign key.
  func noteInserted(count: Int, into table: TableDescriptor)
  /// Like `note`, for updated rows that keep the values of their foreign keys and their unique indexes.
  func noteUpdated(count: Int, in table: TableDescriptor)
  /// Notes rows that a `ConflictFinder` has to check in `finishWrites`, or later if the index's constraint is deferred.
  func note(rowKeys: [[UInt8]], toCheckAgainst index: IndexDescriptor, of table: TableDescriptor) throws
  /// Returns what the checks of foreign keys will need for rows that are about to be written.
  func prefetch(for changes: [TableWriter.Change], of table: TableDescriptor) -> Prefetch
  /// Whether the transaction can continue after the statement's writes have been rolled back.
  var hasSavepoints: Bool { get }
  /// Whether the statement is an INSERT in a routine that need not wait for its locks (Docs/Internals/Locks.md).
  var locksLater: Bool { get }
  /// Like `StorageTransaction.lockLater`. It adds the statement's context to the errors.
  func lockLater(_ locks: [PendingLock], as purpose: PendingLock.Purpose) throws -> Bool
  /// Runs the actions and the checks of foreign keys, and then the AFTER triggers, once the statement has written all its rows.
  func finishWrites(firing queue: TriggerQueue?) throws

  // MARK: Partitions

  /// For the plans of partitions, which are made while the statement runs.
  var planning: any PlanningContext { get }
  /// Locks a partition's descriptor. Throws `StaleCatalog` if that has changed.
  func lock(partition: TableDescriptor, _ mode: LockMode) throws
  /// Like `lock(partition:)`, for several partitions with one request.
  func lock(partitions: [TableDescriptor], _ mode: LockMode) throws
  /// Runs the deletion of a row that moves to another partition of `table`. `new` has the columns of the partition that it leaves.
  func movingRow(to new: [Datum], within table: TableDescriptor, _ delete: () throws -> Void) rethrows
  /// Records that the rows with these keys, which are locked, move to other partitions.
  func noteMoved(rowKeys: [[UInt8]]) throws
  /// Throws 40001 if any of these rows, which were gone when they were locked, has moved to another partition.
  func requireNotMoved(rowKeys: [[UInt8]]) throws

  // MARK: Triggers

  /// Whether `session_replication_role` is `replica`.
  var isReplica: Bool { get }

  /// Returns a new queue, or for the action of a foreign key that of the statement which has caused it.
  func makeTriggerQueue() -> TriggerQueue
  /// Calls the function of a BEFORE or INSTEAD OF trigger. Returns a value for each column of its relation, or nil.
  func fire(_ call: TriggerCall) throws -> [Datum]?

  // MARK: Errors

  var definitionPrinter: DefinitionPrinter { get }
  /// Runs `body`, which computes the entries that a deleted or replaced row has in an index that calls a user's code.
  func removingEntries(from index: IndexDescriptor, of table: TableDescriptor, _ body: () throws -> Void) throws
  /// Whether an error may show the current role values of this table.
  func mayShowValues(of table: TableDescriptor) throws -> Bool

  // MARK: Measurements

  /// Counts the client's statement as one that has used several colocation groups.
  func noteCrossedGroups()
  /// Notes that the client's statement uses the rows of a stored table. `group` is its `Table.groupID`.
  func noteUse(of table: TableID, inGroup group: TableID)
  var now: Instant { get }
  /// The shards that have been read. They are noted only while this is not nil.
  var shardsRead: Set<ShardID>? { get set }
}
