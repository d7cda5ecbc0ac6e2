import FSEncoding
import FSSQLCatalog
import FSSQLTypes
import FSTables
import FSVectors

/// What a scan returns for each stored row or index entry: some columns, then optionally its key, and then the row itself.
package struct ScanColumns {
  package let layout: TableLayout
  /// The positions of the columns in the table, in ascending order.
  package let positions: [Int]
  let returnsKey: Bool
  let returnsRow: Bool
  /// The `jsonb` columns, as indexes into `positions`, whose consumers also accept a cell in the binary form. Such a cell is returned
  /// as a string of bytes, without validation (Docs/Decisions/0373).
  let unreadDocuments: [Int]

  package init(
    layout: TableLayout, positions: [Int], returnsKey: Bool = false, returnsRow: Bool = false,
    unreadDocuments: [Int] = []
  ) {
    self.unreadDocuments = layout.source == .rows ? unreadDocuments : []
    self.layout = layout
    self.positions = positions
    self.returnsKey = returnsKey
    self.returnsRow = returnsRow
  }

  package var vectorCount: Int { positions.count + (returnsKey ? 1 : 0) + (returnsRow ? 1 : 0) }
}

/// Describes the rows that a `BlockDecoder` has put into vectors.
package struct DecodedRows {
  /// A value that is stored outside its row. The vector has null in its place.
  package struct Pointer {
    package let row: Int
    package let column: Int
    package let target: ValuePointer
    /// Whether the column is among `ScanColumns.unreadDocuments`.
    package let staysUnread: Bool
  }

  package var count = 0
  /// The size of the largest value, unless all are small.
  package var valueBytesMax = 0
  package var pointers: [Pointer] = []

  package init(count: Int = 0) { self.count = count }
}

