import FSEncoding

/// Reads one column of many valid rows or keys. Unlike `RowView`, it has resolved the column's place, and refers to no table.
package struct StoredColumn: Sendable {
  package let type: ColumnType
  private let place: ColumnPlan.Place
  /// The byte with the column's null bit, and that bit. The mask is 0 if the column is never null.
  private let nullOffset: Int
  private let nullMask: UInt8
  /// Where the end offsets of the variable-length cells start, and their number.
  private let endsOffset: Int
  private let variableCount: Int

  package init(_ index: Int, in table: Table) {
    let plan = table.plans[index]
    type = plan.type
    place = plan.place
    nullOffset = plan.nullBit.map { table.nullOffset + $0 / 8 } ?? 0
    nullMask = plan.nullBit.map { UInt8(1) << UInt8($0 % 8) } ?? 0
    endsOffset = table.template.count
    variableCount = table.variableColumns.count
  }

  /// The column's position in the key, or nil if it is stored in the row.
  package var keyPosition: Int? { if case .key(let position) = place { position } else { nil } }

  /// Returns the cell of a column that is stored in the row, or nil if it is null.
  package func cell(in row: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
    guard row.littleEndian(nullOffset, as: UInt8.self) & nullMask == 0 else { return nil }
    switch place {
    case .fixed(let offset, let width): return row.part(offset, width)
    case .variable(let position):
      let isWide = row[0] & RowFormat.wideOffsets != 0
      let start = position == 0 ? 0 : RowFormat.end(row, endsOffset, position - 1, wide: isWide)
      let end = RowFormat.end(row, endsOffset, position, wide: isWide)
      return row.part(endsOffset + variableCount * (isWide ? 4 : 2) + start, end - start)
    case .key: preconditionFailure("key columns are not stored in the row")
    }
  }

  /// Appends the cell for this column's component of a valid key.
  package func appendCell(ofKeyComponent component: UnsafeRawBufferPointer, to out: inout [UInt8]) {
    guard FSSchema.appendCell(type, keyComponent: component, to: &out) else {
      preconditionFailure("a stored key must be valid")
    }
  }
}
