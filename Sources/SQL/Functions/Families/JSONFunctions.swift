import FSSQLTypes

// Operators and functions on json and jsonb.

/// The navigation that `json` and `jsonb` have in common.
private protocol JSONNode {
  static var type: SQLType { get }
  init(_ value: Datum) throws
  var datum: Datum { get }
  var unquoted: Datum { get }
  var typeName: String { get }
  var elements: [Self]? { get }
  var members: [(key: [UInt8], value: Self)]? { get }
  subscript(key key: [UInt8]) -> Self? { get }
  subscript(index index: Int) -> Self? { get }
}

extension JSONB: JSONNode {
  fileprivate static var type: SQLType { .jsonb }
  fileprivate init(_ value: Datum) { self = value.jsonb }
  fileprivate var datum: Datum { .jsonb(self) }
  fileprivate var elements: [JSONB]? { if case .array(let elements) = self { elements } else { nil } }
  fileprivate var members: [Member]? { if case .object(let members) = self { members } else { nil } }
}

extension JSONDocument: JSONNode {
  fileprivate static var type: SQLType { .json }
  fileprivate init(_ value: Datum) throws { try self.init(value.bytes) }
  fileprivate var datum: Datum { .bytes(Array(text)) }
  fileprivate var elements: [JSONDocument]? { if case .array(let elements) = content { elements } else { nil } }
  fileprivate var members: [(key: [UInt8], value: JSONDocument)]? {
    if case .object(let members) = content { members } else { nil }
  }

  fileprivate var typeName: String {
    switch content {
    case .null: "null"
    case .bool: "boolean"
    case .number: "number"
    case .string: "string"
    case .array: "array"
    case .object: "object"
    }
  }
}

extension JSONNode {
  fileprivate func following(_ path: some Sequence<Datum>) -> Self? {
    var node: Self? = self
    for step in path {
      guard !step.isNull, let parent = node else { return nil }
      node =
        parent.elements.map { elements in Int32(step.string).flatMap { elements.element(wrapping: Int($0)) } }
        ?? parent[key: step.bytes]
    }
    return node
  }

  fileprivate func requireElements() throws -> [Self] {
    guard let elements else {
      throw SQLError.invalidParameter("expected a JSON array, but found a value of type \(typeName)")
    }
    return elements
  }

  fileprivate func requireMembers() throws -> [(key: [UInt8], value: Self)] {
    guard let members else {
      throw SQLError.invalidParameter("expected a JSON object, but found a value of type \(typeName)")
    }
    return members
  }
}

extension FunctionTable {
  mutating func addJSONFunctions() {
    addNavigation(JSONDocument.self)
    addNavigation(JSONB.self)
    for type in [SQLType.json, .jsonb] { addBuilders(type) }
    for (name, type) in [("row_to_json", SQLType.record), ("array_to_json", SQLType.anyArray)] {
      add(name, [type, .bool], .json, .stable, optional: 1) { call in
        var writer = JSONWriter(call.context)
        try writer.append(call[0], of: call.types[0], separator: call.optional(1)?.isTrue == true ? ",\n " : ",")
        return try writer.finish()
      }
    }
    addJSONRecordFunctions()
    addContainment()
    addModification()
  }

  private mutating func addNavigation<Node: JSONNode & SendableMetatype>(_: Node.Type) {
    let type = Node.type
    let prefix = Node.type.name
    for (mark, suffix, result) in [("", "", type), (">", "_text", SQLType.text)] {
      @Sendable func output(_ node: Node?) -> Datum { (result == .text ? node?.unquoted : node?.datum) ?? .null }
      add("->" + mark, [type, .text], result) { output(try Node($0[0])[key: $0[1].bytes]) }
      add("->" + mark, [type, .int4], result) { output(try Node($0[0])[index: $0[1].index]) }
      add("#>" + mark, [type, .textArray], result) { output(try Node($0[0]).following($0[1].array.elements)) }
      add(prefix + "_extract_path" + suffix, [type, .text], result, .variadic) {
        output(try Node($0[0]).following($0.values.dropFirst()))
      }
      addRows(prefix + "_array_elements" + suffix, [type], result, fields: [Field("value", result)]) {
        try Node($0[0]).requireElements().map { [output($0)] }
      }
      addRows(prefix + "_each" + suffix, [type], .record, fields: [Field("key", .text), Field("value", result)]) {
        try Node($0[0]).requireMembers().map { [.bytes($0.key), output($0.value)] }
      }
    }
    add(prefix + "_typeof", [type], .text) { .text(try Node($0[0]).typeName) }
    add(prefix + "_array_length", [type], .int4) { .integer(try Node($0[0]).requireElements().count) }
    addRows(prefix + "_object_keys", [type], .text) { try Node($0[0]).requireMembers().map { [.bytes($0.key)] } }
  }

