import FSEncoding
import FSSchema
import FSVectors

/// Locates one column of a table of the row API, and translates its cells to those of SQL.
///
/// Booleans, integers and strings are the same in both formats, and stay in their rows. Other values, and those of key columns that
/// need decoding, are added to the block's arena. The rows were validated when they were written.
struct TypedColumn {
  private let table: Table
  private let column: StoredColumn

  /// The microseconds from 1970, from which the row API counts, to 2000, from which SQL does.
  private static var epochDistance: Int64 { 946_684_800_000_000 }

  /// Returns nil if the table has no such column.
  init?(id: UInt16, in table: Table) {
    guard let index = table.column(id: id) else { return nil }
    self.table = table
    column = StoredColumn(index, in: table)
  }

  var isKey: Bool { column.keyPosition != nil }

  /// Writes one word for each of the rows.
  func locate(_ rows: Range<Int>, in block: RowBlock, at cells: UnsafeMutablePointer<Int64>) {
    guard let position = column.keyPosition else {
      for row in rows {
        let cell = column.cell(in: block.row(at: row))
        cells[row - rows.lowerBound] =
          cell.map { translate($0, in: block) ?? word(of: $0, in: block) } ?? CellColumn.null
      }
      return
    }
    var decoded: [UInt8] = []
    for row in rows {
      let component = table.component(position, of: block.key(at: row).rest(StateKey.rowPrefixBytes))
      cells[row - rows.lowerBound] = word(ofComponent: component, in: block, buffer: &decoded)
    }
  }

  /// The bytes lie in the block.
  private func word(of cell: UnsafeRawBufferPointer, in block: RowBlock) -> Int64 {
    cell.baseAddress.map { ByteSpan.word(offset: $0 - block.arena, length: cell.count) } ?? 0
  }

  private func word(ofComponent component: UnsafeRawBufferPointer, in block: RowBlock, buffer: inout [UInt8]) -> Int64 {
    switch column.type {
    case .int64: return Self.store(component.bigEndian(0, as: Int64.self) ^ .min, in: block)
    case .text where component.offset(of: 0) == component.count - 2:
      return word(of: component.part(0, component.count - 2), in: block)
    default:
      buffer.removeAll(keepingCapacity: true)
      column.appendCell(ofKeyComponent: component, to: &buffer)
      return buffer.withBytes { translate($0, in: block) ?? block.store($0) }
    }
  }

  /// Returns nil if SQL has the same cell. The cell may lie in the block, so it is read before the arena grows.
  private func translate(_ cell: UnsafeRawBufferPointer, in block: RowBlock) -> Int64? {
    switch column.type {
    case .bool, .int64, .text, .bytes, .uuid, .json: return nil
    case .float64: return Self.store(cell.littleEndian(0, as: Int64.self).byteSwapped, in: block)
    case .timestamp: return Self.store(cell.littleEndian(0, as: Int64.self) &- Self.epochDistance, in: block)
    case .decimal:
      let low = cell.littleEndian(0, as: Int64.self)
      let high = cell.littleEndian(8, as: Int64.self)
      let scale = cell[16]
      let isSmall = high == low >> 63
      let (target, word) = block.extendArena(by: isSmall ? 10 : 18)
      target.storeBytes(of: isSmall ? StoredCell.smallDecimalTag : StoredCell.wideDecimalTag, as: UInt8.self)
      target.storeBytes(of: scale, toByteOffset: 1, as: UInt8.self)
      target.storeBytes(of: low.littleEndian, toByteOffset: 2, as: Int64.self)
      if !isSmall { target.storeBytes(of: high.littleEndian, toByteOffset: 10, as: Int64.self) }
      return word
    }
  }

  private static func store(_ integer: Int64, in block: RowBlock) -> Int64 {
    let (target, word) = block.extendArena(by: 8)
    target.storeBytes(of: integer.littleEndian, as: Int64.self)
    return word
  }
}
