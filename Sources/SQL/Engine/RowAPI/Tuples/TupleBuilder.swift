import FSEncoding
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Builds the stored key and row of one write at a time, for a table with key-value storage. It reuses its buffers, and gives the
/// same bytes as `TableLayout.encode`.
///
/// The order of calls is `begin`, `assign`, `key`, `fill` and `row`. Errors are not meant for clients.
final class TupleBuilder {
  private enum Cell {
    case unassigned
    case null
    /// A range of `bytes`.
    case value(Range<Int>)
  }

  private struct Column {
    let id: UInt64
    let form: CellForm
    let isNotNull: Bool
    var cell = Cell.unassigned
  }

  private var columns: [Column]
  private let types: [SQLType]
  private let lastColumn: UInt64
  private let layout: TableLayout
  private let oldCells: TupleCells
  private var parser: CellParser
  private var bytes: [UInt8] = []
  private var tuple: [UInt8] = []
  private var keyValues: [Datum] = []

  private static var retainedBytesMax: Int { 4 << 10 }

  init(_ layout: TableLayout) {
    let table = layout.table
    self.layout = layout
    parser = CellParser(documents: layout.documents)
    columns = table.columns.map { Column(id: UInt64($0.id), form: CellForm($0), isNotNull: $0.isNotNull) }
    types = table.columns.map(\.type)
    lastColumn = UInt64(table.lastColumn)
    oldCells = TupleCells(table)
  }

  func begin() {
    bytes.removeAll(keepingCapacity: bytes.capacity <= Self.retainedBytesMax)
    keyValues.removeAll(keepingCapacity: true)
    for position in columns.indices { columns[position].cell = .unassigned }
  }

  func isAssigned(_ position: Int) -> Bool { if case .unassigned = columns[position].cell { false } else { true } }

  // MARK: - Values

  /// Consumes a JSON object.
  func assign(_ scanner: inout JSONScanner, _ table: RowTable) throws {
    try scanner.expect(UInt8(ascii: "{"))
    var isFirst = true
    var guess = 0
    while try scanner.another(first: &isFirst, close: UInt8(ascii: "}")) {
      let name = try scanner.string()
      try scanner.expect(UInt8(ascii: ":"))
      guard let position = Self.position(of: name, scanner, in: table.facade, guess: guess), !isAssigned(position)
      else {
        throw Declined()
      }
      try assignValue(&scanner, at: position, table)
      guess = position + 1
    }
  }

  private static func position(of name: JSONString, _ scanner: JSONScanner, in table: Table, guess: Int) -> Int? {
    guard name.hasEscapes else { return table.column(named: scanner.slice(name), guess: guess) }
    var unescaped: [UInt8] = []
    scanner.unescape(name, to: &unescaped)
    return unescaped.withBytes { table.column(named: $0, guess: guess) }
  }

  private func assignValue(_ scanner: inout JSONScanner, at position: Int, _ table: RowTable) throws {
    if scanner.peek() == UInt8(ascii: "n") {
      columns[position].cell = .null
      return try scanner.word("null")
    }
    let before = scanner
    let start = bytes.count
    if parser.append(&scanner, as: columns[position].form, to: &bytes) { return try take(from: start, at: position) }
    scanner = before
    let range = try scanner.skipValue()
    try assign(table.datum(json: scanner.bytes.part(range.lowerBound, range.count), at: position), at: position)
  }

  /// The value must fit its column.
  func assign(_ value: Datum, at position: Int) throws {
    guard !value.isNull else { return columns[position].cell = .null }
    var cell: [UInt8] = []
    try RowCodec.append(value, as: types[position], documents: layout.documents, to: &cell)
    try cell.withBytes { try assign(cell: $0, at: position) }
  }

  func assign(cell: UnsafeRawBufferPointer, at position: Int) throws {
    guard cell.count <= DirectLimits.rowBytesMax - bytes.count else { throw Declined() }
    bytes.appendBytes(cell)
    try take(from: bytes.count - cell.count, at: position)
  }