  private mutating func addBuilders(_ type: SQLType) {
    let traits: Function.Traits = [.stable, .acceptsNull, .variadic]
    @Sendable func array(_ call: Call) throws -> Datum {
      var writer = JSONWriter(call.context, isBinary: type == .jsonb)
      try writer.list("[", ", ", "]", call.values.indices) { try $0.append(call[$1], of: call.types[$1]) }
      return try writer.finish()
    }
    @Sendable func object(_ call: Call) throws -> Datum {
      guard call.values.count % 2 == 0 else {
        throw SQLError.invalidParameter("argument list must have even number of elements")
      }
      var writer = JSONWriter(call.context, isBinary: type == .jsonb)
      try writer.list("{", ", ", "}", stride(from: 0, to: call.values.count, by: 2)) { writer, position in
        try writer.append(key: call[position], of: call.types[position])
        try writer.append(call[position + 1], of: call.types[position + 1])
      }
      return try writer.finish()
    }
    for (parameters, traits) in [([SQLType.any], traits), ([], [])] {
      add(type.name + "_build_array", parameters, type, traits, array)
      add(type.name + "_build_object", parameters, type, traits, object)
    }
    add(type.name + "_object", [.textArray, .textArray], type, optional: 1) { call in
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
      try writer.list("{", ", ", "}", stride(from: 0, to: items.count, by: 2)) { writer, position in
        guard !items[position].isNull else {
          throw SQLError(.nullValueNotAllowed, "null value not allowed for object key")
        }
        try writer.append(key: items[position], of: .text)
        try writer.append(items[position + 1], of: .text)
      }
      return try writer.finish()
    }
    add("to_" + type.name, [.anyElement], type, .stable) { call in
      var writer = JSONWriter(call.context, isBinary: type == .jsonb)
      try writer.append(call[0], of: call.types[0])
      return try writer.finish()
    }
  }

  private mutating func addContainment() {
    @Sendable func has(_ call: Call, _ key: Datum) throws -> Bool {
      try call.context.checkInterruptOccasionally()
      return call[0].jsonb[key: key.bytes] != nil || call[0].jsonb.contains(.string(key.bytes), step: {})
    }
    add("@> jsonb_contains", [.jsonb, .jsonb], .bool) {
      .bool(try $0[0].jsonb.contains($0[1].jsonb, step: $0.context.checkInterrupt))
    }
    add("<@ jsonb_contained", [.jsonb, .jsonb], .bool) {
      .bool(try $0[1].jsonb.contains($0[0].jsonb, step: $0.context.checkInterrupt))
    }
    add("? jsonb_exists", [.jsonb, .text], .bool) { .bool(try has($0, $0[1])) }
    add("?| jsonb_exists_any", [.jsonb, .textArray], .bool) { call in
      .bool(try call[1].array.elements.contains { try !$0.isNull && has(call, $0) })
    }
    add("?& jsonb_exists_all", [.jsonb, .textArray], .bool) { call in
      .bool(try call[1].array.elements.allSatisfy { try $0.isNull || has(call, $0) })
    }
  }

