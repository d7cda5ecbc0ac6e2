import FSSQLTypes

/// The state of one aggregate for one group.
package protocol Accumulator: AnyObject {
  func add(_ call: Call) throws
  /// Returns the result so far. The call has the types but no values. More rows may follow.
  func result(_ call: Call) throws -> Datum
  /// Removes the oldest row. Returns false if that is impossible, after which the accumulator is not used again.
  func remove(_ call: Call) throws -> Bool
  /// Returns the accumulator that replaces this empty one if rows will be removed.
  func forSlidingFrame() -> any Accumulator
}

extension Accumulator {
  package func remove(_ call: Call) throws -> Bool { false }
  package func forSlidingFrame() -> any Accumulator { self }
}

/// How an aggregate follows a window frame from which rows leave.
enum Sliding<State>: Sendable {
  /// It is computed again for each frame.
  case restart
  /// Undoes the step of the oldest row, like `Accumulator.remove`.
  case inverse(@Sendable (inout State, Call) throws -> Bool)
  case accumulator(@Sendable () -> any Accumulator)
}

/// An accumulator that is defined by a state and its functions.
private final class Fold<State>: Accumulator {
  private var state: State
  private let sliding: Sliding<State>
  private let step: (inout State, Call) throws -> Void
  private let finish: (State, Call) throws -> Datum

  init(
    _ state: State, _ sliding: Sliding<State>, step: @escaping (inout State, Call) throws -> Void,
    finish: @escaping (State, Call) throws -> Datum
  ) {
    self.state = state
    self.sliding = sliding
    self.step = step
    self.finish = finish
  }

  func add(_ call: Call) throws { try step(&state, call) }
  func result(_ call: Call) throws -> Datum { try finish(state, call) }

  func remove(_ call: Call) throws -> Bool {
    guard case .inverse(let undo) = sliding else { return false }
    return try undo(&state, call)
  }

  func forSlidingFrame() -> any Accumulator { if case .accumulator(let make) = sliding { make() } else { self } }
}

/// The count, the sum and the sum of squares of exact numbers.
private struct ExactSums: Sendable {
  var count: Int64 = 0
  /// The sum has two parts: the small numbers that have the scale of the first one, and all others.
  private var coefficient: Int128 = 0
  private var coefficientScale = 0
  private var remainder: Numeric?
  private(set) var squares = Numeric.zero
  /// The largest scale, which is that of the sum, and the number of values that have it.
  private var scaleMax = 0
  private var countAtScaleMax = 0

  var sum: Numeric {
    let small =
      Int64(exactly: coefficient).map { Numeric($0, scale: coefficientScale) }
      ?? Numeric(coefficient, scale: coefficientScale)
    return remainder.map { $0 + small } ?? small
  }

  /// The sums may exceed the range of `numeric`. Only a result has to fit.
  mutating func add(_ value: Datum) {
    count += 1
    guard case .numeric(let number) = value else { return add(integer: Int128(value.int)) }
    if count == 1 { coefficientScale = number.scale }
    if number.scale > scaleMax {
      scaleMax = number.scale
      countAtScaleMax = 0
    }
    if number.scale == scaleMax { countAtScaleMax += 1 }
    add(number: number)
  }

  private mutating func add(integer: Int128) {
    if coefficientScale == 0 { coefficient += integer } else { add(number: Numeric(integer)) }
  }

  private mutating func add(number: Numeric) {
    if number.scale == coefficientScale, let small = number.small {
      coefficient += Int128(small.coefficient)
    } else {
      remainder = (remainder ?? .zero) + number
    }
  }

  /// Returns false if the value is not finite, or if the sum would have a smaller scale without it.
  mutating func remove(_ value: Datum) -> Bool {
    count -= 1
    guard case .numeric(let number) = value else {
      add(integer: -Int128(value.int))
      return true
    }
    if number.scale == scaleMax { countAtScaleMax -= 1 }
    add(number: -number)
    return number.isFinite && countAtScaleMax > 0
  }

