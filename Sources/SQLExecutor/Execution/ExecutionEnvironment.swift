import FSPrimitives
import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes
import FSTables

/// What a running plan needs of its statement: the rows of the transaction, and space for intermediate results.
///
/// The executor knows nothing else about sessions. Roles, settings and foreign keys are behind these members.
package protocol ExecutionEnvironment: FunctionContext {
  /// Whether typed vectors and their kernels may be used. Results are the same either way.
  var usesKernels: Bool { get }
  /// The most helpers that one parallel scan, and all those of the lane together, may have.
  var parallelWorkers: (perScan: Int, perLane: Int) { get }
  /// The cluster's version as of the last request, so it may be too low.
  var clusterVersion: ClusterVersion { get }

  // MARK: Tables

  /// The node's transaction.
  var storage: StorageTransaction { get }
  var catalog: CatalogSnapshot { get }
  /// Whether the statement accesses one row, and so reads its latest version instead of taking a snapshot.
  var readsLatest: Bool { get }

  /// Makes a statement that `readsLatest` take a snapshot with its next read, which may throw `StaleCatalog`. A row and the
  /// chunks of its large values are several reads, between which the row could change.
  func switchToSnapshot() throws

  /// Changes whenever `layout(of:index:)` could return another stored table for the same descriptor.
  var directoryGeneration: UInt64 { get }

  /// Returns the layout of a table's rows, or of one of its secondary indexes. Throws `StaleCatalog`, 40001 or XX001 if
  /// the stored table is missing.
  func layout(of table: TableDescriptor, index: IndexDescriptor?) throws -> TableLayout
  /// Returns the row of each key as the statement sees it, or nil if there is none.
  func get(_ keys: [[UInt8]]) throws -> [[UInt8]?]
  /// Like the other `get`, for one row. Returns false if there is none. `StorageTransaction` says what a visitor may do.
  func get(_ key: UnsafeRawBufferPointer, visit: (UnsafeRawBufferPointer) throws -> Void) throws -> Bool
  /// Returns one vector for each of the columns at these positions. Throws 42501 for a restricted table.
  func read(_ table: SystemTableDescriptor, positions: [Int]) throws -> (vectors: [[Datum]], count: Int)
  /// Returns a sequence's only row, with the columns `SequenceDescriptor.fields`.
  func read(_ sequence: SequenceDescriptor) throws -> [Datum]

  // MARK: Writes

  var largeValueSettings: LargeValueSettings { get }
  var loadSettings: LoadSettings { get }

  /// Returns a key for a table without a primary key, or the id of a large value.
  func nextRowID() -> (time: Int64, node: Int64)
  /// Returns the first of several such keys. Each further one has the next time.
  func nextRowIDs(count: Int) -> (time: Int64, node: Int64)
  /// Notes rows that have been written, for the table's statistics and its foreign keys.
  func note(_ changes: [TableWriter.Change], of table: TableDescriptor) throws
  /// Like `note`, for new rows that need no check of a foreign key.
  func noteInserted(count: Int, into table: TableDescriptor)
  /// Returns what the checks of foreign keys will need for rows that are about to be written.
  func prefetch(for changes: [TableWriter.Change], of table: TableDescriptor) -> Prefetch
  /// Runs the actions and the checks of foreign keys, after the statement has written all its rows.
  func checkForeignKeys() throws

  // MARK: Errors

  var definitionPrinter: DefinitionPrinter { get }
  /// Whether an error may show the client values of this table.
  func clientCanRead(_ table: TableDescriptor) throws -> Bool

  // MARK: Memory and temporary files

  /// What remains of the node's memory for statements, in bytes.
  var freeMemoryBytes: Int { get }
  /// The memory above which a sort, a join or an aggregation moves rows to disk, in bytes.
  var spillBytes: Int { get }
  var spillDirectory: String? { get }
  var spillSpace: MemoryPool { get }

  // MARK: Measurements

  var now: Instant { get }
  /// The shards that have been read. They are noted only while this is not nil.
  var shardsRead: Set<ShardID>? { get set }
}
