import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes

/// Gives the rows of a partition, or of former storage, the present columns of the table that a feed shows (Docs/Decisions/0339).
///
/// Invariant: a result has no column or attribute that this table has lost. A feed has passed only the table's present privileges.
struct ColumnMapping {
  private enum Origin {
    case stored(position: Int)
    /// The column is newer than the stored rows, and they have got this value.
    case added(Datum)
  }

  /// Decodes the stored rows. Its types are in their present versions.
  let holder: TableDescriptor
  /// Has the columns of the results. It is that of the source, unless a rewrite has converted a column, which then has its former type.
  let table: RowTable
  /// One for each column of `table`. Nil if the stored rows need no mapping.
  private let origins: [Origin]?

  /// For the table's own storage.
  init(of source: FeedSource) {
    holder = source.table.descriptor
    table = source.table
    origins = nil
  }

  /// `ids` has the id in `source` of each column of `stored`.
  init(of stored: TableDescriptor, ids: [UInt16], to source: FeedSource, _ statement: StatementContext) throws {
    var readable = stored
    var shown = source.table.descriptor
    var isConverted = false
    var isAligned = ids.count == shown.columns.count
    var found: [Origin] = []
    for (index, column) in source.table.descriptor.columns.enumerated() {
      let isInPlace = index < ids.count && ids[index] == column.id
      if !isInPlace { isAligned = false }
      guard let position = isInPlace ? index : ids.firstIndex(of: column.id) else {
        found.append(.added(try Self.value(ofAdded: column)))
        continue
      }
      found.append(.stored(position: position))
      let old = stored.columns[position]
      let type = Self.presentType(of: old, becoming: column, in: source)
      if type.definition != nil { readable.columns[position].type = type }
      guard !Cast.preservesValues(from: type, to: column.type) else { continue }
      shown.columns[index].type = type
      shown.columns[index].modifier = old.modifier
      isConverted = true
    }
    holder = readable
    table = try isConverted ? RowTable(shown, statement) : source.table
    origins = isAligned ? nil : found
  }

  /// Returns the type of an earlier version of a column. The present version of a type hides the attributes that it has lost.
  private static func presentType(of old: ColumnDescriptor, becoming column: ColumnDescriptor, in source: FeedSource)
    -> SQLType
  {
    old.type == column.type ? column.type : old.type.resolved { source.catalog.userType($0) }
  }

  /// Returns the value that the existing rows got when a column was added. It is null if a rewrite has converted the column since.
  private static func value(ofAdded column: ColumnDescriptor) throws -> Datum {
    guard let cell = column.missingValue ?? column.copiedMissingValue else { return .null }
    return try RowCodec.value(owning: cell, column.type)
  }

  /// Returns the values of the columns of `table` for a row of `holder`.
  func apply(to row: [Datum]) -> [Datum] {
    guard let origins else { return row }
    return origins.map { origin -> Datum in
      switch origin {
      case .stored(let position): return row[position]
      case .added(let value): return value
      }
    }
  }
}
