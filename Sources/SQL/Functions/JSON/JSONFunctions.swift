import FSEncoding
import FSSQLTypes

/// The operators and functions on `json`, which is held as text.
enum JSONFunctions {
  static func add(to table: inout FunctionTable) {
    addNavigation(to: &table)
    addBuilders(to: &table)
    JSONBFunctions.add(to: &table)
    for type in [SQLType.json, .jsonb] { addObjectOfTexts(type, to: &table) }
    for (name, type) in [("row_to_json", SQLType.record), ("array_to_json", SQLType.anyArray)] {
      table.add(name, [type, .bool], .json, .stable, optional: 1) { call in
        var writer = JSONWriter(call.context)
        try writer.append(call[0], of: call.types[0], separator: call.optional(1)?.isTrue == true ? ",\n " : ",")
        return try writer.finish()
      }
    }
    table.add("json_strip_nulls", [.json], .json) { .bytes(try JSONDocument($0[0].bytes).textWithoutNullMembers) }
    table.addJSONRecordFunctions()
  }

  static func mismatch(_ found: JSONB.Kind, expected: JSONB.Kind) -> SQLError {
    .invalidParameter("expected a JSON \(expected.name), but found a value of type \(found.name)")
  }

  /// Throws 22023 unless each key among the arguments has a value.
  static func checkPairs(_ call: Call) throws {
    guard call.values.count % 2 == 0 else {
      throw SQLError.invalidParameter("argument list must have even number of elements")
    }
  }

  private static func addNavigation(to table: inout FunctionTable) {
    let type = SQLType.json
    for (mark, suffix, result) in [("", "", type), (">", "_text", SQLType.text)] {
      @Sendable func output(_ node: JSONDocument?) -> Datum {
        (result == .text ? node?.unquoted : node?.datum) ?? .null
      }
      table.add("->" + mark, [type, .text], result) { call in
        guard let member = try JSONText.member(call[1].bytes, of: call[0].bytes) else { return .null }
        return result == .text ? try JSONDocument(member).unquoted : .bytes(member)
      }
      table.add("->" + mark, [type, .int4], result) { output(try JSONDocument($0[0])[index: $0[1].index]) }
      table.add("#>" + mark, [type, .textArray], result) {
        output(try JSONDocument($0[0]).following($0[1].array.elements))
      }
      table.add("json_extract_path" + suffix, [type, .text], result, .variadic) {
        output(try JSONDocument($0[0]).following($0.values.dropFirst()))
      }
      table.addRows("json_array_elements" + suffix, [type], result, fields: [Field("value", result)]) {
        try JSONDocument($0[0]).requireElements().map { [output($0)] }
      }
      table.addRows("json_each" + suffix, [type], .record, fields: [Field("key", .text), Field("value", result)]) {
        try JSONDocument($0[0]).requireMembers().map { [.bytes($0.key), output($0.value)] }
      }
    }
    table.add("json_typeof", [type], .text) { .text(try JSONDocument($0[0]).kind.name) }
    table.add("json_array_length", [type], .int4) { .integer(try JSONDocument($0[0]).requireElements().count) }
    table.addRows("json_object_keys", [type], .text) {
      try JSONDocument($0[0]).requireMembers().map { [.bytes($0.key)] }
    }
  }

  private static func addObjectOfTexts(_ type: SQLType, to table: inout FunctionTable) {
    table.add(type.name + "_object", [.textArray, .textArray], type, optional: 1) { call in
      for list in call.values where !list.array.inner.isEmpty {
        guard call.values.count == 1, list.array.inner.map({ $0.count }) == [2] else {
          throw SQLError(.arraySubscriptError, "wrong number of array subscripts")
        }
      }
      var items = call[0].array.elements
      if let values = call.optional(1)?.array.elements {
        guard values.count == items.count else { throw SQLError(.arraySubscriptError, "mismatched array dimensions") }
        items = zip(items, values).flatMap { [$0, $1] }
      }
      guard items.count % 2 == 0 else {
        throw SQLError(.arraySubscriptError, "array must have even number of elements")
      }
      var writer = JSONWriter(call.context, isBinary: type == .jsonb)
      try writer.list("{", ", ", "}", count: items.count / 2) { writer, pair in
        let position = 2 * pair
        guard !items[position].isNull else {
          throw SQLError(.nullValueNotAllowed, "null value not allowed for object key")
        }
        try writer.append(key: items[position], of: .text)
        try writer.append(items[position + 1], of: .text)
      }
      return try writer.finish()
    }
  }

  private static func addBuilders(to table: inout FunctionTable) {
    let traits: Function.Traits = [.stable, .acceptsNull, .variadic]
    @Sendable func array(_ call: Call) throws -> Datum {
      var writer = JSONWriter(call.context)
      try writer.list("[", ", ", "]", count: call.values.count) { try $0.append(call[$1], of: call.types[$1]) }
      return try writer.finish()
    }
    @Sendable func object(_ call: Call) throws -> Datum {
      try checkPairs(call)
      var writer = JSONWriter(call.context)
      try writer.list("{", ", ", "}", count: call.values.count / 2) { writer, pair in
        let position = 2 * pair
        try writer.append(key: call[position], of: call.types[position])
        try writer.append(call[position + 1], of: call.types[position + 1])
      }
      return try writer.finish()
    }
    for (parameters, traits) in [([SQLType.any], traits), ([], [])] {
      table.add("json_build_array", parameters, .json, traits, array)
      table.add("json_build_object", parameters, .json, traits, object)
    }
    table.add("to_json", [.anyElement], .json, .stable) { call in
      var writer = JSONWriter(call.context)
      try writer.append(call[0], of: call.types[0])
      return try writer.finish()
    }
  }
}

extension JSONDocument {
  fileprivate init(_ value: Datum) throws { try self.init(value.bytes) }
  fileprivate var datum: Datum { .bytes(Array(text)) }
  fileprivate var elements: [JSONDocument]? { if case .array(let elements) = content { elements } else { nil } }
  fileprivate var members: [(key: [UInt8], value: JSONDocument)]? {
    if case .object(let members) = content { members } else { nil }
  }

  fileprivate var kind: JSONB.Kind {
    switch content {
    case .null: .null
    case .bool: .boolean
    case .number: .number
    case .string: .string
    case .array: .array
    case .object: .object
    }
  }

  fileprivate func following(_ path: some Sequence<Datum>) -> Self? {
    var node: Self? = self
    for step in path {
      guard !step.isNull, let parent = node else { return nil }
      node =
        parent.elements.map { elements in
          step.bytes.withBytes(DocumentPart.arrayIndex).flatMap { elements.element(wrapping: $0) }
        }
        ?? parent[key: step.bytes]
    }
    return node
  }

  fileprivate func requireElements() throws -> [Self] {
    guard let elements else { throw JSONFunctions.mismatch(kind, expected: .array) }
    return elements
  }

  fileprivate func requireMembers() throws -> [(key: [UInt8], value: Self)] {
    guard let members else { throw JSONFunctions.mismatch(kind, expected: .object) }
    return members
  }
}
