/// Converts values to JSON, as `to_json` does.
package struct JSONWriter {
  private let context: any TypeContext
  /// Whether the result is `jsonb`.
  private let isBinary: Bool
  private var out: [UInt8] = []

  package init(_ context: any TypeContext, isBinary: Bool = false) {
    self.context = context
    self.isBinary = isBinary
  }

  package static func text(_ value: Datum, of type: SQLType, _ context: any TypeContext) throws -> [UInt8] {
    var writer = JSONWriter(context)
    try writer.append(value, of: type)
    return writer.out
  }

  package func finish() throws -> Datum { isBinary ? .jsonb(try JSONB(text: out)) : .bytes(out) }

  package mutating func list<Items: Sequence>(
    _ open: String, _ separator: String, _ close: String, _ items: Items,
    _ append: (inout JSONWriter, Items.Element) throws -> Void
  ) throws {
    try StackGuard.check()
    out.append(open)
    for (position, item) in items.enumerated() {
      if position > 0 { out.append(separator) }
      try append(&self, item)
    }
    out.append(close)
  }

  private mutating func append(
    _ elements: ArraySlice<Datum>, of type: SQLType, inner: ArraySlice<SQLArray.Dimension>, separator: String
  ) throws {
    guard !inner.isEmpty else { return try list("[", separator, "]", elements) { try $0.append($1, of: type) } }
    let size = inner.reduce(1) { $0 * $1.count }
    try list("[", separator, "]", stride(from: elements.startIndex, to: elements.endIndex, by: size)) { writer, start in
      try writer.append(elements[start..<start + size], of: type, inner: inner.dropFirst(), separator: ",")
    }
  }

  /// The separator applies to the outermost items of an array or a record.
  package mutating func append(_ value: Datum, of type: SQLType, separator: String = ",") throws {
    switch value {
    case .null: out.append("null")
    case .bool(let value): out.append(value ? "true" : "false")
    case .bytes where type == .hstore: try HStore(value).json.append(to: &out, indent: nil)
    case .array(let array):
      try append(array.elements[...], of: array.elementType, inner: array.inner[...], separator: separator)
    case .record(let record):
      try list("{", separator, "}", zip(record.fields, record.values)) { writer, member in
        writer.out.append(jsonString: Array(member.0.name.utf8))
        writer.out.append(":")
        try writer.append(member.1, of: member.0.type)
      }
    default:
      let text = try scalarText(value, type)
      let isBare = type == .json || type == .jsonb || type.isNumber && text.last?.isDigit == true
      if isBare { out += text } else { out.append(jsonString: text) }
    }
    try SQLLimits.checkLength(out.count)
  }

  /// Appends the key of a member and the colon.
  package mutating func append(key: Datum, of type: SQLType) throws {
    guard !key.isNull else {
      throw SQLError(.invalidParameterValue, "null value not allowed for object key")
    }
    guard type.element == nil, !type.isRow, ![.json, .jsonb, .hstore].contains(type) else {
      throw SQLError.invalidParameter("key value must be scalar, not array, composite, or json")
    }
    out.append(jsonString: type == .bool ? Array((key.isTrue ? "true" : "false").utf8) : try scalarText(key, type))
    out.append(" : ")
  }

  private func scalarText(_ value: Datum, _ type: SQLType) throws -> [UInt8] {
    guard type.category == .dateTime, type != .time, type != .timetz else {
      return try TextFormat.format(value, as: type, context)
    }
    return DateTimeText.format(value.int, as: type, in: context.timeZone, forJSON: true)
  }
}
