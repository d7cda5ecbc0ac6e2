import FSEncoding
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Prints the rows of a table with key-value storage straight from their stored cells (`CellForm`).
final class TuplePrinter {
  private struct Column {
    let form: CellForm
    /// The place of the column's name and a colon in `labels`.
    let label: Range<Int>
  }

  private let columns: [Column]
  private let labels: [UInt8]
  private let cells: TupleCells

  init(_ table: TableDescriptor) {
    var labels: [UInt8] = []
    columns = table.columns.map { column in
      let start = labels.count
      appendJSONString(column.name, to: &labels)
      labels.append(UInt8(ascii: ":"))
      return Column(form: CellForm(column), label: start..<labels.count)
    }
    self.labels = labels
    cells = TupleCells(table)
  }

  /// Appends the columns at `positions`. Returns false, and appends nothing, if the row is invalid or has large values.
  ///
  /// The row must not lie in a page, because `table` converts unusual values, and may leave the lane for that.
  func append(
    _ row: UnsafeRawBufferPointer, of table: RowTable, columns positions: [Int], as format: ResponsePrinter.Format,
    to out: inout [UInt8]
  ) throws -> Bool {
    guard cells.locate(in: row) else { return false }
    if case .typed = format {
      try appendResult(of: table, positions, to: &out)
    } else {
      try labels.withBytes { try appendObject(of: table, positions, labels: $0, to: &out) }
      if case .lines = format { out.append(UInt8(ascii: "\n")) }
    }
    return true
  }

  private func appendObject(
    of table: RowTable, _ positions: [Int], labels: UnsafeRawBufferPointer, to out: inout [UInt8]
  )
    throws
  {
    var separator = UInt8(ascii: "{")
    if positions.isEmpty { out.append(separator) }
    for position in positions {
      let column = columns[position]
      out.appendFields(bytesMax: 1 + column.label.count) {
        $0.write(separator)
        $0.writeBytes(labels.part(column.label.lowerBound, column.label.count))
      }
      separator = UInt8(ascii: ",")
      guard let cell = cells[position] else {
        FSEncoding.append("null", to: &out)
        continue
      }
      if !Self.append(cell, column.form, asJSON: true, to: &out) {
        try table.value(cell: cell, at: position).appendJSON(to: &out)
      }
    }
    out.append(UInt8(ascii: "}"))
  }

  /// Appends the row in `ResultFormat`.
  private func appendResult(of table: RowTable, _ positions: [Int], to out: inout [UInt8]) throws {
    let lengthBytes = MemoryLayout<UInt32>.size
    let rowStart = out.count
    out.appendLittleEndian(UInt32(0))
    for position in positions {
      let start = out.count
      ResultFormat.appendMissingRow(to: &out)
      guard let cell = cells[position] else { continue }
      if !Self.append(cell, columns[position].form, asJSON: false, to: &out) {
        var single: [UInt8] = []
        try table.facade.appendResult([table.value(cell: cell, at: position)], columns: [position], to: &single)
        out += single.dropFirst(2 * lengthBytes)
      }
      out.patch(UInt32(out.count - start - lengthBytes), at: start)
    }
    out.patch(UInt32(out.count - rowStart - lengthBytes), at: rowStart)
  }

  // MARK: - Values

  /// Appends a stored cell as JSON, or as a cell of the row API's type. Returns false, and appends nothing, for an unusual value.
  @inline(__always) private static func append(
    _ cell: UnsafeRawBufferPointer, _ form: CellForm, asJSON: Bool, to out: inout [UInt8]
  ) -> Bool {
    @inline(__always) func emit(_ type: ColumnType, _ bytes: UnsafeRawBufferPointer) -> Bool {
      if asJSON { appendJSON(type, cell: bytes, to: &out) } else { out.appendBytes(bytes) }
      return true
    }
    @inline(__always) func emit(_ type: ColumnType, word: Int64) -> Bool {
      withUnsafeBytes(of: word.littleEndian) { emit(type, $0) }
    }
    switch form {
    case .text, .paddedText: return cell.isValidText && emit(.text, cell)
    case .integer(let max):
      guard let value = StoredCell.integer(cell), value <= max, value >= ~max else { return false }
      return emit(.int64, word: value)
    case .timestamp:
      guard let time = unixTime(cell, unit: 1) else { return false }
      return emit(.timestamp, word: time.microseconds)
    case .double, .real:
      guard let value = float(cell, form), value.isFinite else { return false }
      return emit(.float64, word: Int64(bitPattern: value.bitPattern))
    case .boolean: return cell.count == 1 && cell[0] <= 1 && emit(.bool, cell)
    case .uuid: return cell.count == 16 && emit(.uuid, cell)
    case .bytes: return emit(.bytes, cell)
    case .decimal, .fixedDecimal: return withDecimal(cell) { emit(.decimal, $0) }
    case .date: return withDate(cell) { emit(.text, $0) }
    case .json: return append(json: cell, hasDistinctNames: false, to: &out)
    case .jsonb: return append(document: cell, to: &out)
    case .other: return false
    }
  }