/// Turns a block of stored rows into batches, and optionally runs a scan's program on them first.
///
/// Only the rows that pass the program's filter are converted. Each column is converted by one typed loop, and its values are
/// checked together afterwards. If anything is unusual, the column is decoded again value by value with `RowCodec`, which alone
/// decides what is invalid.
///
/// It uses nothing of the session, so a helper of a parallel scan can have one.
package final class BlockDecoder {
  package let columns: ScanColumns
  /// The caller fills it after `beginBlock`.
  package let block: RowBlock
  private let cells: CellLocator
  private let types: [SQLType]
  /// The row API has validated the rows of its tables, and allows more in a text than SQL does.
  private let isTyped: Bool
  private let hasOnlyTypedColumns: Bool

  private var usesKernels = true
  private var runner: ScanRunner?
  /// Holds the last result of a program, because the rows of `block` may still be needed. A new one would cost page faults each time.
  private var resultBlock: RowBlock?
  /// The first row of the block that has not been decoded.
  private var position = 0
  /// The work that the program does for each row, and for 512 bytes.
  private var programWork = (row: 0, bytes: 0)

  /// Throws XX001 if the stored table has the wrong format.
  package init(_ columns: ScanColumns) throws {
    let layout = columns.layout
    let all = layout.table.columns
    let stored = columns.positions.map {
      ScanProgram.Column(
        id: all[$0].id, missing: ScanProgram.Value(.opaque, cell: all[$0].missingValue),
        keyPlace: layout.keyed?.places[$0])
    }
    guard let cells = CellLocator(layout.source, columns: stored, in: layout.stored) else { throw layout.corruption }
    self.columns = columns
    self.cells = cells
    block = RowBlock(keepsKeys: columns.returnsKey || cells.needsKeys, onlyFor: columns.returnsRow ? nil : cells)
    types = columns.positions.map { layout.indexesTypedRows ? layout.table.cellType(at: $0) : all[$0].type }
    isTyped = layout.source == .typedRows
    hasOnlyTypedColumns = types.allSatisfy { $0 != .json && VectorType($0) != nil }
  }

  /// Prepares a run. The seed is for the program's hash table.
  package func begin(usesKernels: Bool, program: ScanProgram? = nil, seed: UInt64 = 0) {
    self.usesKernels = usesKernels
    guard let program else { return }
    runner = ScanRunner(program, cells: cells, limit: ScanResult.countMax, seed: seed)
    runner?.screen(block)
    programWork = (program.registerCount / 8 + program.queryBytesPerRow / 128, program.passesPerByte)
  }

  /// Ends a run, and frees large buffers.
  package func reset() {
    runner = nil
    if case .some = resultBlock { resultBlock = nil }
    programWork = (0, 0)
    position = 0
    block.reset()
    cells.reset()
  }

  /// Empties the block.
  package func beginBlock() {
    position = 0
    block.begin()
  }

  package var hasRows: Bool { position < block.count }

  /// The work of decoding the whole block (`WorkCounter`).
  package var work: Int {
    let bytesWork = max(programWork.bytes, usesKernels && hasOnlyTypedColumns ? 8 : 32)
    return block.count * (1 + programWork.row) + block.byteCount * bytesWork / 512
  }

  // MARK: Batches

  /// Decodes the next rows of the block into empty vectors. There may be none if the program filters them.
  package func decodeRows(into vectors: [Vector]) throws -> DecodedRows {
    let window = position..<min(block.count, position + SQLLimits.batchRowsMax)
    position = window.upperBound
    guard cells.locate(window, in: block) else { throw columns.layout.corruption }
    let rows = runner?.selectRows() ?? Rows(count: window.count)
    var decoded = try decodeColumns(rows, into: vectors)
    if columns.returnsKey { copy(block.keys.dropFirst(window.lowerBound), rows, to: vectors[types.count], &decoded) }
    if columns.returnsRow {
      copy(block.rows.dropFirst(window.lowerBound), rows, to: vectors[vectors.count - 1], &decoded)
    }
    return decoded
  }

  /// Returns the partial aggregates of the next rows of the block. The program must have a grouping.
  package func aggregateRows() throws -> ScanResult {
    guard let runner else { preconditionFailure("a program computes the aggregates") }
    position = runner.add(block, from: position)
    let result = runner.takeResult()
    guard !result.hasInvalidRow else { throw columns.layout.corruption }
    return result
  }

  /// Decodes the rows of a program's result into empty vectors.
  package func decodeRows(of result: ScanResult, into vectors: [Vector]) throws -> DecodedRows {
    guard result.rowCount > 0 else { return DecodedRows() }
    let copy = resultBlock ?? RowBlock(keepsKeys: false)
    resultBlock = copy
    guard cells.locate(result, in: copy) else { throw columns.layout.corruption }
    return try decodeColumns(Rows(count: result.rowCount), into: vectors)
  }

  private func decodeColumns(_ rows: Rows, into vectors: [Vector]) throws -> DecodedRows {
    var decoded = DecodedRows(count: rows.count)
    guard rows.count > 0 else { return decoded }
    for column in types.indices {
      if prefersTyped(rows), decodeTyped(column, rows, into: vectors[column]) { continue }
      do { try decodeDatums(column, rows, into: vectors[column], &decoded) } catch {
        throw columns.layout.failure(error)
      }
    }
    return decoded
  }

  private func prefersTyped(_ rows: Rows) -> Bool { usesKernels && rows.count >= SQLLimits.kernelRowsMin }

  private func staysUnread(_ column: Int) -> Bool { usesKernels && columns.unreadDocuments.contains(column) }

  private func copy(_ strings: CellColumn, _ rows: Rows, to vector: Vector, _ decoded: inout DecodedRows) {
    if prefersTyped(rows), strings.appendStrings(rows, lengths: Self.typedLengths, to: vector.beginTyped(.bytes)) != nil
    {
      return
    }
    vector.removeAll()
    for index in 0..<rows.count {
      guard case .value(let bytes) = strings[rows[index]] else { preconditionFailure("a row and its key are not null") }
      decoded.valueBytesMax = max(decoded.valueBytesMax, bytes.count)
      vector.append(.bytes([UInt8](copying: bytes)))
    }
  }

  // MARK: Typed values

  private static var typedLengths: ClosedRange<Int> { 0...SQLLimits.typedValueBytesMax }

  /// Returns false if the column has to be decoded value by value.
  private func decodeTyped(_ column: Int, _ rows: Rows, into vector: Vector) -> Bool {
    let type = types[column]
    guard let vectorType = VectorType(type) else {
      return staysUnread(column) && copyDocuments(column, rows, into: vector)
    }
    let source = cells[column]
    let result = vector.beginTyped(vectorType)
    switch vectorType {
    case .boolean, .integer:
      guard source.appendIntegers(rows, to: result) else { return false }
      return Self.range(of: type).map { NumberKernels.fit(result.view, in: $0) } ?? true
    case .decimal: return source.appendDecimals(rows, to: result)
    case .float: return source.appendFloats(rows, lengths: type == .float4 ? 4...4 : 8...8, to: result)
    case .bytes, .padded:
      guard isTyped || type != .json && type != .name,
        let copied = source.appendStrings(rows, lengths: type == .uuid ? 16...16 : Self.typedLengths, to: result)
      else { return false }
      return copied.isPlainText || isTyped || type == .bytea || type == .uuid || Self.isText(result.view)
    }
  }

  private func copyDocuments(_ column: Int, _ rows: Rows, into vector: Vector) -> Bool {
    let result = vector.beginTyped(.bytes)
    guard cells[column].appendStrings(rows, lengths: Self.typedLengths, to: result) != nil else { return false }
    let view = result.view
    return (0..<view.count).allSatisfy { view.isNull(at: $0) || StoredCell.document(view.bytes(at: $0)) != nil }
  }

  /// Returns the values of a type that need no further thought, or nil if all integers are such.
  private static func range(of type: SQLType) -> ClosedRange<Int64>? {
    switch type {
    case .bool: 0...1
    case .int2: Int64(Int16.min)...Int64(Int16.max)
    case .int4: Int64(Int32.min)...Int64(Int32.max)
    case .oid: 0...Int64(UInt32.max)
    case .date: ClosedRange(DateTimeValue.dates)
    case .time: 0...Microseconds.day
    case .timestamp, .timestamptz: ClosedRange(DateTimeValue.timestamps)
    default: nil
    }
  }

  private static func isText(_ strings: ColumnView) -> Bool {
    for row in 0..<strings.count {
      let text = strings.bytes(at: row)
      if text.containsByte(0) || !isUTF8(text) { return false }
    }
    return true
  }

  // MARK: Single values

  private func decodeDatums(_ column: Int, _ rows: Rows, into vector: Vector, _ decoded: inout DecodedRows) throws {
    let source = cells[column]
    let staysUnread = staysUnread(column)
    vector.removeAll()
    vector.reserve(rows.count)
    for index in 0..<rows.count {
      switch source[rows[index]] {
      case .null: vector.append(.null)
      case .value(let cell):
        decoded.valueBytesMax = max(decoded.valueBytesMax, cell.count)
        let isUnread = staysUnread && StoredCell.document(cell) != nil
        vector.append(isUnread ? .bytes([UInt8](copying: cell)) : try value(cell, ofColumn: column))
      case .pointer(let cell):
        let id = columns.layout.table.columns[columns.positions[column]].id
        guard let target = ValuePointer(cell: cell), target.column == id else { throw BinaryReader.invalid }
        decoded.pointers.append(
          DecodedRows.Pointer(row: index, column: column, target: target, staysUnread: staysUnread))
        vector.append(.null)
      }
    }
  }

  /// Throws if the cell is invalid.
  package func value(_ cell: UnsafeRawBufferPointer, ofColumn column: Int) throws -> Datum {
    let type = types[column]
    guard isTyped else { return try RowCodec.value(cell, type) }
    switch type {
    case .text, .json: return .bytes([UInt8](copying: cell))
    case .numeric where cell.count == 18 && cell[0] == StoredCell.wideDecimalTag:
      return .numeric(Numeric(cell.littleEndian(2, as: Int128.self), scale: Int(cell[1])))
    default: return try RowCodec.value(cell, type)
    }
  }
}
