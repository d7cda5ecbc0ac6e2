import FSSQLTypes

/// An associative reduction, such as `min`, from which the oldest value can be removed in constant amortized time.
///
/// It is a queue of two stacks (Tangwongsan, Hirzel and Schneider, "Low-latency sliding-window aggregation in worst-case constant
/// time", 2017). When the older values are used up, the newer ones take their place:
///
///     older   a∙b∙c  b∙c  c          newer   d  e          the result is (a∙b∙c) ∙ (d∙e)
final class SlidingReduction: Accumulator {
  typealias Combine = @Sendable (Datum, Datum) throws -> Datum

  private let combine: Combine
  /// The entry of the oldest value is the last. `bytes` is what was charged for that value.
  private var older: [(total: Datum, bytes: Int)] = []
  private var newer: [Datum] = []
  private var totalOfNewer = Datum.null

  init(_ combine: @escaping Combine) { self.combine = combine }

  private static func bytes(of value: Datum) -> Int { value.byteCount + MemoryLayout<(Datum, Int)>.stride }

  private func total(_ first: Datum, _ second: Datum) throws -> Datum {
    first.isNull ? second : second.isNull ? first : try combine(first, second)
  }

  func add(_ call: Call) throws {
    try call.memory?.add(Self.bytes(of: call[0]))
    newer.append(call[0])
    totalOfNewer = try total(totalOfNewer, call[0])
  }

  func remove(_ call: Call) throws -> Bool {
    if older.isEmpty {
      while let value = newer.popLast() {
        try call.context.checkInterruptOccasionally()
        older.append((try total(value, older.last?.total ?? .null), Self.bytes(of: value)))
      }
      totalOfNewer = .null
    }
    let freed = older.removeLast().bytes
    if let memory = call.memory { memory.shrink(to: memory.bytes - freed) }
    return true
  }

  func result(_ call: Call) throws -> Datum { try total(older.last?.total ?? .null, totalOfNewer) }
}

/// An aggregate of floating-point numbers over a moving frame. Subtracting a value would round differently, so each result is
/// computed from all values, as in PostgreSQL. Keeping them in one array makes that a tight loop.
final class SlidingFloats: Accumulator {
  private let compute: @Sendable (ArraySlice<Double>) throws -> Datum
  private var values: [Double] = []
  /// The values before this one have been removed.
  private var first = 0

  init(_ compute: @escaping @Sendable (ArraySlice<Double>) throws -> Datum) { self.compute = compute }

  func add(_ call: Call) throws {
    let capacity = values.capacity
    values.append(call[0].float)
    try call.memory?.add((values.capacity - capacity) * MemoryLayout<Double>.stride)
  }

  func remove(_ call: Call) -> Bool {
    first += 1
    if 2 * first > values.count { values.removeFirst(exchange(&first, with: 0)) }
    return true
  }

  func result(_ call: Call) throws -> Datum {
    call.context.charge(work: (values.count - first) / 4)
    try call.context.checkInterrupt()
    return try compute(values[first...])
  }

  /// Throws 22003.
  static func sum(of values: ArraySlice<Double>, as type: SQLType) throws -> Datum {
    guard var sum = values.first else { return .null }
    let isSingle = type == .float4
    for value in values.dropFirst() {
      let total = isSingle ? Double(Float(sum + value)) : sum + value
      if total.isInfinite { _ = try Datum.checked(total, as: type, mayBeInfinite: sum.isInfinite || value.isInfinite) }
      sum = total
    }
    return .float(sum)
  }
}