  /// Returns nil unless the row API's timestamps include the time. `unit` is in microseconds.
  @inline(__always) private static func unixTime(_ cell: UnsafeRawBufferPointer, unit: Int64) -> DateTime? {
    guard let value = StoredCell.integer(cell), value.magnitude < (Int64.max / 2 / unit).magnitude else { return nil }
    let time = DateTime(microseconds: value * unit + Microseconds.unixEpoch)
    return time.isPrintable ? time : nil
  }

  private static func float(_ cell: UnsafeRawBufferPointer, _ form: CellForm) -> Double? {
    guard case .real = form else { return cell.count == 8 ? Double(bitPattern: cell.bigEndian(0)) : nil }
    guard cell.count == 4 else { return nil }
    // A real keeps its shortest form.
    return withText(Float(bitPattern: cell.bigEndian(0)).description) { text in
      var scanner = JSONScanner(text)
      return try? scanner.float64(scanner.number())
    }
  }

  private static func withDecimal(_ cell: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) -> Bool) -> Bool {
    guard let stored = StoredCell.smallDecimal(cell), stored.scale <= TableLimits.decimalDigitsMax else { return false }
    let (coefficient, scale) = CellForm.normalized(stored.coefficient, scale: Int(stored.scale))
    return withUnsafeBytes(of: (Int128(coefficient).littleEndian, UInt8(scale)), body)
  }

  /// Passes the text of a date in the years 1 to 9999.
  private static func withDate(_ cell: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) -> Bool) -> Bool {
    guard let midnight = unixTime(cell, unit: Microseconds.day) else { return false }
    let (year, month, day) = GregorianCalendar.date(days: midnight.microseconds / Microseconds.day)
    guard year > 0 else { return false }
    func digit(_ number: Int) -> UInt8 { UInt8(ascii: "0") + UInt8(number % 10) }
    let dash = UInt8(ascii: "-")
    let text = (
      digit(year / 1_000), digit(year / 100), digit(year / 10), digit(year), dash, digit(month / 10), digit(month),
      dash,
      digit(day / 10), digit(day)
    )
    return withUnsafeBytes(of: text, body)
  }

  private static func append(document cell: UnsafeRawBufferPointer, to out: inout [UInt8]) -> Bool {
    guard let format = cell.first.flatMap(DocumentFormat.init(rawValue:)) else { return false }
    guard format == .binary else { return append(json: cell.rest(1), hasDistinctNames: true, to: &out) }
    guard let stored = try? DocumentPart(cell.rest(1)) else { return false }
    if JSONBView.appendText(ifPlain: stored, levels: jsonDepthMax - 1, isCompact: true, to: &out) { return true }
    guard let document = try? JSONBView(validating: cell.rest(1)), document.hasLevels(atMost: jsonDepthMax - 1) else {
      return false
    }
    document.appendText(isCompact: true, to: &out)
    return true
  }

  /// A document keeps its white space if the row API's `json` cannot hold it, for example because it repeats a name.
  private static func append(json text: UnsafeRawBufferPointer, hasDistinctNames: Bool, to out: inout [UInt8]) -> Bool {
    guard !text.isEmpty, text.isValidText else { return false }
    let start = out.count
    if CompactJSON.append(text, to: &out), hasDistinctNames || out.count - start == text.count { return true }
    out.removeLast(out.count - start)
    return false
  }
}
