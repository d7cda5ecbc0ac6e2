import FSSQLFunctions
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// `count(*)` and `count(x)`.
final class CountStates: AggregateStates {
  private let counts = GroupCounts()
  /// Whether each row is a partial result, whose first argument is the number of rows that it stands for.
  private let isCombining: Bool
  private let argumentCount: Int
  private let context: ExecutionContext

  init(isCombining: Bool, argumentCount: Int, _ context: ExecutionContext) {
    self.isCombining = isCombining
    self.argumentCount = argumentCount
    self.context = context
  }

  var bytesPerGroup: Int { 24 }
  var dependsOnOrder: Bool { false }

  subscript(group: Int) -> Int64 { counts[group] }

  func extend(toGroups count: Int) { counts.extend(toGroups: count) }

  func add(_ arguments: [Vector], groups: Selection, _ memory: MemoryReservation) {
    guard argumentCount > 0 else { return counts.addRows(groups: groups) }
    let vector = arguments[argumentCount - 1]
    if !isCombining, let column = vector.typed { return counts.addValues(column, groups: groups) }
    let all = Rows(count: groups.count)
    let values = vector.values(at: all)
    let amounts = arguments[0].values(at: all)
    for row in 0..<groups.count where !values.isNull(at: row) {
      counts.add(isCombining ? amounts[row].int : 1, to: groups[row])
    }
  }

  func finish(groups count: Int, into result: Vector, _ memory: MemoryReservation) {
    context.assignIntegers(to: result, count: count) { Int(counts[$0]) }
  }

  func reset() { counts.reset() }
}

/// `sum` and `avg` of integers and of `numeric`.
///
/// A group's sum has two parts: one of 128 bits, and a *remainder* of arbitrary precision for the values that do not fit there. Exact
/// addition is associative, so it does not matter which part a value goes to.
final class ExactSumStates: AggregateStates {
  private let sums = GroupSums()
  private let rejected = Selection()
  /// Has elements only up to the last group with a remainder.
  private var remainders: [Numeric?] = []
  /// Nil for `sum`.
  private let counts: CountStates?
  private let valuePosition: Int
  private let resultType: SQLType
  private let context: ExecutionContext

  /// With `isCombining`, the arguments are the count and the sum of a partial result.
  init(isAverage: Bool, isCombining: Bool, result: SQLType, _ context: ExecutionContext) {
    valuePosition = isCombining ? 1 : 0
    counts = isAverage ? CountStates(isCombining: isCombining, argumentCount: valuePosition + 1, context) : nil
    resultType = result
    self.context = context
  }

  var bytesPerGroup: Int { 96 }
  var dependsOnOrder: Bool { false }

  func extend(toGroups count: Int) {
    sums.extend(toGroups: count)
    counts?.extend(toGroups: count)
  }

  func add(_ arguments: [Vector], groups: Selection, _ memory: MemoryReservation) throws {
    counts?.add(arguments, groups: groups, memory)
    let vector = arguments[valuePosition]
    guard let column = vector.typed else {
      context.environment.charge(work: 2 * groups.count)
      for row in 0..<groups.count { try add(vector[row], to: groups[row], memory) }
      return
    }
    sums.add(column, groups: groups, rejected: rejected)
    for index in 0..<rejected.count { try add(vector[rejected[index]], to: groups[rejected[index]], memory) }
  }

  private func add(_ value: Datum, to group: Int, _ memory: MemoryReservation) throws {
    let number: Numeric
    switch value {
    case .null: return
    case .int(let integer):
      if sums.add(GroupSums.Sum(coefficient: Int128(integer), scale: 0), to: group) { return }
      number = Numeric(integer)
    default:
      number = value.numeric
      if let (coefficient, scale) = number.small, scale <= ScaledDecimal.scaleMax,
        sums.add(GroupSums.Sum(coefficient: Int128(coefficient), scale: Int(scale)), to: group)
      {
        return
      }
    }
    try context.environment.checkInterruptOccasionally()
    if remainders.count <= group {
      try memory.add((group + 1 - remainders.count) * MemoryLayout<Numeric?>.stride)
      remainders += repeatElement(nil, count: group + 1 - remainders.count)
    }
    remainders[group] = (remainders[group] ?? .zero) + number
  }