  /// Makes the end of `bytes` the cell of a column. A key column may already have the same value from the row.
  @inline(__always) private func take(from start: Int, at position: Int) throws {
    switch columns[position].cell {
    case .unassigned: columns[position].cell = .value(start..<bytes.count)
    case .null: throw Declined()
    case .value(let given):
      guard bytes.withBytes({ $0.part(given.lowerBound, given.count).equals($0.rest(start)) }) else { throw Declined() }
    }
  }

  // MARK: - Keys

  // Each `key` assigns the key columns, and returns the state key.

  func key(path: [UInt8], _ table: RowTable) throws -> [UInt8] {
    let isUsual = try path.withBytes { try assignKey(path: $0) }
    return try isUsual ? layout.key(keyValues) : key(values: table.key(path: path), table)
  }

  func key(json: UnsafeRawBufferPointer, _ table: RowTable) throws -> [UInt8] {
    try assignKey(json: json) ? layout.key(keyValues) : key(values: table.key(json: ArraySlice(json)), table)
  }

  func key(values: [Datum], _ table: RowTable) throws -> [UInt8] {
    var assignments = RowTable.Assignments()
    try table.merge(key: values, into: &assignments, isPut: true)
    for (position, value) in assignments { try assign(value, at: position) }
    return try layout.key(values)
  }

  private func assignKey(path: UnsafeRawBufferPointer) throws -> Bool {
    guard !path.containsByte(UInt8(ascii: "%")) else { return false }
    var start = 0
    for position in layout.keyPositions {
      guard start < path.count else { return false }
      let end = path.offset(of: UInt8(ascii: ","), from: start)
      guard try assignKey(text: path.part(start, end - start), at: position) else { return false }
      start = end + 1
    }
    return start > path.count
  }

  private func assignKey(json: UnsafeRawBufferPointer) throws -> Bool {
    var scanner = JSONScanner(json)
    let isList = scanner.take(UInt8(ascii: "["))
    for position in layout.keyPositions {
      guard keyValues.isEmpty || scanner.take(UInt8(ascii: ",")) else { return false }
      if scanner.peek() == UInt8(ascii: "\"") {
        let string = try scanner.string()
        guard !string.hasEscapes, try assignKey(text: scanner.slice(string), at: position) else { return false }
      } else {
        guard case .integer = columns[position].form,
          try assignKey(text: scanner.slice(scanner.number()), at: position)
        else { return false }
      }
    }
    return (!isList || scanner.take(UInt8(ascii: "]"))) && scanner.offset == json.count
  }

  private func assignKey(text: UnsafeRawBufferPointer, at position: Int) throws -> Bool {
    let start = bytes.count
    guard CellParser.append(keyText: text, as: columns[position].form, to: &bytes) else { return false }
    try take(from: start, at: position)
    keyValues.append(try bytes.withBytes { try RowCodec.value($0.rest(start), types[position]) })
    return true
  }

  // MARK: - Rows

  /// Copies the unassigned columns from a stored row, which may lie in a page. It also copies the key columns, because equal keys
  /// can be spelled differently.
  func fill(from row: UnsafeRawBufferPointer) throws {
    guard oldCells.locate(in: row) else { throw Declined() }
    for position in layout.keyPositions { columns[position].cell = .unassigned }
    for position in columns.indices where !isAssigned(position) {
      if let cell = oldCells[position] { try assign(cell: cell, at: position) }
    }
  }

  /// Returns the stored row, in which unassigned columns are null. Throws if a column must not be null.
  func row() throws -> [UInt8] {
    var isComplete = true
    let format = StoredCell.rowFormat
    defer { tuple.removeAll(keepingCapacity: tuple.capacity <= Self.retainedBytesMax) }
    bytes.withBytes { cells in
      tuple.appendFields(bytesMax: cells.count + 2 * FieldWriter.varintBytesMax * (columns.count + 1)) { fields in
        fields.write(format)
        fields.writeVarint(lastColumn)
        for column in columns {
          if case .value(let range) = column.cell {
            fields.writeVarint(column.id)
            fields.writeVarint(UInt64(range.count))
            fields.writeBytes(cells.part(range.lowerBound, range.count))
          } else if column.isNotNull {
            isComplete = false
          }
        }
      }
    }
    guard isComplete else { throw Declined() }
    return KeyValueTable.row(tuple)
  }
}
