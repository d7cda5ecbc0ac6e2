import FSEncoding

/// Converts values to JSON, as `to_json` does.
package struct JSONWriter {
  private let context: any TypeContext
  /// Whether the result is `jsonb`.
  private let isBinary: Bool
  private var out: [UInt8] = []

  package init(_ context: any TypeContext, isBinary: Bool = false) {
    self.context = context
    self.isBinary = isBinary
    out.reserveCapacity(96)
  }

  package static func text(_ value: Datum, of type: SQLType, _ context: any TypeContext) throws -> [UInt8] {
    var writer = JSONWriter(context)
    try writer.append(value, of: type)
    return writer.out
  }

  package func finish() throws -> Datum { isBinary ? .jsonb(try JSONB(text: out)) : .bytes(out) }

  package mutating func append(verbatim text: StaticString) { FSEncoding.append(text, to: &out) }

  /// Appends a list, and calls `item` with each position.
  package mutating func list(
    _ open: StaticString, _ separator: StaticString, _ close: StaticString, count: Int,
    _ item: (inout JSONWriter, Int) throws -> Void
  ) throws {
    try StackGuard.check()
    append(verbatim: open)
    for position in 0..<count {
      if position > 0 { append(verbatim: separator) }
      try item(&self, position)
    }
    append(verbatim: close)
  }

  private mutating func append(
    _ elements: ArraySlice<Datum>, of type: SQLType, inner: ArraySlice<SQLArray.Dimension>, separator: StaticString
  ) throws {
    let size = inner.reduce(1) { $0 * $1.count }
    try list("[", separator, "]", count: elements.count / size) { writer, position in
      let start = elements.startIndex + position * size
      guard !inner.isEmpty else { return try writer.append(elements[start], of: type) }
      try writer.append(elements[start..<start + size], of: type, inner: inner.dropFirst(), separator: ",")
    }
  }

  /// The separator applies to the outermost items of an array or a record.
  package mutating func append(_ value: Datum, of type: SQLType, separator: StaticString = ",") throws {
    switch value {
    case .null: append(verbatim: "null")
    case .bool(let value): append(verbatim: value ? "true" : "false")
    case .int(let integer) where type.isInteger: appendInt64(integer, to: &out)
    case .numeric(let number) where number.isFinite: number.appendText(to: &out)
    case .float(let number) where number.isFinite: try TextFormat.append(value, as: type, to: &out, context)
    case .jsonb(let json): json.appendText(to: &out)
    case .bytes(let text) where type == .text || type == .varchar: out.append(jsonString: text)
    case .bytes(let text) where type == .json: text.withBytes { out.appendBytes($0) }
    case .bytes where type == .hstore: try HStore(value).json.appendText(to: &out)
    case .array(let array):
      try append(array.elements[...], of: array.elementType, inner: array.inner[...], separator: separator)
    case .record(let record):
      try list("{", separator, "}", count: record.values.count) { writer, position in
        appendJSONString(record.fields[position].name, to: &writer.out)
        writer.out.append(UInt8(ascii: ":"))
        try writer.append(record.values[position], of: record.fields[position].type)
      }
    case _ where type.hasCalendarDate || type == .uuid:
      // These need no escapes.
      out.append(UInt8(ascii: "\""))
      try Self.appendUnquoted(value, of: type, to: &out, context)
      out.append(UInt8(ascii: "\""))
    default: out.append(jsonString: try TextFormat.format(value, as: type, context))
    }
    try SQLLimits.checkLength(out.count)
  }

  /// Appends the key of a member and the colon.
  package mutating func append(key: Datum, of type: SQLType) throws {
    out.append(jsonString: try Self.text(ofKey: key, of: type, context))
    append(verbatim: " : ")
  }

  /// Throws 22023 unless the key is a scalar.
  package static func text(ofKey key: Datum, of type: SQLType, _ context: any TypeContext) throws -> [UInt8] {
    if case .bytes(let text) = key, type == .text || type == .unknown { return text }
    guard !key.isNull else { throw SQLError(.invalidParameterValue, "null value not allowed for object key") }
    guard type.element == nil, !type.isRow, ![.json, .jsonb, .hstore].contains(type) else {
      throw SQLError.invalidParameter("key value must be scalar, not array, composite, or json")
    }
    if type == .bool { return Array((key.isTrue ? "true" : "false").utf8) }
    var text: [UInt8] = []
    try appendUnquoted(key, of: type, to: &text, context)
    return text
  }

  /// Appends the characters of the string that stands for a scalar.
  static func appendUnquoted(_ value: Datum, of type: SQLType, to out: inout [UInt8], _ context: any TypeContext) throws
  {
    guard type.hasCalendarDate else { return try TextFormat.append(value, as: type, to: &out, context) }
    DateTimeText.append(value.int, as: type, in: context.timeZone, forJSON: true, to: &out)
  }
}
