import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// What direct writes need of a table with key-value storage in which a write depends on no other row.
///
/// A write with an idempotency key is never direct, so the records that a converted table has inherited do not matter.
final class DirectTarget {
  private enum Default {
    case cell([UInt8])
    case transactionTime
    /// Only a transaction can evaluate it.
    case computed
  }

  /// Checks the version of the table's descriptor. Every schema change locks and rewrites that row, so a batch with this check takes
  /// effect either before the change or not at all.
  let check: TypedWrite.Change
  let storage: TableReference
  let storedID: TableID
  let layout: TableLayout
  let builder: TupleBuilder
  let usage: UsageCounters
  let isPublished: Bool
  private let descriptorKey: [UInt8]
  private let defaults: [(position: Int, value: Default)]
  /// The rows that have not been reported to the table's statistics.
  private var uncountedRows = 0

  private static var uncountedRowsMax: Int { 16 }

  private static func qualifies(_ table: TableDescriptor) -> Bool {
    table.typedStorage == nil && table.primaryKey != nil && table.indexes.isEmpty && table.checks.isEmpty
      && table.foreignKeys.isEmpty && table.referencedBy.isEmpty && table.partitionOf == nil
      && !table.columns.contains { $0.type.hasDomains } && table.triggers.isEmpty && table.generatedPositions.isEmpty
      && table.hints?[.replicaIdentity] == nil && table.publications.allSatisfy { $0.isWholeTable }
      && table.rewrite == nil
  }

  /// Returns nil if the table does not qualify, or if this lane cannot confirm its descriptor at once.
  init?(_ table: RowTable, _ transaction: SQLTransaction, _ statement: StatementContext) throws {
    let descriptor = table.descriptor
    guard Self.qualifies(descriptor),
      let catalog = transaction.node.directory.table(named: transaction.node.identity.database.catalogName)
    else { return nil }
    let key = try transaction.catalogTable().key(.object(descriptor.oid))
    guard let local = transaction.node.local, case .found(let row, let etag) = key.withBytes(local.committedRow),
      [UInt8](copying: row) == transaction.stored.row(of: descriptor.oid)
    else { return nil }
    descriptorKey = key
    isPublished = transaction.stored.publishes(descriptor)
    check = TypedWrite.Change(
      .check, TableReference(catalog), key: Array(key.dropFirst(StateKey.rowPrefixBytes)), condition: .ifMatch(etag))
    layout = try table.layout()
    storage = TableReference(layout.stored)
    storedID = layout.stored.id
    builder = TupleBuilder(layout)
    usage = statement.usage(of: descriptor.oid)
    let documents = layout.documents
    defaults = descriptor.columns.enumerated().compactMap { position, column in
      do { return try Self.defaultValue(of: column, in: descriptor, documents, statement).map { (position, $0) } } catch
      {
        return (position, .computed)
      }
    }
  }

  /// Returns nil for null.
  private static func defaultValue(
    of column: ColumnDescriptor, in table: TableDescriptor, _ documents: DocumentFormat, _ statement: StatementContext
  ) throws -> Default? {
    guard column.defaultValue != nil else { return nil }
    guard column.identity == nil else { return .computed }
    let binder = Binder(statement, names: statement.cachedNames)
    let expression = try binder.defaultValue(of: column, in: table)
    if case .call(let function) = expression.operation, function.definition == nil, function.name == "now" {
      return .transactionTime
    }
    // `cannotFail` rules out the functions of users, whose privileges would have to be checked.
    guard expression.isImmutable, expression.cannotFail else { return .computed }
    let context = ExecutionContext(statement, parameters: [])
    defer { context.end() }
    let value = try Evaluator(context).compile(expression).value()
    guard !value.isNull else { return nil }
    var cell: [UInt8] = []
    try RowCodec.append(value, as: column.type, documents: documents, to: &cell)
    return cell.count <= DirectLimits.rowBytesMax ? .cell(cell) : .computed
  }

  /// Gives the builder's unassigned columns their defaults.
  func assignDefaults(_ statement: StatementContext) throws {
    for (position, value) in defaults where !builder.isAssigned(position) {
      switch value {
      case .cell(let cell): try cell.withBytes { try builder.assign(cell: $0, at: position) }
      case .transactionTime: try builder.assign(.int(statement.transactionTime), at: position)
      case .computed: throw Declined()
      }
    }
  }

  /// Whether a write would be one command that waits for nobody.
  func isWritable(on node: NodeClient) -> Bool {
    node.local?.leadsWithoutLocks(storedID, and: descriptorKey) == true
  }

  /// Whether this lane leads one shard with the table and its descriptor.
  func isLocal(to node: NodeClient) -> Bool {
    defer { node.local?.releaseSnapshot(in: .main) }
    return node.local?.takeLocalSnapshot(of: [storedID, StateKey.table(of: descriptorKey)], in: .main) != nil
  }

  /// Counts a written row towards the next automatic ANALYZE.
  func countRow(_ transaction: @autoclosure () -> SQLTransaction) {
    uncountedRows += 1
    guard uncountedRows == Self.uncountedRowsMax else { return }
    transaction().noteCommitted(rows: [(layout.table.oid, uncountedRows)])
    uncountedRows = 0
  }
}
