import FSEncoding

extension JSONBBuilder {
  /// Appends a value as `to_jsonb` converts it. The result equals the parsed text of `JSONWriter`, which rare types go through.
  package mutating func append(_ value: Datum, of type: SQLType, _ context: any TypeContext) throws {
    switch value {
    case .null: appendNull()
    case .bool(let isTrue): append(bool: isTrue)
    case .jsonb(let json): append(json)
    case .int(let integer) where type.isInteger: append(.number) { appendInt64(integer, to: &$0) }
    case .numeric(let number): append(number.isFinite ? .number : .string) { number.appendText(to: &$0) }
    case .bytes(let text) where type == .text || type == .varchar, .padded(let text):
      try text.withUnsafeBytes { append(.string, try Self.withoutNUL($0)) }
    case .bytes where type == .uuid, .int:
      try append(.string) { try JSONWriter.appendUnquoted(value, of: type, to: &$0, context) }
    case .array(let array) where array.inner.isEmpty:
      let container = begin(.array)
      for element in array.elements { try append(element, of: array.elementType, context) }
      try end(container)
    case .record(let record):
      try StackGuard.check()
      let container = begin(.object)
      for position in record.values.indices {
        withText(record.fields[position].name) { append(key: $0) }
        try append(record.values[position], of: record.fields[position].type, context)
      }
      try end(container)
    default: try JSONWriter.text(value, of: type, context).withUnsafeBytes { try append(json: $0) }
    }
    try checkSize()
  }

  /// Appends the key of a member. Throws 22023 unless it is a scalar.
  package mutating func append(key: Datum, of type: SQLType, _ context: any TypeContext) throws {
    try JSONWriter.text(ofKey: key, of: type, context).withUnsafeBytes { append(key: try Self.withoutNUL($0)) }
  }

  /// Only the texts of typed storage can contain NUL.
  private static func withoutNUL(_ text: UnsafeRawBufferPointer) throws -> UnsafeRawBufferPointer {
    guard !text.containsByte(0) else { throw JSONDocument.unsupportedNUL }
    return text
  }
}
