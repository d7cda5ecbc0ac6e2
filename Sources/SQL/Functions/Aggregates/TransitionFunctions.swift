import FSSQLTypes

/// The built-in functions from which users assemble aggregates. Their states are plain values or arrays.
enum TransitionFunctions {
  static func add(to table: inout FunctionTable) {
    table.add("booland_statefunc", [.bool, .bool], .bool) { .bool($0[0].isTrue && $0[1].isTrue) }
    table.add("boolor_statefunc", [.bool, .bool], .bool) { .bool($0[0].isTrue || $0[1].isTrue) }
    let types: [SQLType] = [
      .int2, .int4, .int8, .float4, .float8, .numeric, .text, .date, .timestamp, .timestamptz, .interval,
    ]
    for type in types {
      let prefix = type.isInteger || type.isFloat ? type.name : type.name + "_"
      table.add(prefix + "larger", [type, type], type) { $0[0] > $0[1] ? $0[0] : $0[1] }
      table.add(prefix + "smaller", [type, type], type) { $0[0] < $0[1] ? $0[0] : $0[1] }
    }
    addIntegerStates(to: &table)
    addFloatStates(to: &table)
  }

  private static func addIntegerStates(to table: inout FunctionTable) {
    let state: SQLType = SQLType.int8.array ?? .anyArray
    for (name, step) in [("int8inc", Int64(1)), ("int8dec", -1)] {
      table.add(name, [.int8], .int8) { try sum($0[0], step) }
      table.add(name + "_any", [.int8, .any], .int8) { try sum($0[0], step) }
    }
    for type in [SQLType.int2, .int4] {
      table.add(type.name + "_sum", [.int8, type], .int8, .acceptsNull) { call in
        call[0].isNull ? call[1] : call[1].isNull ? call[0] : try sum(call[0], call[1].int)
      }
      for (suffix, sign) in [("_avg_accum", Int64(1)), ("_avg_accum_inv", -1)] {
        table.add(type.name + suffix, [state, type], state) { call in
          let old = try elements(of: call[0], count: 2)
          return try .list([sum(old[0], sign), sum(old[1], sign * call[1].int)], of: .int8)
        }
      }
    }
    table.add("int8_avg", [state], .numeric) { call in
      let values = try elements(of: call[0], count: 2)
      return values[0].int == 0 ? .null : .numeric(try Numeric(values[1].int).divided(by: Numeric(values[0].int)))
    }
  }

  /// A state has the count, the sum and the squared deviations of x. For two variables, those of y and the products follow.
  private static func addFloatStates(to table: inout FunctionTable) {
    let state = SQLType.float8Array
    for type in [SQLType.float4, .float8] {
      table.add(type.name + "_accum", [state, type], state) { call in
        var sums = try decode(call[0], count: 3)
        try sums.x.add(call[1].float)
        return encode(sums, count: 3)
      }
    }
    table.add("float8_regr_accum", [state, .float8, .float8], state) { call in
      var sums = try decode(call[0], count: 6)
      try sums.add(y: call[1].float, x: call[2].float)
      return encode(sums, count: 6)
    }
    for (name, count) in [("float8_combine", 3), ("float8_regr_combine", 6)] {
      table.add(name, [state, state], state) { call in
        try encode(decode(call[0], count: count).merged(with: decode(call[1], count: count)), count: count)
      }
    }
    table.add("float8_avg", [state], .float8) { try decode($0[0], count: 3).x.average }
    for name in ["var_pop", "var_samp", "stddev_pop", "stddev_samp"] {
      table.add("float8_" + name, [state], .float8) { call in
        try decode(call[0], count: 3).x.variance(isSample: name.hasSuffix("samp"), root: name.hasPrefix("stddev"))
      }
    }
    for statistic in RegressionSums.Statistic.allCases {
      table.add("float8_" + statistic.rawValue, [state], .float8) { try decode($0[0], count: 6).value(of: statistic) }
    }
  }

  private static func sum(_ value: Datum, _ other: Int64) throws -> Datum {
    try .checked(Int128(value.int) + Int128(other), as: .int8)
  }

  private static func elements(of state: Datum, count: Int) throws -> [Datum] {
    let elements = state.array.elements
    guard elements.count == count, !elements.contains(where: { $0.isNull }) else {
      throw SQLError.invalidParameter("the state of this aggregate must be an array of \(count) numbers")
    }
    return elements
  }

  private static func decode(_ state: Datum, count: Int) throws -> RegressionSums {
    let values: [Double] = try elements(of: state, count: count).map { $0.float } + [0, 0, 0]
    return RegressionSums(
      x: FloatSums(values[0], values[1], values[2]), y: FloatSums(values[0], values[3], values[4]), products: values[5])
  }

  private static func encode(_ sums: RegressionSums, count: Int) -> Datum {
    let values: [Double] = [sums.x.count, sums.x.sum, sums.x.deviations, sums.y.sum, sums.y.deviations, sums.products]
    return .list(values.prefix(count).map { Datum.float($0) }, of: .float8)
  }
}
