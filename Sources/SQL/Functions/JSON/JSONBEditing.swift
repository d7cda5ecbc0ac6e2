import FSEncoding
import FSSQLTypes

/// The operators and functions that change a `jsonb` value. Each writes its result in one pass, and copies unchanged parts as bytes.
enum JSONBEditing {
  private enum Edit {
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

  static func add(to table: inout FunctionTable) {
    table.add("|| jsonb_concat", [.jsonb, .jsonb], .jsonb) { call in
      try rewrite(call) { first, builder in try call[1].jsonb.withView { try concatenate(first, $0, in: &builder) } }
    }
    table.add("- jsonb_delete", [.jsonb, .text], .jsonb) { call in
      try removeNames(call) { name in call[1].bytes.withBytes { $0.equals(name) } }
    }
    table.add("-", [.jsonb, .textArray], .jsonb) { call in
      let unwanted = Set(call[1].array.elements)
      return try removeNames(call) { unwanted.contains(.bytes([UInt8](copying: $0))) }
    }
    table.add("- jsonb_delete", [.jsonb, .int4], .jsonb) { call in
      try rewrite(call) { array, builder in
        _ = try array.count(as: .array)
        let unwanted = array.position(wrapping: call[1].index)
        try copy(array, to: &builder) { $0 != unwanted }
      }
    }
    table.add("jsonb_strip_nulls", [.jsonb], .jsonb) { try rewrite($0, copyWithoutNullMembers) }
    addPathEdits(to: &table)
  }

  private static func addPathEdits(to table: inout FunctionTable) {
    table.add("#- jsonb_delete_path", [.jsonb, .textArray], .jsonb) { try edit($0, .delete) }
    let parameters: [SQLType] = [.jsonb, .textArray, .jsonb, .bool]
    table.add("jsonb_set", parameters, .jsonb, optional: 1) {
      try edit($0, .set($0[2].jsonb, creates: $0.optional(3)?.isTrue ?? true))
    }
    table.add("jsonb_set_lax", parameters + [.text], .jsonb, .acceptsNull, optional: 2) { call in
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
    table.add("jsonb_insert", parameters, .jsonb, optional: 1) {
      try edit($0, .insert($0[2].jsonb, after: $0.optional(3)?.isTrue ?? false))
    }
  }

  /// Builds a document from the first argument.
  private static func rewrite(_ call: Call, _ body: (JSONBView, inout JSONBBuilder) throws -> Void) throws -> Datum {
    try call[0].jsonb.withView { old in .jsonb(try JSONB.build(capacity: old.bytes.count + 48) { try body(old, &$0) }) }
  }

  private static func concatenate(_ first: JSONBView, _ second: JSONBView, in builder: inout JSONBBuilder) throws {
    let kind: JSONB.Kind = first.kind == .object && second.kind == .object ? .object : .array
    let container = builder.begin(kind)
    for part in [first, second] {
      if part.kind == kind { try builder.append(0..<part.count, of: part) } else { builder.append(part) }
    }
    try builder.end(container)
  }

  /// Removes members by their keys, or strings from an array.
  private static func removeNames(_ call: Call, where isUnwanted: (UnsafeRawBufferPointer) -> Bool) throws -> Datum {
    try rewrite(call) { old, builder in
      if old.kind == .object { return try copy(old, to: &builder) { !isUnwanted(old.key(at: $0)) } }
      _ = try old.count(as: .array)
      try copy(old, to: &builder) { old[$0].kind != .string || !isUnwanted(old[$0].payload) }
    }
  }

  private static func copy(_ old: JSONBView, to builder: inout JSONBBuilder, keeping isKept: (Int) -> Bool) throws {
    let container = builder.begin(old.kind)
    for position in 0..<old.count where isKept(position) { try builder.append(position..<position + 1, of: old) }
    try builder.end(container)
  }

  private static func copyWithoutNullMembers(_ old: JSONBView, to builder: inout JSONBBuilder) throws {
    guard !old.kind.isScalar else { return builder.append(old) }
    let container = builder.begin(old.kind)
    for position in 0..<old.count where old.kind == .array || old[position].kind != .null {
      if old.kind == .object { builder.append(key: old.key(at: position)) }
      try copyWithoutNullMembers(old[position], to: &builder)
      try builder.checkSize()
    }
    try builder.end(container)
  }

  // MARK: - Paths

  private static func edit(_ call: Call, _ edit: Edit) throws -> Datum {
    let path = call[1].array
    guard path.inner.isEmpty else { throw SQLError(.arraySubscriptError, "wrong number of array subscripts") }
    guard !call[0].jsonb.isScalar else { throw SQLError.invalidParameter("cannot change a path in a scalar") }
    // PostgreSQL does not check the path if the document is empty and nothing can be created.
    if edit.addition == nil, call[0].jsonb.withView({ $0.count == 0 }) { return call[0] }
    return try rewrite(call) { try apply(edit, at: path.elements[...], to: $0, &$1) }
  }

  private static func apply(_ edit: Edit, at path: ArraySlice<Datum>, to old: JSONBView, _ builder: inout JSONBBuilder)
    throws
  {
    try StackGuard.check()
    guard let step = path.first else { return builder.append(old) }
    guard !step.isNull else {
      throw SQLError(.nullValueNotAllowed, "path element at position \(path.startIndex + 1) is null")
    }
    guard !old.kind.isScalar else { return builder.append(old) }
    let target = try positions(of: step, number: path.startIndex + 1, in: old)
    let isObject = old.kind == .object
    func add(_ value: JSONB) {
      if isObject { builder.append(key: step.bytes) }
      builder.append(value)
    }
    let container = builder.begin(old.kind)
    try builder.append(0..<target.lowerBound, of: old)
    switch edit {
    case _ where target.isEmpty: if path.count == 1, let value = edit.addition { add(value) }
    case _ where path.count > 1:
      if isObject { builder.append(key: step.bytes) }
      try apply(edit, at: path.dropFirst(), to: old[target.lowerBound], &builder)
    case .delete: break
    case .set(let value, _): add(value)
    case .insert(let value, let isAfter):
      guard !isObject else { throw SQLError.invalidParameter("cannot replace existing key") }
      if !isAfter { add(value) }
      try builder.append(target, of: old)
      if isAfter { add(value) }
    }
    try builder.append(target.upperBound..<old.count, of: old)
    try builder.end(container)
  }

  /// Returns the position that a step names, or else the empty range at which a new value belongs.
  private static func positions(of step: Datum, number: Int, in container: JSONBView) throws -> Range<Int> {
    let end = container.count..<container.count
    guard container.kind == .array else {
      return step.bytes.withBytes { container.position(ofKey: $0) }.map { $0..<$0 + 1 } ?? end
    }
    guard let index = step.bytes.withBytes(DocumentPart.arrayIndex) else {
      throw SQLError(
        .invalidTextRepresentation, "path element at position \(number) is not an integer: \"\(step.string)\"")
    }
    if let position = container.position(wrapping: index) { return position..<position + 1 }
    return index < 0 ? 0..<0 : end
  }
}
