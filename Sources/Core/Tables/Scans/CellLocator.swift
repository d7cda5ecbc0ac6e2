import FSEncoding
import FSSchema
import FSVectors

/// Finds the cells of some columns in the rows of a block, without interpreting them.
///
/// Decoding has two steps. This one goes row by row, because a field of SQL's rows can only be found by skipping those before it.
/// The second one, in `CellColumn`, goes column by column, and only for the rows that are still wanted by then.
///
/// The cells are always those of SQL (Docs/Internals/Formats-sql.md). `TypedColumn` translates those of the row API's tables,
/// and `ComponentPlace` those in the keys of compact index entries.
package final class CellLocator {
  /// The rows that were located last.
  package private(set) var count = 0

  private let source: ScanProgram.Source
  private let columns: [ScanProgram.Column]
  private let typedColumns: [TypedColumn]
  private let hasMissingValues: Bool
  /// The id of each column, and then one that no field has.
  private let ids: UnsafeMutablePointer<Int>
  /// For each column, its cell in rows that are older than the column.
  private let missing: UnsafeMutablePointer<Int64>
  /// `count` cells for each column.
  private var words: UnsafeMutablePointer<Int64>
  private var capacity: Int
  private var arena: UnsafeRawPointer?

  /// The number of rows that are worth locating at a time. Their cells stay in the processor's cache.
  package static var windowRows: Int { 1_000 }
  private var retainedCapacity: Int { 4 * columns.count }

  /// The columns are sorted by id. Returns nil if the table does not have the source's format, or lacks a column.
  package init?(_ source: ScanProgram.Source, columns: [ScanProgram.Column], in table: Table) {
    let typedColumns = source == .typedRows ? columns.compactMap { TypedColumn(id: $0.id, in: table) } : []
    guard source == .typedRows ? typedColumns.count == columns.count : KeyValueTable.matches(table.description) else {
      return nil
    }
    guard source != .wholeRows || columns.count == 1 else { return nil }
    self.source = source
    self.columns = columns
    self.typedColumns = typedColumns
    hasMissingValues = columns.contains { $0.missing.cell != nil }
    ids = .allocate(capacity: columns.count + 1)
    for position in columns.indices { ids[position] = Int(columns[position].id) }
    ids[columns.count] = .max
    missing = .allocate(capacity: columns.count)
    missing.initialize(repeating: CellColumn.null, count: columns.count)
    capacity = 4 * columns.count
    words = .allocate(capacity: capacity)
  }

  deinit {
    ids.deallocate()
    missing.deallocate()
    words.deallocate()
  }

  package var columnCount: Int { columns.count }
  /// Whether the block must keep its keys.
  package var needsKeys: Bool {
    source == .compactEntries ? columns.contains { $0.keyPlace != nil } : typedColumns.contains { $0.isKey }
  }

  /// Returns the cells of the column at a position. They are valid until the block changes.
  package subscript(position: Int) -> CellColumn {
    guard let arena, position >= 0, position < columns.count else { preconditionFailure("the column has been located") }
    return CellColumn(words: words + position * count, count: count, arena: arena)
  }

  /// Returns nil unless the source is SQL's rows.
  func makeNarrower() -> RowNarrower? { source == .rows ? RowNarrower(ids: columns.map { Int($0.id) }) : nil }

  /// Frees a large buffer.
  package func reset() {
    count = 0
    arena = nil
    if capacity > retainedCapacity { reallocate(capacity: retainedCapacity) }
  }

  private func prepare(rows: Int) {
    count = rows
    if capacity < rows * columns.count { reallocate(capacity: rows * columns.count) }
  }

  private func reallocate(capacity newCapacity: Int) {
    words.deallocate()
    words = .allocate(capacity: newCapacity)
    capacity = newCapacity
  }

  // MARK: Stored rows

  /// Locates the cells of some rows, which are then numbered from 0. Returns false if one of them is invalid.
  package func locate(_ rows: Range<Int>, in block: RowBlock) -> Bool {
    precondition(rows.lowerBound >= 0 && rows.upperBound <= block.count, "the block has the rows")
    prepare(rows: rows.count)
    defer { arena = block.arena }
    guard source != .typedRows else {
      for (position, column) in typedColumns.enumerated() {
        column.locate(rows, in: block, at: words + position * count)
      }
      return true
    }
    guard !columns.isEmpty else { return true }
    guard source != .wholeRows else {
      words.update(from: block.rows.words + rows.lowerBound, count: count)
      return true
    }
    guard source != .compactEntries else { return locateInCompactEntries(rows, in: block) }
    return locateFields(rows, in: block)
  }

  @inline(__always) private func locateFields(_ rows: Range<Int>, in block: RowBlock) -> Bool {
    if hasMissingValues {
      for position in columns.indices {
        missing[position] = columns[position].missing.cell?.withBytes { block.store($0) } ?? CellColumn.null
      }
    }
    let parser = RowParser(
      arena: block.arena, ids: ids, idsEnd: ids + columns.count, missing: missing, stride: count,
      readsIndex: source != .rows, allowsNoFields: source == .compactEntries)
    return parser.parse(block.rows.words + rows.lowerBound, count: rows.count, into: words)
  }

  @inline(never) private func locateInCompactEntries(_ rows: Range<Int>, in block: RowBlock) -> Bool {
    if columns.allSatisfy({ $0.keyPlace?.component.kind.isExact == true }) {
      words.update(repeating: CellColumn.null, count: count * columns.count)
    } else if !locateFields(rows, in: block) {
      return false
    }
    for position in columns.indices {
      guard let place = columns[position].keyPlace else { continue }
      guard place.locate(rows, in: block, replacingNullsAt: words + position * count) else { return false }
    }
    return true
  }

  // MARK: Results of programs

  /// Replaces the contents of a block with the rows of a result, and locates their cells. Returns false if they are invalid.
  package func locate(_ result: ScanResult, in block: RowBlock) -> Bool {
    block.begin()
    prepare(rows: result.rowCount)
    let start = ByteSpan.offset(result.rows.withBytes { block.store($0) })
    arena = block.arena
    var reader = ByteReader(UnsafeRawBufferPointer(start: block.arena + start, count: result.rows.count))
    do throws(DecodeError) {
      for row in 0..<count {
        for position in 0..<columns.count {
          let code = try reader.readVarint()
          let isPointer = code == ScanResult.pointerCode
          let length = isPointer ? ValuePointer.cellBytes : max(0, Int(clamping: code) - 1)
          let word = ByteSpan.word(offset: start + reader.offset, length: try reader.readBytes(length).count)
          words[position * count + row] = code == 0 ? CellColumn.null : isPointer ? CellColumn.pointer(word) : word
        }
      }
    } catch { return false }
    return true
  }

  /// Appends the cell of a located row in the format of `ScanResult`.
  func write(column position: Int, row: Int, to writer: inout ByteWriter) {
    let column = self[position]
    writer.writeFields(bytesMax: column.resultBytes(at: row)) { column.writeResult(at: row, to: &$0) }
  }

  /// Appends located rows in the format of `ScanResult`, up to the one with which the writer reaches `bytesMax`. Returns their number.
  /// They are measured first, so that the buffer grows only once.
  func write(_ rows: Rows, to writer: inout ByteWriter, bytesMax: Int) -> Int {
    guard !columns.isEmpty else { return rows.count }
    let first = self[0]
    let width = columns.count
    func column(_ position: Int) -> CellColumn {
      CellColumn(words: first.words + position &* first.count, count: first.count, arena: first.arena)
    }
    var bytes = 0
    var taken = 0
    while taken < rows.count, taken == 0 || writer.count + bytes < bytesMax {
      for position in 0..<width { bytes &+= column(position).resultBytes(at: rows[taken]) }
      taken += 1
    }
    writer.writeFields(bytesMax: bytes) { target in
      var fields = target
      for index in 0..<taken {
        for position in 0..<width { column(position).writeResult(at: rows[index], to: &fields) }
      }
      target = fields
    }
    return taken
  }
}

