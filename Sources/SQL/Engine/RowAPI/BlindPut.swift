import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Turns a put into one command, for a table in which a write depends on no other row, not even the one that it replaces.
///
/// The command is a batch that first checks the version of the table's descriptor. Every schema change locks and rewrites that row,
/// so the put takes effect either before the change or not at all.
///
/// A put with an idempotency key never comes here, so the records that a converted table has inherited do not matter.
final class BlindPut {
  /// The state key of the table's descriptor.
  let descriptorKey: [UInt8]
  private let check: TypedWrite.Change
  private let storage: TableReference
  private let oid: OID
  private let columnCount: Int
  private let notNullPositions: [Int]
  private let defaultedPositions: [Int]
  /// The rows that have not been reported to the table's statistics.
  private var uncountedRows = 0

  private static let uncountedRowsMax = 16

  /// Returns nil if the table does not qualify, or if this lane cannot confirm its descriptor at once.
  init?(_ table: RowTable, _ transaction: SQLTransaction) throws {
    let descriptor = table.descriptor
    guard descriptor.indexes.isEmpty, descriptor.checks.isEmpty, descriptor.foreignKeys.isEmpty,
      descriptor.referencedBy.isEmpty, descriptor.partitionOf == nil,
      !descriptor.columns.contains(where: { $0.type.hasDomains }), descriptor.triggers.isEmpty,
      descriptor.generatedPositions.isEmpty, descriptor.hints?[.replicaIdentity] == nil,
      descriptor.publications.allSatisfy({ $0.isWholeTable }),
      let catalog = transaction.node.directory.table(named: transaction.node.identity.database.catalogName)
    else { return nil }
    let key = try transaction.catalogTable().key(.object(descriptor.oid))
    guard let local = transaction.node.local, case .found(let row, let etag) = key.withBytes(local.committedRow),
      [UInt8](copying: row) == transaction.stored.row(of: descriptor.oid)
    else { return nil }
    let columns = descriptor.columns
    storage = TableReference(try table.layout().stored)
    descriptorKey = key
    check = TypedWrite.Change(.check, TableReference(catalog), key: Self.withoutPrefix(key), condition: .ifMatch(etag))
    oid = descriptor.oid
    columnCount = columns.count
    notNullPositions = columns.indices.filter { columns[$0].isNotNull }
    defaultedPositions = columns.indices.filter { columns[$0].defaultValue != nil }
  }

  /// Returns nil if the row needs a default, or lacks a value that it must have.
  func row(with assignments: RowTable.Assignments) -> [Datum]? {
    var row = [Datum](repeating: .null, count: columnCount)
    for (position, value) in assignments { row[position] = value }
    for position in notNullPositions where row[position].isNull { return nil }
    for position in defaultedPositions where row[position].isNull {
      guard assignments.contains(where: { $0.position == position }) else { return nil }
    }
    return row
  }

  /// `key` is a state key.
  func batch(key: [UInt8], row: [UInt8], _ condition: Condition) -> TypedWrite {
    let put = TypedWrite.Change(.put, storage, key: Self.withoutPrefix(key), condition: condition, body: row)
    return TypedWrite(batch: [check, put])
  }

  /// Counts a written row towards the next automatic ANALYZE.
  func countRow(_ transaction: SQLTransaction) {
    uncountedRows += 1
    guard uncountedRows == Self.uncountedRowsMax else { return }
    transaction.noteCommitted(rows: [(oid, uncountedRows)])
    uncountedRows = 0
  }

  private static func withoutPrefix(_ key: [UInt8]) -> [UInt8] {
    key.withBytes { [UInt8](copying: $0.rest(StateKey.rowPrefixBytes)) }
  }
}
