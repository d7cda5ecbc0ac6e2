// Keys in URL paths: the text forms of the components, percent-encoded and joined by commas. `+` is a literal plus
// sign.
//
//     rows/bash       rows/g++       rows/12,2025-01-31T00:00:00Z       rows/a%2Cb  (one value with a comma)

import FSEncoding

extension Table {
  /// Encodes a percent-encoded path segment as a key and appends it.
  package func appendKey(path: UnsafeRawBufferPointer, to out: inout [UInt8]) throws(Rejection) {
    let start = out.count
    let count = try appendComponents(path: path, openEnd: false, to: &out)
    guard count == keyColumns.count else {
      throw invalidKey(
        "The key of table \(name) has \(keyColumns.count) value\(keyColumns.count == 1 ? "" : "s") (\(keyList)), the "
          + "request has \(count). In a path, join the values by literal commas; "
          + "or give them as a JSON array in …/row?key=."
      )
    }
    try checkKeyLength(out.count - start)
  }

  /// Encodes the leading components of a key, for use as a scan bound, and returns their count. With `openEnd`, a final
  /// text or bytes component is treated as a prefix.
  @discardableResult
  package func appendComponents(
    path: UnsafeRawBufferPointer, openEnd: Bool, to out: inout [UInt8]
  ) throws(Rejection) -> Int {
    let keyStart = out.count
    var position = 0
    var start = 0
    while start <= path.count {
      let end = path.offset(of: UInt8(ascii: ","), from: start)
      guard position < keyColumns.count else {
        throw invalidKey(
          "The key of table \(name) has \(keyColumns.count) value\(keyColumns.count == 1 ? "" : "s") (\(keyList)), more "
            + "were given. Write a comma inside a value as %2C, or give the key as JSON.")
      }
      // A hashed component must be complete.
      let isOpen = openEnd && end == path.count && (position > 0 || keyOffset == 0)
      try appendComponent(position, path.part(start, end - start), isOpen: isOpen, to: &out)
      if position == 0 { addHash(at: keyStart, of: &out) }
      try checkKeyLength(out.count - keyStart)
      position += 1
      start = end + 1
    }
    return position
  }

  private func appendComponent(
    _ position: Int, _ text: UnsafeRawBufferPointer, isOpen: Bool, to out: inout [UInt8]
  ) throws(Rejection) {
    let index = keyColumns[position]
    let type = plans[index].type
    let isEncoded = text.containsByte(UInt8(ascii: "%"))
    // Fast path: most keys need no decoding.
    if type == .text, !isEncoded, !isOpen, isUTF8(text) { return appendKeyComponent(type, cell: text, to: &out) }
    var cell: [UInt8] = []
    do throws(Mismatch) {
      if isEncoded {
        try percentDecoded(text).withBytes { (raw) throws(Mismatch) in
          try appendCell(type, written: raw, base64: .lenientURL, to: &cell)
        }
      } else {
        try appendCell(type, written: text, base64: .lenientURL, to: &cell)
      }
    } catch {
      let hasSpace = type != .text && text.contains(UInt8(ascii: " "))
      let hint = hasSpace ? " In a query, + means a space: write it as %2B." : ""
      throw invalidKey("The value of key column \(columnName(index)) \(error.text).\(hint)", column: columnName(index))
    }
    cell.withBytes { raw in
      if isOpen, type.fixedWidth == nil {
        appendEscaped(raw, to: &out)
      } else {
        appendKeyComponent(type, cell: raw, to: &out)
      }
    }
  }

  func checkKeyLength(_ count: Int) throws(Rejection) {
    guard count <= TableLimits.keyBytesMax else {
      throw Rejection(
        .tooLarge, "The key is \(count) bytes when encoded, but the limit is \(TableLimits.keyBytesMax): shorten it.",
        table: name, limit: TableLimits.keyBytesMax)
    }
  }

  package func invalidKey(_ detail: String, column: String? = nil) -> Rejection {
    Rejection(.invalidKey, detail, table: name, column: column)
  }

  /// The names of the key columns, for error messages.
  package var keyList: String { keyColumns.map { columnName($0) }.joined(separator: ", ") }

  /// Appends the key in the path form, as errors show it.
  package func appendPath(key: UnsafeRawBufferPointer, to out: inout [UInt8]) {
    forEachComponent(key) { position, index, component in
      if position > 0 { out.append(UInt8(ascii: ",")) }
      var cell: [UInt8] = []
      var text: [UInt8] = []
      guard appendCell(plans[index].type, keyComponent: component, to: &cell) else {
        preconditionFailure("the key must already be validated")
      }
      cell.withBytes { appendWritten(plans[index].type, cell: $0, base64: .lenientURL, to: &text) }
      Percent.append(text, to: &out, isPlain: URLText.isPlainInKey)
    }
  }
}

func percentDecoded(_ text: UnsafeRawBufferPointer) throws(Mismatch) -> [UInt8] {
  guard let bytes = Percent.decode(text) else { throw .percentEncoding }
  return bytes
}
