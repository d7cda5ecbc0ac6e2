import FSEncoding
import FSSQLTypes

/// The aggregates that collect their input in an array, a string or a document.
enum CollectingAggregates {
  static func add(to table: inout FunctionTable) {
    for item in [SQLType.anyNonArray, .anyArray] {
      add("array_agg", [item], .anyArray, to: &table) { values, call in
        try SQLArray.collecting(values, of: item == .anyArray ? call.types[0].base : call.types[0])
      }
    }
    for type in [SQLType.text, .bytea] { addConcatenation(of: type, to: &table) }
    add("jsonb_agg", [.anyElement], .jsonb, to: &table) { try JSONBFunctions.container(.array, of: $0, $1) }
    add("jsonb_object_agg", [.any, .any], .jsonb, to: &table) { try JSONBFunctions.container(.object, of: $0, $1) }
    table.addNew(JSONContainer.addAggregates)
    add("json_agg", [.anyElement], .json, to: &table) { values, call in
      var writer = JSONWriter(call.context)
      let type = call.types[0]
      let isStructured = type.isRow || type.element != nil
      try writer.list("[", ", ", "]", count: values.count) { writer, position in
        if position > 0, isStructured, !values[position].isNull { writer.append(verbatim: "\n ") }
        try writer.append(values[position], of: type)
      }
      return try writer.finish()
    }
    add("json_object_agg", [.any, .any], .json, to: &table) { values, call in
      var writer = JSONWriter(call.context)
      try writer.list("{ ", ", ", " }", count: values.count / 2) { writer, pair in
        try writer.append(key: values[2 * pair], of: call.types[0])
        try writer.append(values[2 * pair + 1], of: call.types[1])
      }
      return try writer.finish()
    }
  }

  private static func add(
    _ name: String, _ parameters: [SQLType], _ result: SQLType, to table: inout FunctionTable,
    finish: @escaping @Sendable ([Datum], Call) throws -> Datum
  ) {
    table.add(name, parameters, result, .acceptsNull, body: body(finish))
  }

  /// `finish` gets the arguments of all rows in one list, which is charged to the statement's memory.
  static func body(_ finish: @escaping @Sendable ([Datum], Call) throws -> Datum) -> Function.Body {
    .folding(initial: (values: [Datum](), bytes: 0)) { state, call in
      let bytes = call.values.reduce(48) { $0 + $1.byteCount }
      try call.memory?.add(bytes)
      state.bytes += bytes
      for value in call.values { state.values.append(value) }
    } finish: { state, call in
      guard !state.values.isEmpty else { return .null }
      call.context.charge(work: state.bytes / 32)
      let result = try finish(state.values, call)
      call.context.noteValue(bytes: result.byteCount)
      return result
    }
  }

  private static func addConcatenation(of type: SQLType, to table: inout FunctionTable) {
    table.addAggregate("string_agg", [type, type], type, .acceptsNull, initial: (text: [UInt8](), isNull: true)) {
      state, call in
      guard !call[0].isNull else { return }
      let separator = state.isNull || call[1].isNull ? [] : call[1].bytes
      let bytes = separator.count + call[0].bytes.count
      try SQLLimits.checkLimit(ofLength: state.text.count + bytes)
      // The buffer grows by doubling.
      try call.memory?.add(2 * bytes)
      separator.withBytes { state.text.appendBytes($0) }
      call[0].bytes.withBytes { state.text.appendBytes($0) }
      state.isNull = false
    } finish: { state, call in
      call.context.noteValue(bytes: state.text.count)
      return state.isNull ? .null : .bytes(state.text)
    }
  }
}
