import FSSQLTypes

/// The aggregates that are written with WITHIN GROUP. Their direct arguments come first, and their rows arrive sorted.
package enum OrderedSets {
  private typealias Percentile = @Sendable (_ fraction: Double, _ values: [Datum]) throws -> Datum

  package static let names = ["percentile_cont", "percentile_disc", "mode"]

  static func add(to table: inout FunctionTable) {
    addPercentile("percentile_disc", of: .anyElement, to: &table) { fraction, values in
      values[max(Int((fraction * Double(values.count)).rounded(.up)) - 1, 0)]
    }
    addPercentile("percentile_cont", of: .float8, to: &table, interpolate)
    addPercentile("percentile_cont", of: .interval, to: &table, interpolate)
    table.addCollection("mode", [.anyElement], .anyElement) { rows, call in
      var best = (value: Datum.null, count: 0)
      var run = (value: Datum.null, count: 0)
      for row in rows where !row[0].isNull {
        try call.context.checkInterruptOccasionally()
        run = row[0] == run.value ? (run.value, run.count + 1) : (row[0], 1)
        if run.count > best.count { best = run }
      }
      return best.value
    }
  }

  private static func interpolate(_ fraction: Double, _ values: [Datum]) throws -> Datum {
    let position = fraction * Double(values.count - 1)
    let weight = position - position.rounded(.down)
    let low = values[Int(position)]
    guard weight > 0 else { return low }
    let high = values[Int(position) + 1]
    guard case .interval(let start) = low else { return .float(low.float + weight * (high.float - low.float)) }
    return .interval(try high.interval.adding(start.negated()).scaled { $0 * weight }.adding(start))
  }

  /// Adds the signatures for one fraction and for an array of them.
  private static func addPercentile(
    _ name: String, of type: SQLType, to table: inout FunctionTable, _ pick: @escaping Percentile
  ) {
    typealias State = (fractions: Datum, values: [Datum])
    @Sendable func step(_ state: inout State, _ call: Call) throws {
      if state.fractions.isNull { state.fractions = call[0] }
      guard !call[1].isNull else { return }
      // The array grows by doubling.
      try call.memory?.add(call[1].byteCount + MemoryLayout<Datum>.stride)
      state.values.append(call[1])
    }
    @Sendable func finish(_ state: State, _ call: Call) throws -> Datum {
      let values = state.values
      func percentile(_ fraction: Datum) throws -> Datum {
        guard !fraction.isNull else { return .null }
        guard (0...1).contains(fraction.float) else {
          throw SQLError(.numericValueOutOfRange, "percentile value is not between 0 and 1")
        }
        return values.isEmpty ? .null : try pick(fraction.float, values)
      }
      guard case .array(var array) = state.fractions else { return try percentile(state.fractions) }
      guard !values.isEmpty else { return .null }
      array.elements = try array.elements.map(percentile)
      array.elementType = call.types[1]
      return .array(array)
    }
    for (fractions, result) in [(SQLType.float8, type), (.float8Array, type.array ?? .anyArray)] {
      table.addAggregate(
        name, [fractions, type], result, .acceptsNull, initial: State(.null, []), step: step, finish: finish)
    }
  }
}

extension SQLType {
  static let float8Array: SQLType = SQLType.float8.array ?? .anyArray
}