extension CellColumn {
  /// The number that precedes a cell in a `ScanResult`.
  @inline(__always) private func resultCode(at row: Int) -> UInt64 {
    let word = word(at: row)
    return word >= 0 ? UInt64(ByteSpan.length(word) &+ 1) : word == Self.null ? 0 : ScanResult.pointerCode
  }

  @inline(__always) fileprivate func resultBytes(at row: Int) -> Int {
    let code = resultCode(at: row)
    guard code > 0 else { return 1 }
    // A varint has seven bits in each byte.
    return (code < 0x80 ? 1 : (code.bitWidth &- code.leadingZeroBitCount &+ 6) / 7) &+ bytes(at: row).count
  }

  @inline(__always) fileprivate func writeResult(at row: Int, to fields: inout FieldWriter) {
    let code = resultCode(at: row)
    fields.writeVarint(code)
    if code > 0 { fields.writeShortBytes(bytes(at: row)) }
  }
}

/// The loop over SQL's rows, for at least one column. All positions are offsets in the arena, whose slack allows reading a field's header before it is
/// known to lie within the row.
private struct RowParser {
  let arena: UnsafeRawPointer
  let ids: UnsafePointer<Int>
  let idsEnd: UnsafePointer<Int>
  let missing: UnsafePointer<Int64>
  /// The distance between the cells of a row.
  let stride: Int
  let readsIndex: Bool
  /// Whether an index entry can end after its reference to the row.
  let allowsNoFields: Bool

