import FSEncoding

// Encodes keys from values, for protocols whose values are typed already.

extension Value {
  /// Parses the text form of a decimal or a UUID. Throws the reason if the text is not a valid value.
  package init(_ type: ColumnType, text: UnsafeRawBufferPointer) throws(Mismatch) {
    precondition(type == .decimal || type == .uuid, "the other types have a binary form in every protocol")
    var cell: [UInt8] = []
    try FSSchema.appendCell(type, written: text, base64: .standard, to: &cell)
    self = cell.withBytes { Value(type, cell: $0) }
  }

  /// Parses the value of a json column. Returns nil if the column cannot hold it.
  package init?(json text: [UInt8]) {
    guard let value = text.withBytes({ try? Value(.json, json: $0) }), value != .null else { return nil }
    self = value
  }

  /// The text form of a decimal or a UUID.
  package var plainText: [UInt8] {
    precondition(type == .decimal || type == .uuid, "the other types have a binary form in every protocol")
    var quoted: [UInt8] = []
    appendJSON(to: &quoted)
    return Array(quoted.dropFirst().dropLast())
  }
}

extension Table {
  /// Appends the cell of a value that is not null. Throws `type-mismatch` unless the column can hold the value.
  func appendValue(_ value: Value, ofColumn index: Int, to out: inout [UInt8]) throws(Rejection) {
    let (type, start) = (plans[index].type, out.count)
    value.appendCell(to: &out)
    guard value.type == type, out.withBytes({ isValidCell(type, $0.rest(start)) }) else {
      throw Rejection(
        .typeMismatch, "The value of column \(columnName(index)) is not a valid \(type.name) or is out of range.",
        table: name, column: columnName(index))
    }
  }

  /// Encodes a row from one value per non-key column, in table order. Only nullable columns may be null. Throws
  /// `type-mismatch` or `too-large`.
  package func encodedRow(_ values: [Value]) throws(Rejection) -> [UInt8] {
    var cells: [UInt8] = []
    for (index, value) in zip(plans.indices.filter { !plans[$0].isKey }, values) where value != .null {
      try appendValue(value, ofColumn: index, to: &cells)
    }
    guard template.count + 4 * variableColumns.count + cells.count <= TableLimits.rowBytesMax else {
      throw Rejection(.tooLarge, "A row has at most \(TableLimits.rowBytesMax) bytes.", table: name)
    }
    return row(values)
  }

  /// Encodes a complete key. Throws `invalid-key`, `type-mismatch` or `too-large`.
  package func encodedKey(_ values: [Value]) throws(Rejection) -> [UInt8] {
    guard values.count == keyColumns.count else { throw wrongCount(values.count) }
    return try encodedBound(values, openEnd: false)
  }

  /// Encodes the leading components of a key, for use as a scan bound. With `openEnd`, a final text or bytes value is
  /// treated as a prefix. Throws like `encodedKey`.
  package func encodedBound(_ values: [Value], openEnd: Bool) throws(Rejection) -> [UInt8] {
    guard (1...keyColumns.count).contains(values.count) else { throw wrongCount(values.count) }
    var key: [UInt8] = []
    for (position, value) in values.enumerated() {
      var cell: [UInt8] = []
      try appendValue(value, ofColumn: keyColumns[position], to: &cell)
      let type = plans[keyColumns[position]].type
      // A hashed component must be complete.
      let isOpen = openEnd && position == values.count - 1 && (position > 0 || keyOffset == 0) && type.fixedWidth == nil
      cell.withBytes { isOpen ? appendEscaped($0, to: &key) : appendKeyComponent(type, cell: $0, to: &key) }
      if position == 0 { addHash(at: 0, of: &key) }
      try checkKeyLength(key.count)
    }
    return key
  }

  /// Whether an encoded bound includes a complete first component.
  package func hasFirstComponent(_ bound: UnsafeRawBufferPointer) -> Bool {
    bound.count >= keyOffset && keyComponentEnd(plans[keyColumns[0]].type, bound, from: keyOffset) != nil
  }

  /// The explanation for a key with the wrong number of values.
  package func describeKeyMismatch(valueCount: Int) -> String {
    "The key columns are \(keyList), but \(valueCount) \(valueCount == 1 ? "value was" : "values were") given."
  }

  private func wrongCount(_ count: Int) -> Rejection { invalidKey(describeKeyMismatch(valueCount: count)) }
}
