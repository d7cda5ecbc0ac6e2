// Keys in JSON, which are a single value or an array for a composite key, and iteration over key components.

import FSEncoding

extension Table {
  /// Calls `body` with the position, column index and bytes of each component of a valid key.
  func forEachComponent(_ key: UnsafeRawBufferPointer, _ body: (Int, Int, UnsafeRawBufferPointer) -> Void) {
    var start = keyOffset
    for (position, index) in keyColumns.enumerated() {
      guard let end = keyComponentEnd(plans[index].type, key, from: start) else {
        preconditionFailure("the key must already be validated")
      }
      body(position, index, key.part(start, end - start))
      start = end
    }
  }

  /// Returns one component of a valid key.
  package func component(_ wanted: Int, of key: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
    var start = keyOffset
    for position in 0...wanted {
      guard let end = keyComponentEnd(plans[keyColumns[position]].type, key, from: start) else {
        preconditionFailure("the key must already be validated")
      }
      if position == wanted { return key.part(start, end - start) }
      start = end
    }
    preconditionFailure("a key has all its components")
  }

  /// Whether the bytes are a canonically encoded key of this table.
  package func isValidKey(_ key: UnsafeRawBufferPointer) -> Bool {
    guard key.count <= TableLimits.keyBytesMax else { return false }
    guard keyOffset == 0 || key.count > keyOffset && key.bigEndian(0) == hash(ofComponents: key.rest(keyOffset)) else {
      return false
    }
    var start = keyOffset
    for index in keyColumns {
      let type = plans[index].type
      guard let end = keyComponentEnd(type, key, from: start) else { return false }
      guard isValidComponent(type, key.part(start, end - start)) else { return false }
      start = end
    }
    return start == key.count
  }

  private func isValidComponent(_ type: ColumnType, _ component: UnsafeRawBufferPointer) -> Bool {
    switch type {
    case .bool, .int64, .uuid, .bytes: return true
    case .text where !component.part(0, component.count - 2).containsByte(0):
      return isUTF8(component.part(0, component.count - 2))
    default:
      var cell: [UInt8] = []
      return appendCell(type, keyComponent: component, to: &cell)
    }
  }

  /// Encodes the next JSON value as a key and appends it.
  package func appendKey(_ scanner: inout JSONScanner, to out: inout [UInt8]) throws(Rejection) {
    let start = out.count
    do throws(CellError) {
      if keyColumns.count == 1 {
        try appendComponent(0, &scanner, to: &out)
      } else {
        try appendComposite(&scanner, to: &out)
      }
    } catch {
      switch error {
      case .json(let fault) where fault.kind == .notArray:
        throw invalidKey("A key of table \(name) is an array of \(keyColumns.count) values: \(keyList).")
      case .json(let fault): throw fault.rejection.of(table: name)
      case .mismatch(let mismatch):
        let types = keyColumns.map { "\(columnName($0)) of type \(plans[$0].type.name)" }.joined(separator: ", ")
        throw invalidKey("A value of the key \(mismatch.text). The key is \(types).")
      }
    }
    addHash(at: start, of: &out)
    try checkKeyLength(out.count - start)
  }

  /// Encodes all of `json` as a key and appends it.
  package func appendKey(json: UnsafeRawBufferPointer, to out: inout [UInt8]) throws(Rejection) {
    var scanner = JSONScanner(json)
    try appendKey(&scanner, to: &out)
    do throws(JSONError) { try scanner.expectEnd() } catch { throw error.rejection.of(table: name) }
  }

  private func appendComponent(
    _ position: Int, _ scanner: inout JSONScanner, to out: inout [UInt8]
  ) throws(CellError) {
    var scratch: [UInt8] = []
    var names = NameSet()
    let type = plans[keyColumns[position]].type
    guard let part = try scanner.cell(type, scratch: &scratch, names: &names) else { throw .mismatch(.null) }
    if part.origin == .input {
      appendKeyComponent(type, cell: scanner.bytes.part(part.start, part.count), to: &out)
    } else {
      scratch.withBytes { appendKeyComponent(type, cell: $0.part(part.start, part.count), to: &out) }
    }
  }

  private func appendComposite(_ scanner: inout JSONScanner, to out: inout [UInt8]) throws(CellError) {
    guard scanner.take(UInt8(ascii: "[")) else { throw .json(scanner.fault(.notArray)) }
    for position in keyColumns.indices {
      if position > 0, !scanner.take(UInt8(ascii: ",")) { throw .json(scanner.fault(.notArray)) }
      try appendComponent(position, &scanner, to: &out)
    }
    guard scanner.take(UInt8(ascii: "]")) else { throw .json(scanner.fault(.notArray)) }
  }

  /// Appends the key as JSON: the value, or an array.
  package func appendJSON(key: UnsafeRawBufferPointer, to out: inout [UInt8]) {
    if keyColumns.count > 1 { out.append(UInt8(ascii: "[")) }
    forEachComponent(key) { position, index, component in
      if position > 0 { out.append(UInt8(ascii: ",")) }
      FSSchema.appendJSON(plans[index].type, keyComponent: component, to: &out)
    }
    if keyColumns.count > 1 { out.append(UInt8(ascii: "]")) }
  }

  /// Encodes values as a key, for system tables and tests. Traps if they do not match the key columns.
  package func key(_ values: [Value]) -> [UInt8] {
    precondition(values.count == keyColumns.count, "each key column must have a value")
    var out: [UInt8] = []
    for (position, value) in values.enumerated() {
      let type = plans[keyColumns[position]].type
      precondition(value.type == type, "a key value must have its column's type")
      var cell: [UInt8] = []
      value.appendCell(to: &cell)
      cell.withBytes { appendKeyComponent(type, cell: $0, to: &out) }
    }
    addHash(at: 0, of: &out)
    return out
  }

  /// Decodes the values of a valid key.
  package func values(key: UnsafeRawBufferPointer) -> [Value] {
    var result: [Value] = []
    forEachComponent(key) { _, index, component in
      var cell: [UInt8] = []
      guard appendCell(plans[index].type, keyComponent: component, to: &cell) else {
        preconditionFailure("the key must already be validated")
      }
      result.append(cell.withBytes { Value(plans[index].type, cell: $0) })
    }
    return result
  }
}