  @inline(__always) private func byte(_ offset: Int) -> Int { Int(arena.load(fromByteOffset: offset, as: UInt8.self)) }

  /// Returns a number, limited to what an id or a length can exceed, and the offset after it. That is beyond `end` if the varint is.
  @inline(__always) private func varint(at offset: Int, end: Int) -> (value: Int, next: Int) {
    offset < end && byte(offset) < 0x80 ? (byte(offset), offset &+ 1) : Self.longVarint(in: arena, at: offset, end: end)
  }

  @inline(never) private static func longVarint(in arena: UnsafeRawPointer, at offset: Int, end: Int) -> (
    value: Int, next: Int
  ) {
    guard offset < end else { return (0, end + 1) }
    var reader = ByteReader(UnsafeRawBufferPointer(start: arena, count: end), offset: offset)
    guard let value = try? reader.readVarint() else { return (0, end + 1) }
    return (Int(min(value, 1 << 32)), reader.offset)
  }

  func parse(_ rows: UnsafePointer<Int64>, count: Int, into cells: UnsafeMutablePointer<Int64>) -> Bool {
    let hasShortIDs = idsEnd[-1] < 0x80
    var row = 0
    while row < count {
      if hasShortIDs { row = parseCommonRows(rows, from: row, to: count, into: cells) }
      guard row < count else { break }
      guard parseRow(rows[row], into: cells + row) else { return false }
      row += 1
    }
    return true
  }

  /// Handles ordinary rows whose headers are short, and returns the first other row, which may be invalid. The wanted ids must have
  /// one byte. The loop makes no call, so that its state stays in registers.
  @inline(never) private func parseCommonRows(
    _ rows: UnsafePointer<Int64>, from first: Int, to count: Int, into cells: UnsafeMutablePointer<Int64>
  ) -> Int {
    let arena = arena
    let ids = ids
    let idsEnd = idsEnd
    let stride = stride
    let readsIndex = readsIndex
    @inline(__always) func byte(_ offset: Int) -> Int { Int(arena.load(fromByteOffset: offset, as: UInt8.self)) }
    /// Returns two bytes, of which the first is the less significant.
    @inline(__always) func pair(_ offset: Int) -> Int {
      Int(UInt16(littleEndian: arena.loadUnaligned(fromByteOffset: offset, as: UInt16.self)))
    }
    for row in first..<count {
      var offset = ByteSpan.offset(rows[row])
      let end = offset &+ ByteSpan.length(rows[row])
      offset &+= KeyValueTable.valueOffset(flags: arena.load(fromByteOffset: offset, as: UInt8.self))
      if readsIndex {
        guard offset < end, byte(offset) < 0x80 else { return row }
        // One byte follows `IndexEntry.suffixMark`.
        offset &+= 1 &+ max(1, byte(offset))
      }
      // The format, and a highest column id of one byte.
      guard offset < end, pair(offset) & 0x80FF == Int(StoredCell.rowFormat) else { return row }
      let lastColumnOffset = offset &+ 1
      offset &+= 2
      var wanted = ids
      var target = cells + row
      while true {
        if offset >= end {
          target.pointee = wanted.pointee > byte(lastColumnOffset) ? missing[wanted - ids] : CellColumn.null
        } else if case let header = pair(offset), header & 0x80FF == wanted.pointee {
          // The wanted id, and a length of one byte.
          target.pointee = ByteSpan.word(offset: offset &+ 2, length: header &>> 8)
          offset &+= 2 &+ header &>> 8
        } else if byte(offset) > wanted.pointee {
          target.pointee = CellColumn.null
        } else {
          let id = byte(offset)
          var length = byte(offset &+ 1)
          var cell = offset &+ 2
          if length >= 0x80 {
            guard byte(cell) < 0x80 else { return row }
            length = (length & 0x7F) | (byte(cell) &<< 7)
            cell &+= 1
          }
          offset = cell &+ length
          guard id == wanted.pointee else { continue }
          target.pointee = ByteSpan.word(offset: cell, length: length)
        }
        target += stride
        wanted += 1
        if wanted == idsEnd { break }
      }
      guard offset <= end else { return row }
    }
    return count
  }