  mutating func addWithSquare(_ call: Call) throws {
    add(call[0])
    squares = try squares + Self.square(call)
  }

  mutating func removeWithSquare(_ call: Call) throws -> Bool {
    squares = try squares - Self.square(call)
    return remove(call[0])
  }

  private static func square(_ call: Call) throws -> Numeric {
    let number = if case .int(let integer) = call[0] { Numeric(integer) } else { call[0].numeric }
    return try number.multiplied(by: number, call.context.checkInterrupt)
  }

  /// Adds the sum of several numbers.
  mutating func add(sum: Datum, count: Int64) {
    add(sum)
    self.count += count - 1
  }

  func total(_ call: Call) throws -> Datum {
    guard count > 0 else { return .null }
    guard call.resultType != .numeric else { return .numeric(try sum.checked()) }
    if remainder == nil, coefficientScale == 0, let integer = Int64(exactly: coefficient) { return .int(integer) }
    return try Cast.convert(.numeric(sum.checked()), from: .numeric, to: call.resultType, call.context)
  }

  func average() throws -> Datum { count == 0 ? .null : .numeric(try sum.divided(by: Numeric(count))) }

  func variance(isSample: Bool, root: Bool, _ checkInterrupt: InterruptCheck) throws -> Datum {
    guard count > (isSample ? 1 : 0) else { return .null }
    guard sum.isFinite else { return .numeric(.nan) }
    let numerator = try Numeric(count) * squares - sum.multiplied(by: sum, checkInterrupt)
    let denominator = Numeric(count) * Numeric(count - (isSample ? 1 : 0))
    guard numerator.sign > 0 else { return .numeric(.zero) }
    let variance = try numerator.divided(by: denominator)
    return .numeric(try (root ? variance.squareRoot(places: variance.scale, checkInterrupt) : variance).checked())
  }
}

/// The count, the sum and the sum of squared deviations of floating-point numbers (Youngs and Cramer, 1971).
package struct FloatSums: Sendable {
  var count = 0.0
  var sum = 0.0
  var deviations = 0.0

  package init() {}

  init(_ values: ArraySlice<Double>) throws { for value in values { try add(value) } }

  package var average: Datum { count == 0 ? .null : .float(sum / count) }

  func variance(isSample: Bool, root: Bool) -> Datum {
    let divisor = count - (isSample ? 1 : 0)
    return divisor <= 0 ? .null : .float(root ? (deviations / divisor).squareRoot() : deviations / divisor)
  }

  /// Throws 22003 if a sum overflows.
  package mutating func add(_ value: Double) throws {
    let wasFinite = sum.isFinite && value.isFinite
    (count, sum) = (count + 1, sum + value)
    let difference = value * count - sum
    if count > 1 { deviations += difference * difference / (count * (count - 1)) }
    let largest = max(abs(sum), deviations)
    if largest.isInfinite { _ = try Datum.checked(largest, as: .float8, mayBeInfinite: !wasFinite) }
    if !wasFinite { deviations = .nan }
  }
}

extension Function.Body {
  /// Returns an aggregate that is computed again for each frame of a window.
  static func folding<State: Sendable>(
    initial: State, step: @escaping @Sendable (inout State, Call) throws -> Void,
    finish: @escaping @Sendable (State, Call) throws -> Datum
  ) -> Function.Body {
    .aggregate { Fold(initial, .restart, step: step, finish: finish) }
  }
}

extension FunctionTable {
  mutating func addAggregate<State: Sendable>(
    _ names: String, _ parameters: [SQLType], _ result: SQLType, _ traits: Function.Traits = [], initial: State,
    sliding: Sliding<State> = .restart,
    step: @escaping @Sendable (inout State, Call) throws -> Void,
    finish: @escaping @Sendable (State, Call) throws -> Datum
  ) {
    add(names, parameters, result, traits, body: .aggregate { Fold(initial, sliding, step: step, finish: finish) })
  }

