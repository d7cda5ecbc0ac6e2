import FSSQLCatalog
import FSSQLFunctions
import FSSQLTypes
import FSSchema

/// What reading and writing stored rows needs of the statement: its transaction, the stored tables, and space for temporary data.
package protocol StorageEnvironment: FunctionContext {
  // MARK: Tables

  /// The node's transaction.
  var storage: StorageTransaction { get }
  /// Whether the statement accesses one row, and so reads its latest version instead of taking a snapshot.
  var readsLatest: Bool { get }
  /// Changes whenever `layout(of:index:)` could return another stored table for the same descriptor.
  var directoryGeneration: UInt64 { get }
  /// The most helpers that one parallel scan, and all those of the lane together, may have.
  var parallelWorkers: (perScan: Int, perLane: Int) { get }
  var codeCache: CodeCache { get }

  /// Returns the layout of a table's rows, or of one of its secondary indexes. Throws `StaleCatalog`, 40001 or XX001 if
  /// the stored table is missing.
  func layout(of table: TableDescriptor, index: IndexDescriptor?) throws -> TableLayout
  /// Returns nil for a temporary table, and in a database without a catalog.
  func keyChangeLog(for table: TableID) throws -> KeyChangeLog?

  // MARK: Writes

  /// The transaction's recorder. The first use creates it.
  var changeRecorder: ChangeRecorder { get }
  /// Whether the changes of a table have to be recorded. The result changes only with `directoryGeneration`.
  func recordsChanges(of table: TableDescriptor, isPublished: Bool) -> Bool

  var largeValueSettings: LargeValueSettings { get }
  var loadSettings: LoadSettings { get }

  /// Returns a key for a table without a primary key, or the id of a large value.
  func nextRowID() -> (time: Int64, node: Int64)
  /// Returns the first of several such keys. Each further one has the next time.
  func nextRowIDs(count: Int) -> (time: Int64, node: Int64)

  // MARK: Memory and temporary files

  /// What remains of the session's share of the memory for statements, in bytes.
  var freeMemoryBytes: Int { get }
  /// The memory above which a sort, a join or an aggregation moves rows to disk, in bytes. It can change during a statement.
  var spillBytes: Int { get }
  var spillDirectory: String? { get }
  var spillSpace: MemoryPool { get }
  /// The value of `temp_file_limit` in bytes, or nil if there is no limit.
  var temporaryFileLimit: Int? { get }

  // MARK: Measurements

  var traffic: DataTraffic { get set }
  /// Returns the counters of a table or an index, or with 0 those of the database. That takes a lock, so the caller keeps them.
  func usage(of relation: OID) -> UsageCounters
}

/// The owner of a statement's `WriteSet`.
package protocol WriteContext: AnyObject {
  var writes: WriteSet { get }

  /// Passes the writes so far to the transaction.
  func flushWrites() throws
}