  private mutating func addModification() {
    add("|| jsonb_concat", [.jsonb, .jsonb], .jsonb) { call in
      let a = call[0].jsonb
      let b = call[1].jsonb
      if let first = a.members, let second = b.members { return try JSONB(members: first + second).checked() }
      return try JSONB.array((a.elements ?? [a]) + (b.elements ?? [b])).checked()
    }
    add("- jsonb_delete", [.jsonb, .text], .jsonb) { .jsonb(try $0[0].jsonb.removing(keys: [$0[1]])) }
    add("-", [.jsonb, .textArray], .jsonb) { .jsonb(try $0[0].jsonb.removing(keys: $0[1].array.elements)) }
    add("- jsonb_delete", [.jsonb, .int4], .jsonb) { call in
      var elements = try call[0].jsonb.requireElements()
      if let position = elements.position(wrapping: call[1].index) { elements.remove(at: position) }
      return .jsonb(.array(elements))
    }
    @Sendable func edit(_ call: Call, _ edit: JSONB.Edit) throws -> Datum {
      guard call[1].array.inner.isEmpty else {
        throw SQLError(.arraySubscriptError, "wrong number of array subscripts")
      }
      guard !call[0].jsonb.isScalar else { throw SQLError.invalidParameter("cannot change a path in a scalar") }
      // PostgreSQL does not check the path if the document is empty and nothing can be created.
      if edit.addition == nil, call[0].jsonb.isEmptyContainer { return call[0] }
      return try call[0].jsonb.applying(edit, at: call[1].array.elements[...]).checked()
    }
    add("#- jsonb_delete_path", [.jsonb, .textArray], .jsonb) { try edit($0, .delete) }
    let parameters: [SQLType] = [.jsonb, .textArray, .jsonb, .bool]
    add("jsonb_set", parameters, .jsonb, optional: 1) {
      try edit($0, .set($0[2].jsonb, creates: $0.optional(3)?.isTrue ?? true))
    }
    add("jsonb_set_lax", parameters + [.text], .jsonb, .acceptsNull, optional: 2) { call in
      guard !call[0].isNull, !call[1].isNull, call.optional(3)?.isNull != true else { return .null }
      let treatment = call.optional(4) ?? .text("use_json_null")
      let creates = call.optional(3)?.isTrue ?? true
      if !treatment.isNull, !call[2].isNull { return try edit(call, .set(call[2].jsonb, creates: creates)) }
      switch treatment.isNull ? "" : treatment.string {
      case "use_json_null": return try edit(call, .set(.null, creates: creates))
      case "delete_key": return try edit(call, .delete)
      case "return_target": return call[0]
      case "raise_exception": throw SQLError(.nullValueNotAllowed, "JSON value must not be null")
      default:
        throw SQLError.invalidParameter(
          "null_value_treatment must be \"delete_key\", \"return_target\", \"use_json_null\", or \"raise_exception\"")
      }
    }
    add("jsonb_insert", parameters, .jsonb, optional: 1) {
      try edit($0, .insert($0[2].jsonb, after: $0.optional(3)?.isTrue ?? false))
    }
    add("jsonb_strip_nulls", [.jsonb], .jsonb) { .jsonb($0[0].jsonb.withoutNullMembers) }
    add("json_strip_nulls", [.json], .json) { .bytes(try JSONDocument($0[0].bytes).textWithoutNullMembers) }
    add("jsonb_pretty", [.jsonb], .text) { call in
      var out: [UInt8] = []
      try SQLLimits.checkLength(call[0].jsonb.byteCount / 16 * call[0].jsonb.depth)
      call[0].jsonb.append(to: &out, indent: 0)
      return try .checked(out)
    }
  }
}

extension JSONB {
  fileprivate enum Edit {
    case delete
    case set(JSONB, creates: Bool)
    case insert(JSONB, after: Bool)

    /// The value to add where the path names nothing.
    var addition: JSONB? {
      switch self {
      case .set(let value, creates: true), .insert(let value, _): value
      default: nil
      }
    }
  }

  fileprivate func removing(keys: [Datum]) throws -> JSONB {
    let unwanted = Set(keys)
    if let members { return .object(members.filter { !unwanted.contains(.bytes($0.key)) }) }
    return .array(
      try requireElements().filter { if case .string(let text) = $0 { !unwanted.contains(.bytes(text)) } else { true } }
    )
  }

  fileprivate var withoutNullMembers: JSONB {
    switch self {
    case .array(let elements): .array(elements.map(\.withoutNullMembers))
    case .object(let members):
      .object(members.filter { $0.value.rank != 0 }.map { ($0.key, $0.value.withoutNullMembers) })
    default: self
    }
  }

  fileprivate func applying(_ edit: Edit, at path: ArraySlice<Datum>) throws -> JSONB {
    try StackGuard.check()
    guard let step = path.first else { return self }
    guard !step.isNull else {
      throw SQLError(.nullValueNotAllowed, "path element at position \(path.startIndex + 1) is null")
    }
    if let members { return JSONB(members: try Self.apply(edit, to: members, key: step.bytes, rest: path.dropFirst())) }
    guard var elements else { return self }
    guard let index = Int32(step.string).map(Int.init) else {
      throw SQLError(
        .invalidTextRepresentation,
        "path element at position \(path.startIndex + 1) is not an integer: \"\(step.string)\"")
    }
    switch (elements.position(wrapping: index), edit) {
    case (nil, _):
      if path.count == 1, let value = edit.addition { elements.insert(value, at: index < 0 ? 0 : elements.count) }
    case (let position?, _) where path.count > 1:
      elements[position] = try elements[position].applying(edit, at: path.dropFirst())
    case (let position?, .delete): elements.remove(at: position)
    case (let position?, .set(let value, _)): elements[position] = value
    case (let position?, .insert(let value, let after)): elements.insert(value, at: position + (after ? 1 : 0))
    }
    return .array(elements)
  }

  private static func apply(_ edit: Edit, to members: [Member], key: [UInt8], rest: ArraySlice<Datum>) throws
    -> [Member]
  {
    guard let old = members.first(where: { $0.key == key })?.value else {
      return members + (rest.isEmpty ? edit.addition.map { [(key, $0)] } ?? [] : [])
    }
    guard rest.isEmpty else { return members + [(key, try old.applying(edit, at: rest))] }
    switch edit {
    case .delete: return members.filter { $0.key != key }
    case .set(let value, _): return members + [(key, value)]
    case .insert: throw SQLError.invalidParameter("cannot replace existing key")
    }
  }
}
