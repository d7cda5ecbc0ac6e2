import FSEncoding
import FSSQLTypes

/// The operators and functions that read and build `jsonb`. They copy only the part of a document that they return.
enum JSONBFunctions {
  static func add(to table: inout FunctionTable) {
    addNavigation(to: &table)
    addBuilders(to: &table)
    addContainment(to: &table)
    JSONBEditing.add(to: &table)
  }

  private static func addNavigation(to table: inout FunctionTable) {
    for (mark, suffix, result) in [("", "", SQLType.jsonb), (">", "_text", .text)] {
      let isText = result == .text
      @Sendable func output(_ part: JSONBView?) -> Datum { (isText ? part?.unquoted : part?.datum) ?? .null }
      @Sendable func select(in call: Call, _ find: (DocumentPart) throws -> DocumentPart?) throws -> Datum {
        try call[0].jsonb.withView { output(try find($0.part).map { try JSONBView($0) }) }
      }
      table.add("->" + mark, [.jsonb, .text], result) { call in
        call[0].jsonb.withView { output($0[key: call[1].bytes]) }
      }
      table.add("->" + mark, [.jsonb, .int4], result) { call in
        try select(in: call) { try $0.element(call[1].index) }
      }
      table.add("#>" + mark, [.jsonb, .textArray], result) { call in
        try select(in: call) { try $0.following(path: call[1].array.elements[...]) }
      }
      table.add("jsonb_extract_path" + suffix, [.jsonb, .text], result, .variadic) { call in
        try select(in: call) { try $0.following(path: call.values.dropFirst()) }
      }
      let value = Field("value", result)
      let elements = rows(of: .array, [value]) { [output($0[$1])] }
      let members = rows(of: .object, [Field("key", .text), value]) {
        [.bytes([UInt8](copying: $0.key(at: $1))), output($0[$1])]
      }
      table.add("jsonb_array_elements" + suffix, [.jsonb], result, body: elements)
      table.add("jsonb_each" + suffix, [.jsonb], .record, body: members)
    }
    table.add(
      "jsonb_object_keys", [.jsonb], .text, body: rows(of: .object, []) { [.bytes([UInt8](copying: $0.key(at: $1)))] })
    table.add("jsonb_typeof", [.jsonb], .text) { .text($0[0].jsonb.kind.name) }
    table.add("jsonb_array_length", [.jsonb], .int4) { .integer(try $0[0].jsonb.withView { try $0.count(as: .array) }) }
    table.add("jsonb_pretty", [.jsonb], .text) { call in
      var out: [UInt8] = []
      try call[0].jsonb.withView { try $0.appendIndented(to: &out) }
      return try .checked(out)
    }
  }

  /// Returns a function that makes a row for each position in a container, one at a time.
  private static func rows(
    of kind: JSONB.Kind, _ fields: [Field], _ row: @escaping @Sendable (JSONBView, Int) -> [Datum]
  ) -> Function.Body {
    .rows(fields: fields) { call in
      let document = call[0].jsonb
      var positions = try 0..<document.withView { try $0.count(as: kind) }
      return { positions.popFirst().map { position in document.withView { row($0, position) } } }
    }
  }

  private static func addBuilders(to table: inout FunctionTable) {
    let variadic: Function.Traits = [.stable, .acceptsNull, .variadic]
    for (parameters, traits) in [([SQLType.any], variadic), ([], [])] {
      table.add("jsonb_build_array", parameters, .jsonb, traits) { try container(.array, of: $0.values, $0) }
      table.add("jsonb_build_object", parameters, .jsonb, traits) { call in
        try JSONFunctions.checkPairs(call)
        return try container(.object, of: call.values, call)
      }
    }
    table.add("to_jsonb", [.anyElement], .jsonb, .stable) { call in
      .jsonb(try JSONB.build(capacity: 400) { try $0.append(call[0], of: call.types[0], call.context) })
    }
  }

  /// Builds an array from its elements, or an object from its keys and values in turn. The types of the call repeat as necessary.
  static func container(_ kind: JSONB.Kind, of items: [Datum], _ call: Call) throws -> Datum {
    let result = try JSONB.build { builder in
      let container = builder.begin(kind)
      for (position, item) in items.enumerated() {
        let type = call.types[position % call.types.count]
        if kind == .object, position % 2 == 0 {
          try builder.append(key: item, of: type, call.context)
        } else {
          try builder.append(item, of: type, call.context)
        }
      }
      try builder.end(container)
    }
    return .jsonb(result)
  }

  private static func addContainment(to table: inout FunctionTable) {
    @Sendable func has(_ call: Call, _ key: Datum) throws -> Bool {
      try call.context.checkInterruptOccasionally()
      return try call[0].jsonb.withView { document in try key.bytes.withUnsafeBytes { try document.part.has($0) } }
    }
    table.add("@> jsonb_contains", [.jsonb, .jsonb], .bool) { try contains($0[0].jsonb, $0[1].jsonb, $0.context) }
    table.add("<@ jsonb_contained", [.jsonb, .jsonb], .bool) { try contains($0[1].jsonb, $0[0].jsonb, $0.context) }
    table.add("? jsonb_exists", [.jsonb, .text], .bool) { .bool(try has($0, $0[1])) }
    table.add("?| jsonb_exists_any", [.jsonb, .textArray], .bool) { call in
      .bool(try call[1].array.elements.contains { try !$0.isNull && has(call, $0) })
    }
    table.add("?& jsonb_exists_all", [.jsonb, .textArray], .bool) { call in
      .bool(try call[1].array.elements.allSatisfy { try $0.isNull || has(call, $0) })
    }
  }

  private static func contains(_ whole: JSONB, _ part: JSONB, _ context: any FunctionContext) throws -> Datum {
    .bool(try whole.withView { try $0.part.contains(part, context) })
  }
}

extension DocumentPart {
  /// The operator `#>`. Each step is a text or null.
  package func following(path: ArraySlice<Datum>) throws -> DocumentPart? {
    var part = self
    for step in path {
      guard !step.isNull, let next = try step.bytes.withUnsafeBytes({ try part.following($0) }) else { return nil }
      part = next
    }
    return part
  }

  /// The operator `@>`, which can take long, and therefore checks for interrupts.
  package func contains(_ pattern: JSONB, _ context: any FunctionContext) throws -> Bool {
    try pattern.withView { pattern in
      try contains(pattern.part) { bytes in
        try bytes > SQLLimits.smallValueBytes ? context.checkInterrupt() : context.checkInterruptOccasionally()
      }
    }
  }
}

extension JSONBView {
  /// Returns the number of elements or members. Throws 22023 unless the value is of this kind.
  func count(as expected: JSONB.Kind) throws -> Int {
    guard kind == expected else { throw JSONFunctions.mismatch(kind, expected: expected) }
    return count
  }
}
