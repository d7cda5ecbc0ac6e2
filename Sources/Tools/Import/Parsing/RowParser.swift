import FSAdmin
import FSEncoding
import FSSchema
import FSTables

/// Turns records into the `put` operations of a batch.
///
/// It checks everything that the server checks except the size of a row, so that a bad row rarely costs a batch a second attempt.
package struct RowParser {
  /// Where the parts of one row are in the buffers that were passed to `parse`.
  package struct Row {
    /// The operation's JSON, in `operations`.
    var operation: Range<Int>
    /// The key's JSON, in `operations`.
    var keyJSON: Range<Int>
    /// The encoded key, in `keys`. Equal keys have equal encodings, however the file spells them.
    var key: Range<Int>
    /// How many values lost information because `--lossy` allows it.
    var lossyValues: Int
  }

  private struct Target {
    var type: ColumnType
    var isNullable: Bool
    /// The column's position in the primary key.
    var keyPosition: Int?
    /// `"name":`
    var label: [UInt8]
  }

  /// Bounds the memory for spellings of names in JSON rows.
  private static let aliasesMax = 4096
  /// Each row is a put, which replaces the row with its key. That makes an import safe to repeat.
  private static let keyRule = "an import never generates a primary key"

  package let table: Table
  /// Messages for the user, for the caller to print and remove. Each kind appears once per column.
  var notices: [String] = []

  private let dialect: Dialect
  private let converter: ValueConverter
  private let names: ColumnNames
  private let targets: [Target]
  private let required: [Int]
  private let prefix: [UInt8]
  /// The names that the file uses, and the column of each. For a delimited file they are in the order of the fields.
  private var aliases = ColumnNames()
  private var aliasColumns: [Int] = []
  private var remarks: [Set<ValueConverter.Remark>]

  // The row that is being parsed.
  private var line = 0
  private var rowNumber = 0
  /// For each column, the last `rowNumber` that had a value for it.
  private var seenInRow: [Int]
  private var keyValues: [UInt8] = []
  private var keyRanges: [Range<Int>]
  private var lossyValues = 0

  /// `header` names the fields of a delimited file. Throws a usage error if it does not fit the table.
  package init(table: Table, dialect: Dialect, header: ColumnNames?, options: ConversionOptions) throws(CommandError) {
    let description = table.description
    self.table = table
    self.dialect = dialect
    converter = ValueConverter(format: dialect.format, options: options)
    names = ColumnNames(description.columns.map(\.name))
    targets = description.columns.map { column in
      Target(
        type: column.type, isNullable: column.nullable, keyPosition: description.primaryKey.firstIndex(of: column.id),
        label: JSONValue.string(column.name).bytes + ":".utf8)
    }
    required = description.columns.indices.filter { !description.columns[$0].nullable }
    prefix = Array(#"{"op":"put","table":"#.utf8) + JSONValue.string(table.name).bytes + #","row":{"#.utf8
    remarks = targets.map { _ in [] }
    seenInRow = targets.map { _ in 0 }
    keyRanges = description.primaryKey.map { _ in 0..<0 }
    if let header { try map(header) }
  }

  private mutating func map(_ header: ColumnNames) throws(CommandError) {
    let hint = "The table has \(names.all.joined(separator: ", ")). Use --columns to name the file's fields."
    for name in header.all {
      guard let column = match(name) else {
        throw .usage("the file's column `\(name)` is not in the table \(table.name)", next: hint)
      }
      guard !aliasColumns.contains(column) else {
        throw .usage("two of the file's columns match the column `\(names[column])`", next: hint)
      }
      aliasColumns.append(column)
    }
    guard let missing = required.first(where: { !aliasColumns.contains($0) }) else { return }
    let subject = "the file does not have the column `\(names[missing])`"
    guard targets[missing].keyPosition != nil else {
      throw .usage(subject + ", which is not nullable", next: "Add it to the file, or give the column a default.")
    }
    throw .usage(
      subject + ", and " + Self.keyRule,
      next: "Add it to the file. To have a serial or another default generate the keys, use psql instead: "
        + "\\copy TABLE (COLUMNS) from FILE csv header")
  }

  private mutating func match(_ name: String) -> Int? {
    guard let column = names.match(name) else { return nil }
    if Name(names[column]) != Name(name), aliases.count < Self.aliasesMax {
      notices.append("the file's `\(name)` is imported into the column `\(names[column])`")
    }
    return column
  }

  /// Appends the row's operation and its encoded key. If it throws, it appends nothing.
  package mutating func parse(_ record: SourceRecord, operations: inout [UInt8], keys: inout [UInt8]) throws(RowError)
    -> Row
  {
    if let error = record.error { throw RowError(error) }
    let (start, keyStart) = (operations.count, keys.count)
    (line, rowNumber, lossyValues) = (record.line, rowNumber + 1, 0)
    keyValues.removeAll(keepingCapacity: true)
    do throws(RowError) {
      operations.append(contentsOf: prefix)
      if dialect.format.isDelimited {
        try appendFields(of: record, to: &operations)
      } else {
        try appendMembers(of: record, to: &operations)
      }
      if operations.last == ASCII.comma { operations.removeLast() }
      let keyJSON = try appendKey(to: &operations, encoded: &keys)
      return Row(
        operation: start..<operations.count, keyJSON: keyJSON, key: keyStart..<keys.count, lossyValues: lossyValues)
    } catch {
      operations.removeLast(operations.count - start)
      keys.removeLast(keys.count - keyStart)
      throw error
    }
  }

  private mutating func appendFields(of record: SourceRecord, to out: inout [UInt8]) throws(RowError) {
    guard record.fields.count == aliasColumns.count else {
      throw RowError("expected \(aliasColumns.count) fields but found \(record.fields.count)")
    }
    let guessesNull = dialect.format == .csv && !dialect.hasExplicitNull
    try record.content.withBytes { (content) throws(RowError) in
      for index in record.fields.indices {
        let (field, column) = (record.fields[index], aliasColumns[index])
        let text = content.slice(field.range)
        var isNull = field.isNull
        if guessesNull, !field.isQuoted, targets[column].type == .text {
          // Spreadsheets write an empty string as an empty field.
          if isNull, !targets[column].isNullable, targets[column].keyPosition == nil {
            isNull = false
            note(.emptyString, column, text)
          }
          if text.spells("\\N") || text.spells("NULL") { note(.possibleNull, column, text) }
        }
        try append(isNull ? nil : text, column: column, to: &out)
      }
    }
  }

  private mutating func appendMembers(of record: SourceRecord, to out: inout [UInt8]) throws(RowError) {
    var guess = 0
    let invalid = try record.bytes.withBytes { (bytes) throws(RowError) in
      try JSONPart(bytes).forEachMember { (name, value) throws(RowError) in
        let column = try column(named: name, guess: &guess)
        guard seenInRow[column] != rowNumber else { throw RowError("column \(names[column]) occurs twice") }
        seenInRow[column] = rowNumber
        try append(value.isNull ? nil : value.text, column: column, to: &out)
      }
    }
    if let invalid { throw RowError(invalid.rejection.detail) }
    for column in required where seenInRow[column] != rowNumber {
      let reason = targets[column].keyPosition == nil ? "" : ", and " + Self.keyRule
      throw RowError("column \(names[column]) is missing" + reason)
    }
  }

  private mutating func column(named name: Bytes, guess: inout Int) throws(RowError) -> Int {
    if let alias = aliases.index(of: name, guess: guess) {
      guess = alias + 1
      return aliasColumns[alias]
    }
    guard let column = match(String(decoding: name, as: UTF8.self)) else {
      throw RowError("the table has no column \(name.excerpt)")
    }
    if aliases.count < Self.aliasesMax {
      aliases.append(name)
      aliasColumns.append(column)
    }
    return column
  }

  /// Null is sent explicitly: an omitted column would take its default.
  private mutating func append(_ text: Bytes?, column: Int, to out: inout [UInt8]) throws(RowError) {
    guard let text else {
      guard targets[column].isNullable else { throw RowError("column \(names[column]) must not be null") }
      out.append(contentsOf: targets[column].label)
      return out.append(contentsOf: "null,".utf8)
    }
    let remark: ValueConverter.Remark?
    do throws(RowError) {
      if let position = targets[column].keyPosition {
        let start = keyValues.count
        remark = try Self.convert(text, targets[column].type, converter, to: &keyValues)
        keyRanges[position] = start..<keyValues.count
      } else {
        out.append(contentsOf: targets[column].label)
        remark = try Self.convert(text, targets[column].type, converter, to: &out)
        out.append(ASCII.comma)
      }
    } catch { throw RowError("column \(names[column]): \(error.message)") }
    if let remark { note(remark, column, text) }
  }

  private static func convert(
    _ text: Bytes, _ type: ColumnType, _ converter: ValueConverter, to out: inout [UInt8]
  ) throws(RowError) -> ValueConverter.Remark? {
    if converter.format.isDelimited { return try converter.append(text: text, as: type, to: &out) }
    return try converter.append(json: JSONPart(text), as: type, to: &out)
  }

  private mutating func note(_ remark: ValueConverter.Remark, _ column: Int, _ text: Bytes) {
    if remark.isLoss { lossyValues += 1 }
    guard remarks[column].insert(remark).inserted else { return }
    let value = text.isEmpty ? "the empty field" : text.excerpt
    notices.append("line \(line): column \(names[column]): \(value) \(remark.message); reported once per column")
  }

  /// Ends the operation. Returns the position of the key's JSON.
  private func appendKey(to out: inout [UInt8], encoded: inout [UInt8]) throws(RowError) -> Range<Int> {
    out.append(contentsOf: #"},"key":"#.utf8)
    let start = out.count
    if keyRanges.count > 1 { out.append(UInt8(ascii: "[")) }
    for position in keyRanges.indices {
      if position > 0 { out.append(ASCII.comma) }
      out.append(contentsOf: keyValues[keyRanges[position]])
    }
    if keyRanges.count > 1 { out.append(UInt8(ascii: "]")) }
    let range = start..<out.count
    out.append(UInt8(ascii: "}"))
    do throws(Rejection) {
      try out.withBytes { (bytes) throws(Rejection) in try table.appendKey(json: bytes.slice(range), to: &encoded) }
    } catch { throw RowError(error.detail) }
    return range
  }
}