  func finish(groups count: Int, into result: Vector, _ memory: MemoryReservation) throws {
    let environment = context.environment
    if counts == nil, context.usesKernels(rows: count) {
      result.beginTyped(resultType == .numeric ? .decimal : .integer)
    }
    environment.charge(work: count)
    for group in 0..<count {
      let sum = sums[group]
      let remainder = group < remainders.count ? remainders[group] : nil
      if counts == nil, remainder == nil, let sum, appendSmall(sum, to: result) { continue }
      guard sum != nil || remainder != nil else {
        result.append(.null)
        continue
      }
      environment.charge(work: 16)
      try environment.checkInterruptOccasionally()
      var total = sum.map { Numeric($0.coefficient, scale: $0.scale) } ?? .zero
      if let remainder { total = total + remainder }
      let value = try value(ofTotal: total, group: group)
      if !value.isScalar { environment.noteValue(bytes: value.byteCount) }
      result.append(value)
    }
  }

  /// Appends a sum without allocating, if that is possible.
  private func appendSmall(_ sum: GroupSums.Sum, to result: Vector) -> Bool {
    guard let word = Int64(exactly: sum.coefficient) else { return false }
    guard resultType != .numeric else { return result.column?.append(coefficient: word, scale: sum.scale) ?? false }
    guard sum.scale == 0 else { return false }
    result.append(.int(word))
    return true
  }

  private func value(ofTotal total: Numeric, group: Int) throws -> Datum {
    if let counts { return .numeric(try total.divided(by: Numeric(counts[group]))) }
    return try Cast.convert(.numeric(total.checked()), from: .numeric, to: resultType, context.environment)
  }

  func reset() {
    sums.reset()
    rejected.reset()
    remainders.recycle()
    counts?.reset()
  }
}

/// `sum` of floating-point numbers. They are added one at a time in the order of the rows, because every other order rounds differently.
final class FloatSumStates: AggregateStates {
  private var sums: [Double?] = []
  private let type: SQLType

  init(of type: SQLType) { self.type = type }

  var bytesPerGroup: Int { 32 }
  var dependsOnOrder: Bool { true }

  func extend(toGroups count: Int) { sums += repeatElement(nil, count: count - sums.count) }

  func add(_ arguments: [Vector], groups: Selection, _ memory: MemoryReservation) throws {
    let isSingle = type == .float4
    try arguments[0].forEachFloat(count: groups.count) { row, value in
      let group = groups[row]
      guard let sum = sums[group] else { return sums[group] = value }
      let total = isSingle ? Double(Float(sum + value)) : sum + value
      if total.isInfinite { _ = try Datum.checked(total, as: type, mayBeInfinite: sum.isInfinite || value.isInfinite) }
      sums[group] = total
    }
  }

  func finish(groups count: Int, into result: Vector, _ memory: MemoryReservation) {
    for sum in sums { result.append(sum.map(Datum.float) ?? .null) }
  }

  func reset() { sums.recycle() }
}

/// `avg` of floating-point numbers, also in the order of the rows.
final class FloatAverageStates: AggregateStates {
  private var sums: [FloatSums] = []

  var bytesPerGroup: Int { 40 }
  var dependsOnOrder: Bool { true }

  func extend(toGroups count: Int) { sums += repeatElement(FloatSums(), count: count - sums.count) }

  func add(_ arguments: [Vector], groups: Selection, _ memory: MemoryReservation) throws {
    try arguments[0].forEachFloat(count: groups.count) { row, value in try sums[groups[row]].add(value) }
  }

  func finish(groups count: Int, into result: Vector, _ memory: MemoryReservation) {
    for state in sums { result.append(state.average) }
  }

  func reset() { sums.recycle() }
}