  /// Adds an aggregate that starts with the first value and combines it with each further one. Without `sliding`, the
  /// combination must be associative.
  mutating func addReduction(
    _ names: String, _ type: SQLType, sliding: Sliding<Datum>? = nil,
    _ combine: @escaping @Sendable (Datum, Datum) throws -> Datum
  ) {
    addAggregate(
      names, [type], type, initial: Datum.null, sliding: sliding ?? .accumulator { SlidingReduction(combine) },
      step: { $0 = $0.isNull ? $1[0] : try combine($0, $1[0]) },
      finish: { state, _ in state })
  }

  /// Adds an aggregate that needs all its input. The rows are charged to the statement's memory.
  mutating func addCollection(
    _ names: String, _ parameters: [SQLType], _ result: SQLType,
    _ finish: @escaping @Sendable ([[Datum]], Call) throws -> Datum
  ) {
    addAggregate(names, parameters, result, .acceptsNull, initial: [[Datum]]()) { rows, call in
      try call.memory?.add(call.values.reduce(48) { $0 + $1.byteCount })
      rows.append(call.values)
    } finish: {
      $0.isEmpty ? .null : try finish($0, $1)
    }
  }

  mutating func addAggregates() {
    let decrement = Sliding<Int64>.inverse { count, _ in
      count -= 1
      return true
    }
    for parameters in [[], [SQLType.any]] {
      addAggregate(
        "count", parameters, .int8, initial: Int64(0), sliding: decrement, step: { count, _ in count += 1 },
        finish: { count, _ in .int(count) })
    }
    let ordered: [SQLType] = [
      .int2, .int4, .int8, .oid, .float4, .float8, .numeric, .text, .bpchar, .date, .time, .timestamp, .timestamptz,
      .interval, .anyArray, .anyEnum, .citext,
    ]
    for type in ordered {
      // Of equal values, PostgreSQL returns the later one, except for these types.
      let keepsFirst = type == .bpchar
      addReduction("min", type) { $0 < $1 || keepsFirst && $0 == $1 ? $0 : $1 }
      addReduction("max", type) { $0 > $1 || keepsFirst && $0 == $1 ? $0 : $1 }
    }
    addNew { $0.addReduction("any_value", .anyElement) { first, _ in first } }
    addReduction("bool_and every", .bool) { .bool($0.isTrue && $1.isTrue) }
    addReduction("bool_or", .bool) { .bool($0.isTrue || $1.isTrue) }
    for type in [SQLType.int2, .int4, .int8] {
      addReduction("bit_and", type) { .int($0.int & $1.int) }
      addReduction("bit_or", type) { .int($0.int | $1.int) }
      addReduction("bit_xor", type) { .int($0.int ^ $1.int) }
    }
    addSums()
    addStatistics()
    CollectingAggregates.add(to: &self)
    OrderedSets.add(to: &self)
    RegressionSums.add(to: &self)
    TransitionFunctions.add(to: &self)
  }

  private mutating func addSums() {
    let subtract = Sliding<ExactSums>.inverse { $0.remove($1[0]) }
    for type in [SQLType.int2, .int4, .int8, .numeric] {
      let result: SQLType = type == .int2 || type == .int4 ? .int8 : .numeric
      addAggregate("sum", [type], result, initial: ExactSums(), sliding: subtract, step: { $0.add($1[0]) }) {
        try $0.total($1)
      }
      addAggregate("avg", [type], .numeric, initial: ExactSums(), sliding: subtract, step: { $0.add($1[0]) }) {
        sums, _ in
        try sums.average()
      }
    }
    for type in [SQLType.float4, .float8] {
      let sum = Sliding<Datum>.accumulator { SlidingFloats { try SlidingFloats.sum(of: $0, as: type) } }
      let average = Sliding<FloatSums>.accumulator { SlidingFloats { try FloatSums($0).average } }
      addReduction("sum", type, sliding: sum) {
        try .checked($0.float + $1.float, as: type, mayBeInfinite: $0.float.isInfinite || $1.float.isInfinite)
      }
      addAggregate("avg", [type], .float8, initial: FloatSums(), sliding: average, step: { try $0.add($1[0].float) }) {
        sums, _ in
        sums.average
      }
    }
    addReduction("sum", .interval) { .interval(try $0.interval.adding($1.interval)) }
    let subtractInterval = Sliding<(sum: Interval, count: Double)>.inverse { state, call in
      guard call[0].interval.isFinite, let rest = try? state.sum.adding(call[0].interval.negated()) else {
        return false
      }
      state = (rest, state.count - 1)
      return true
    }
    addAggregate(
      "avg", [.interval], .interval, initial: (sum: Interval.zero, count: Double(0)), sliding: subtractInterval
    ) { state, call in
      state.sum = try state.sum.adding(call[0].interval)
      state.count += 1
    } finish: { state, _ in
      state.count == 0 ? .null : .interval(try state.sum.scaled { $0 / state.count })
    }
  }

