import FSEncoding
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Converts the source's tuples to rows of a local table. Columns are matched by name.
final class ColumnMapping {
  private struct Column {
    let source: Int
    let position: Int
    let type: SQLType
    let modifier: Int32
    let hasDomains: Bool
  }

  let relation: SourceRelation
  let table: TableDescriptor
  /// The positions in the local table of the replica identity, and of the columns that the source does not send.
  let identity: [Int]
  let unpublished: [Int]
  /// A row of nulls.
  let emptyRow: [Datum]
  private let columns: [Column]
  private let identityColumns: [Column]

  /// Lower OIDs mean the same type on every server.
  private static let firstUserOID: OID = 10_000

  /// Throws 55000 if the table lacks a column.
  init(_ relation: SourceRelation, to table: TableDescriptor) throws {
    self.relation = relation
    self.table = table
    var columns: [Column] = []
    var identityColumns: [Column] = []
    for (source, published) in relation.columns.enumerated() {
      let assigned = try table.position(ofPublished: published)
      // A generated column takes no value, but can identify a row.
      guard let position = assigned ?? table.columns.firstIndex(where: { $0.name === published.name }) else { continue }
      let local = table.columns[position]
      let column = Column(
        source: source, position: position, type: local.type, modifier: local.modifier,
        hasDomains: local.type.hasDomains)
      if assigned != nil { columns.append(column) }
      if relation.identity.contains(source) { identityColumns.append(column) }
    }
    self.columns = columns
    self.identityColumns = identityColumns
    identity = identityColumns.map { $0.position }
    unpublished = Set(table.columns.indices).subtracting(columns.map { $0.position }).sorted()
    emptyRow = table.columns.map { _ in Datum.null }
  }

  /// Overwrites a row with the values of the new tuple.
  func assign(
    _ tuple: [SourceChange.Value], of change: SourceChange, to row: inout [Datum], _ context: StatementContext
  )
    throws
  {
    for column in columns {
      if case .unchanged = tuple[column.source], change.old != nil { continue }
      let value = try value(of: column, in: tuple, change, context)
      row[column.position] = column.hasDomains ? try context.conform(value, to: column.type) : value
    }
  }

  /// Returns a row that has the tuple's replica identity, and is null elsewhere.
  func pattern(_ tuple: [SourceChange.Value], of change: SourceChange, _ context: StatementContext) throws -> [Datum] {
    guard !identity.isEmpty || relation.hasFullIdentity else { throw SQLError.needsFullIdentity("the key of the row") }
    var row = emptyRow
    for column in identityColumns { row[column.position] = try value(of: column, in: tuple, change, context) }
    return row
  }

  private func value(
    of column: Column, in tuple: [SourceChange.Value], _ change: SourceChange, _ context: StatementContext
  ) throws -> Datum {
    let value: Datum
    switch tuple[column.source] {
    case .null: return .null
    // A row filter has turned an update into an insert.
    case .unchanged: throw SQLError.needsFullIdentity("the value of column \"\(relation.columns[column.source].name)\"")
    case .text(let range):
      try SQLLimits.checkLimit(ofLength: range.count)
      value = try change.message[range].withUnsafeBytes {
        try TextFormat.parse(untrusted: $0, as: column.type, context)
      }
    case .binary(let range): value = try binaryValue(Array(change.message[range]), of: column, context)
    }
    guard column.modifier >= 0 else { return value }
    return try TypeModifier.apply(column.modifier, to: value, of: column.type, isExplicit: false)
  }

  private func binaryValue(_ original: [UInt8], of column: Column, _ context: any TypeContext) throws -> Datum {
    let published = relation.columns[column.source]
    var bytes = original
    do {
      try SQLLimits.checkLimit(ofLength: bytes.count)
      if published.type < Self.firstUserOID {
        guard SQLType(oid: published.type) == column.type else {
          throw SQLError(.datatypeMismatch, "column \"\(published.name)\" has another type at the source")
        }
      } else if let element = column.type.element, bytes.count >= 12 {
        // The third word of an array is the source's OID of its element type.
        bytes.patch(element.oid.bigEndian, at: 8)
      }
      return try bytes.withUnsafeBytes { try BinaryFormat.receive($0, as: column.type) }
    } catch var error as SQLError {
      error.hint = "Run ALTER SUBSCRIPTION … SET (binary = false)."
      throw error
    }
  }

  /// Names the table and the key of a change, for an error.
  func describe(_ change: SourceChange, _ context: StatementContext) -> String {
    let subject = "\(change.verb) on table \(relation.name.quoted)"
    guard let tuple = change.old ?? change.new, !identity.isEmpty else { return subject }
    let values = identityColumns.map { (column: Column) -> String in
      var text: [UInt8] = []
      switch tuple[column.source] {
      case .null: return "null"
      case .text(let range): text = Array(change.message[range])
      default:
        try? TextFormat.append(value(of: column, in: tuple, change, context), as: column.type, to: &text, context)
      }
      return String(decoding: text.prefix(100).filter { $0 != 0 }, as: UTF8.self)
    }
    let names: [String] = identity.map { table.columns[$0].name }
    return "\(subject), key (\(names.joined(separator: ", ")))=(\(values.joined(separator: ", ")))"
  }
}

extension SQLError {
  static func needsFullIdentity(_ missing: String) -> SQLError {
    SQLError(
      .objectNotInPrerequisiteState, "the source has not sent \(missing)",
      hint: "Set the table's REPLICA IDENTITY to FULL at the source. Apply this transaction by hand, and skip it.")
  }
}
