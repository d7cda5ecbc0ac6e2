import FSAPI
import FSSQLCatalog
import FSSQLExecutor
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// A locked row, with all its values in the order of the subscribed table's columns.
struct FoundRow {
  let key: [UInt8]
  let stored: [UInt8]
  let values: [Datum]
}

/// Finds the row of one stored table that has a replica identity. The identity is given as a *pattern*: a row of the subscribed
/// table whose other columns are null.
///
/// If the identity contains a unique key, only that key is compared. The identity FULL of a partitioned source can have false nulls
/// in the other columns.
final class RowFinder {
  /// An index, and the positions in a pattern of its leading columns that belong to the identity.
  private struct Path {
    let layout: TableLayout
    let positions: [Int]
    let isUnique: Bool
  }

  private let primary: Path
  private let best: Path
  private let mapping: ColumnMapping
  private let columns: PartitionColumns
  private let context: ExecutionContext
  private let statements: StatementStack
  private let keepAlive: () throws -> Void
  private let largeValues = LargeValueReader()

  init(
    _ layout: TableLayout, _ mapping: ColumnMapping, _ context: ExecutionContext, _ statements: StatementStack,
    keepAlive: @escaping () throws -> Void
  ) throws {
    let table = layout.table
    let inPattern = try mapping.table.positions(ofColumnsOf: table)
    func path(_ layout: TableLayout) -> Path {
      let positions = Array(layout.keyPositions.map { inPattern[$0] }.prefix { mapping.identity.contains($0) })
      let isWhole = positions.count == layout.keyPositions.count
      return Path(layout: layout, positions: positions, isUnique: isWhole && layout.index?.isUnique == true)
    }
    var best = path(layout)
    primary = best
    for index in table.indexes where index.isValid && index.method == .btree && index.expressions.isEmpty {
      let other = path(try statements.current.layout(of: table, index: index))
      if !best.isUnique, other.isUnique || other.positions.count > best.positions.count { best = other }
    }
    self.best = best
    self.mapping = mapping
    self.context = context
    self.statements = statements
    self.keepAlive = keepAlive
    columns = try PartitionColumns(table, of: mapping.table)
  }

  /// Stops paying for the last row's large values.
  func release() { largeValues.release() }

  /// Returns nil unless the identity contains the primary key.
  func primaryKey(for pattern: [Datum]) -> [UInt8]? {
    guard primary.isUnique, !primary.positions.contains(where: { pattern[$0].isNull }) else { return nil }
    return primary.layout.uniqueKey(primary.positions.map { pattern[$0] })
  }

  func matches(_ row: [Datum], _ pattern: [Datum]) -> Bool {
    mapping.identity.allSatisfy { row[$0].isIdentical(to: pattern[$0]) }
  }

  func lock(_ key: [UInt8]) throws -> FoundRow? {
    guard let stored = try context.writes.lock(key, .noKeyUpdate) else { return nil }
    // An earlier change may have written the chunks.
    if primary.layout.hasPointers(stored) { try context.flushWrites() }
    return FoundRow(key: key, stored: stored, values: try decode(key, stored, from: .lockedRow))
  }

  private func decode(_ key: [UInt8], _ stored: [UInt8], from source: LargeValueReader.Source) throws -> [Datum] {
    largeValues.release()
    let values = try largeValues.decode(key: key, row: stored, in: primary.layout, from: source, statements.current)
    return columns.forTable(values)
  }

  /// Searches an index, or else the whole table. Throws 55000 if the identity should be unique and is not.
  func search(_ pattern: [Datum]) throws -> FoundRow? {
    try context.flushWrites()
    let values: [Datum] = best.positions.map { pattern[$0] }
    let isUnique = best.isUnique && best.layout.isUnique(values)
    let storage = statements.current.storage
    let wanted = mapping.relation.hasFullIdentity ? 1 : 2
    var found: [KeyedRow] = []
    var rest: KeyRange? = range(of: values)
    while let range = rest, found.count < wanted {
      try keepAlive()
      try statements.current.checkInterrupt()
      let page = try storage.execute([.scan(range, limit: SQLLimits.batchRowsMax, .never)])[0].page
      rest = page.rest
      for entry in page.rows where found.count < wanted {
        let row = try row(for: entry, storage)
        if try isUnique || matches(decode(row.key, row.row, from: .snapshot), pattern) { found.append(row) }
      }
    }
    guard found.count < 2 else { throw SQLError.needsFullIdentity("a key that is unique here") }
    guard let match = found.first else { return nil }
    guard let locked = try lock(match.key), locked.stored == match.row else {
      throw SQLError(.serializationFailure, "could not serialize access due to concurrent update")
    }
    return locked
  }

  private func range(of values: [Datum]) -> KeyRange? {
    guard !values.isEmpty else { return best.layout.wholeRange }
    guard let lower = best.layout.keyPrefix(values) else { return nil }
    var upper = lower
    best.layout.moveToEnd(ofPrefix: &upper)
    return KeyRange(lower: lower, upper: upper)
  }

  private func row(for entry: KeyedRow, _ storage: StorageTransaction) throws -> KeyedRow {
    guard best.layout !== primary.layout else { return entry }
    let key = try primary.layout.rowKey(in: entry)
    guard let row = try storage.get([key])[0] else { throw primary.layout.corruption }
    return KeyedRow(key: key, row: row)
  }
}
