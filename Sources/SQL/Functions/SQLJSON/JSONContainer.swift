import FSSQLTypes

/// Builds the result of JSON_OBJECT, JSON_ARRAY or one of their aggregates.
package struct JSONContainer: Equatable, Sendable {
  private typealias Item = (value: Datum, type: SQLType)

  package let options: SQLJSON.Container
  /// One for each argument.
  package let formats: [SQLJSON.Format?]
  package let returning: JSONReturning

  package init(_ options: SQLJSON.Container, formats: [SQLJSON.Format?], returning: JSONReturning) {
    self.options = options
    self.formats = formats
    self.returning = returning
  }

  /// Adds the aggregates such as `json_agg_strict`, whose names stand for the same options.
  static func addAggregates(to table: inout FunctionTable) {
    let variants: [(name: String, options: SQLJSON.Container)] = [
      ("agg_strict", .init(isObject: false, omitsNulls: true)),
      ("object_agg_strict", .init(isObject: true, omitsNulls: true)),
      ("object_agg_unique", .init(isObject: true, omitsNulls: false, hasUniqueKeys: true)),
      ("object_agg_unique_strict", .init(isObject: true, omitsNulls: true, hasUniqueKeys: true)),
    ]
    for type in [SQLType.json, .jsonb] {
      for (name, options) in variants {
        let parameters: [SQLType] = options.isObject ? [.any, .any] : [.anyElement]
        let container = JSONContainer(options, formats: parameters.map { _ in nil }, returning: JSONReturning(type))
        table.add("\(type.name)_\(name)", parameters, type, .acceptsNull, body: container.aggregate)
      }
    }
  }

  var aggregate: Function.Body { CollectingAggregates.body { try value(of: $0, $1, isAggregate: true) } }

  /// For an aggregate, `arguments` are those of all rows. Throws 22004 or 22023 for a key that is null or not a scalar, and 22030
  /// for a repeated one.
  func value(of arguments: [Datum], _ call: Call, isAggregate: Bool = false) throws -> Datum {
    var items: [Item] = []
    items.reserveCapacity(arguments.count)
    // Never iterated.
    var keys: Set<[UInt8]> = []
    let width = options.isObject ? 2 : 1
    for start in stride(from: 0, to: arguments.count, by: width) {
      try call.context.checkInterruptOccasionally()
      let last = start + width - 1
      let isOmitted = options.omitsNulls && isNull(arguments[last], at: last % formats.count, call)
      // Only the plain constructor of `json` ignores the key of an omitted member.
      if options.isObject, !isOmitted || options.hasUniqueKeys || isAggregate || returning.isBinary {
        let key = try key(arguments[start], of: call.types[start % formats.count], call.context)
        guard !options.hasUniqueKeys || keys.insert(key).inserted else { throw SQLError.duplicateJSONKey(key) }
        if !isOmitted { items.append((.bytes(key), .text)) }
      }
      guard !isOmitted else { continue }
      let type = call.types[last % formats.count]
      if formats[last % formats.count] == nil || type == .jsonb || arguments[last].isNull {
        items.append((arguments[last], type))
      } else {
        items.append((.bytes(try JSONInput.text(arguments[last], of: type, call.context)), .json))
      }
    }
    let document =
      try returning.isBinary ? binary(items, call.context) : text(items, isAggregate: isAggregate, call.context)
    return try returning.convert(document, from: returning.isBinary ? .jsonb : .json, call.context)
  }

  /// As in PostgreSQL, an object of `jsonb` also omits the null of JSON.
  private func isNull(_ value: Datum, at position: Int, _ call: Call) -> Bool {
    guard options.isObject, returning.isBinary, !value.isNull else { return value.isNull }
    if case .jsonb(let document) = value { return document.kind == .null }
    guard call.types[position] == .json || formats[position] != nil else { return false }
    return value.bytes.trimmed.elementsEqual("null".utf8)
  }

  private func key(_ value: Datum, of type: SQLType, _ context: any FunctionContext) throws -> [UInt8] {
    guard !value.isNull || returning.isBinary else {
      throw SQLError(.nullValueNotAllowed, "null value not allowed for object key")
    }
    return try JSONWriter.text(ofKey: value, of: type, context)
  }

  private func binary(_ items: [Item], _ context: any FunctionContext) throws -> Datum {
    let document = try JSONB.build { builder in
      let container = builder.begin(options.isObject ? .object : .array)
      for (position, item) in items.enumerated() {
        if options.isObject, position % 2 == 0 {
          try builder.append(key: item.value, of: item.type, context)
        } else {
          try builder.append(item.value, of: item.type, context)
        }
      }
      try builder.end(container)
    }
    return .jsonb(document)
  }

  /// An aggregate has the white space of `json_agg` or `json_object_agg`.
  private func text(_ items: [Item], isAggregate: Bool, _ context: any FunctionContext) throws -> Datum {
    var writer = JSONWriter(context)
    if options.isObject {
      try writer.list(isAggregate ? "{ " : "{", ", ", isAggregate ? " }" : "}", count: items.count / 2) {
        writer, pair in
        try writer.append(key: items[2 * pair].value, of: .text)
        try writer.append(items[2 * pair + 1].value, of: items[2 * pair + 1].type)
      }
    } else {
      try writer.list("[", ", ", "]", count: items.count) { writer, position in
        let (value, type) = items[position]
        if isAggregate, position > 0, !value.isNull, type.isRow || type.element != nil {
          writer.append(verbatim: "\n ")
        }
        try writer.append(value, of: type)
      }
    }
    return try writer.finish()
  }
}
