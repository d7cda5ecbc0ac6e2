import FSEncoding
import FSSQLCatalog
import FSSQLTypes
import FSTables

/// Encodes some columns of a table's rows (`RowCodec`): all for the table itself, or those that an index covers.
struct TupleEncoder: Sendable {
  private struct Column {
    let position: Int
    let id: UInt64
    let type: SQLType
  }

  private let columns: [Column]
  private let lastColumn: UInt64
  let documents: DocumentFormat

  /// The limit of a row's values, and space for their ids and lengths.
  private static var bytesMax: Int { SQLLimits.rowBytesMax + 16 * SQLLimits.columnsMax }

  /// The positions are in ascending order.
  init(_ table: TableDescriptor, positions: [Int], documents: DocumentFormat) {
    self.documents = documents
    let all = table.columns
    columns = positions.map { Column(position: $0, id: UInt64(all[$0].id), type: table.cellType(at: $0)) }
    lastColumn = UInt64(table.lastColumn)
  }

  var isEmpty: Bool { columns.isEmpty }

  /// `row` has a value for each of the table's columns. Throws 54000 if `out` becomes too large, and the error of a value that could
  /// not be read back.
  func append(_ row: [Datum], to out: inout [UInt8]) throws { try append(row, to: &out) { _ in true } }

  /// Like the other `append`, but only for the values that the keys of a compact entry do not give back. Without any, it appends
  /// nothing.
  func append(_ row: [Datum], besides keyed: KeyedColumns, to out: inout [UInt8]) throws {
    guard columns.contains(where: { keyed.needsCell(for: row[$0.position], at: $0.position) }) else { return }
    try append(row, to: &out) { keyed.needsCell(for: row[$0], at: $0) }
  }

  @inline(__always) private func append(_ row: [Datum], to out: inout [UInt8], includes: (_ position: Int) -> Bool)
    throws
  {
    let format = StoredCell.rowFormat
    out.appendFields(bytesMax: 1 + FieldWriter.varintBytesMax) {
      $0.write(format)
      $0.writeVarint(lastColumn)
    }
    for column in columns where includes(column.position) {
      switch row[column.position] {
      case .null: continue
      case .int(let integer): Self.append(integer, id: column.id, to: &out)
      case .bytes(let text) where column.type == .text || column.type == .varchar,
        .padded(let text) where column.type == .bpchar:
        try text.withUnsafeBytes { cell in
          try RowCodec.validate(text: cell)
          Self.append(cell, id: column.id, to: &out)
        }
      case .bytes(let bytes) where column.type == .bytea:
        bytes.withUnsafeBytes { Self.append($0, id: column.id, to: &out) }
      case let value:
        var cell: [UInt8] = []
        cell.reserveCapacity(16)
        try RowCodec.append(value, as: column.type, documents: documents, to: &cell)
        cell.withUnsafeBytes { Self.append($0, id: column.id, to: &out) }
      }
      guard out.count <= Self.bytesMax else { throw SQLError.rowTooBig(SQLLimits.rowBytesMax) }
    }
  }

  private static func append(_ integer: Int64, id: UInt64, to out: inout [UInt8]) {
    let count = RowCodec.byteCount(of: integer)
    out.appendFields(bytesMax: FieldWriter.varintBytesMax + 9) {
      $0.writeVarint(id)
      $0.write(UInt8(count))
      $0.write(UInt64(bitPattern: integer), length: count)
    }
  }

  private static func append(_ cell: UnsafeRawBufferPointer, id: UInt64, to out: inout [UInt8]) {
    out.appendFields(bytesMax: 2 * FieldWriter.varintBytesMax + cell.count) {
      $0.writeVarint(id)
      $0.writeVarint(UInt64(cell.count))
      $0.writeBytes(cell)
    }
  }
}

extension TableDescriptor {
  /// Returns the type as which `RowCodec` encodes a column. Typed storage allows more in a text than SQL does, such as NUL, so the
  /// entries of its indexes have texts as plain bytes.
  func cellType(at position: Int) -> SQLType {
    let type = columns[position].type
    return typedStorage != nil && (type == .text || type == .json) ? .bytea : type
  }
}