  /// The aggregates that combine partial results. Their arguments are a count and a sum.
  static let combining: FunctionTable = {
    var table = FunctionTable()
    var parameters = [SQLType.int8, .numeric]
    table.addAggregate("count", parameters, .int8, initial: Int64(0), step: { $0 += $1[0].int }) { count, _ in
      .int(count)
    }
    let step: @Sendable (inout ExactSums, Call) throws -> Void = { $0.add(sum: $1[1], count: $1[0].int) }
    table.addAggregate("sum", parameters, .numeric, initial: ExactSums(), step: step) { try $0.total($1) }
    table.addAggregate("avg", parameters, .numeric, initial: ExactSums(), step: step) { sums, _ in try sums.average() }
    return table
  }()

  private mutating func addStatistics() {
    let kinds = [
      ("variance var_samp", true, false), ("var_pop", false, false), ("stddev stddev_samp", true, true),
      ("stddev_pop", false, true),
    ]
    for (names, isSample, root) in kinds {
      let exact = Sliding<ExactSums>.inverse { try $0.removeWithSquare($1) }
      let floats = Sliding<FloatSums>.accumulator {
        SlidingFloats { try FloatSums($0).variance(isSample: isSample, root: root) }
      }
      for type in [SQLType.int2, .int4, .int8, .numeric] {
        addAggregate(names, [type], .numeric, initial: ExactSums(), sliding: exact, step: { try $0.addWithSquare($1) })
        {
          sums, call in
          try sums.variance(isSample: isSample, root: root, call.context.checkInterrupt)
        }
      }
      for type in [SQLType.float4, .float8] {
        addAggregate(names, [type], .float8, initial: FloatSums(), sliding: floats, step: { try $0.add($1[0].float) }) {
          sums, _ in
          sums.variance(isSample: isSample, root: root)
        }
      }
    }
  }
}

/// The functions that can be used only with OVER. `WindowEvaluation` computes them.
package enum WindowFunction: String, CaseIterable, Sendable {
  case rowNumber = "row_number"
  case rank
  case denseRank = "dense_rank"
  case percentRank = "percent_rank"
  case cumulativeDistribution = "cume_dist"
  case ntile, lag, lead
  case firstValue = "first_value"
  case lastValue = "last_value"
  case nthValue = "nth_value"
}

extension FunctionTable {
  mutating func addWindowFunctions() {
    for function in WindowFunction.allCases {
      let name = function.rawValue
      let body = Function.Body.window(function)
      switch function {
      case .rowNumber, .rank, .denseRank: add(name, [], .int8, body: body)
      case .percentRank, .cumulativeDistribution: add(name, [], .float8, body: body)
      case .ntile: add(name, [.int4], .int4, body: body)
      case .lag, .lead:
        add(name, [.anyElement, .int4], .anyElement, optional: 1, body: body)
        add(name, [.anyCompatible, .int4, .anyCompatible], .anyCompatible, body: body)
      case .firstValue, .lastValue: add(name, [.anyElement], .anyElement, body: body)
      case .nthValue: add(name, [.anyElement, .int4], .anyElement, body: body)
      }
    }
  }
}