  /// Handles any row. Returns false if it is invalid.
  @inline(never) private func parseRow(_ row: Int64, into cells: UnsafeMutablePointer<Int64>) -> Bool {
    var offset = ByteSpan.offset(row)
    let end = offset &+ ByteSpan.length(row)
    offset &+= KeyValueTable.valueOffset(flags: UInt8(truncatingIfNeeded: byte(offset)))
    if readsIndex {
      let (keyBytes, key) = varint(at: offset, end: end)
      offset = key &+ max(1, keyBytes)
    }
    if offset == end, allowsNoFields {
      for position in 0..<idsEnd - ids { cells[position * stride] = CellColumn.null }
      return true
    }
    guard offset < end else { return false }
    guard byte(offset) == Int(StoredCell.rowFormat) else { return parsePointerRow(from: offset, to: end, into: cells) }
    return parseFields(from: offset &+ 1, to: end, into: cells)
  }

  /// The fields and the wanted columns are both sorted by id, so one pass over both finds the cells.
  private func parseFields(from start: Int, to end: Int, into cells: UnsafeMutablePointer<Int64>)
    -> Bool
  {
    let (lastColumn, first) = varint(at: start, end: end)
    var offset = first
    var wanted = ids
    var target = cells
    while offset < end {
      var id = byte(offset)
      var length = byte(offset &+ 1)
      var cell = offset &+ 2
      if id | length >= 0x80 {
        (id, cell) = Self.longVarint(in: arena, at: offset, end: end)
        (length, cell) = Self.longVarint(in: arena, at: cell, end: end)
      }
      offset = cell &+ length
      guard id >= wanted.pointee else { continue }
      while wanted.pointee < id {
        target.pointee = CellColumn.null
        target += stride
        wanted += 1
      }
      if wanted.pointee == id {
        target.pointee = ByteSpan.word(offset: cell, length: length)
        target += stride
        wanted += 1
      }
      if wanted == idsEnd { break }
    }
    while wanted != idsEnd {
      target.pointee = wanted.pointee > lastColumn ? missing[wanted - ids] : CellColumn.null
      target += stride
      wanted += 1
    }
    // Only the last field that was read can have exceeded the row.
    return offset <= end
  }

  @inline(never) private func parsePointerRow(from start: Int, to end: Int, into cells: UnsafeMutablePointer<Int64>)
    -> Bool
  {
    guard !readsIndex, let row = PointerRow(UnsafeRawBufferPointer(start: arena + start, count: end - start)),
      parseFields(from: end - row.inline.count + 1, to: end, into: cells)
    else { return false }
    for position in 0..<idsEnd - ids {
      guard let cell = row.cell(ofColumn: UInt16(ids[position]))?.baseAddress else { continue }
      cells[position * stride] = CellColumn.pointer(ByteSpan.word(offset: cell - arena, length: ValuePointer.cellBytes))
    }
    return true
  }
}
