import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// Computes window functions over rows that are sorted by partition and order.
struct WindowEvaluation {
  /// The rows of one partition, divided into groups of peers, which have the same sort values.
  private struct Partition {
    var rows: Range<Int>
    var groups: [Range<Int>]
  }

  private let window: WindowDefinition
  private let rowCount: Int
  private let context: ExecutionContext
  private let memory: MemoryReservation
  private let partitions: [Partition]
  private let orderVectors: [Vector]
  /// For the start and the end of the frame: the number of rows or groups, or for RANGE each row's boundary value.
  private var counts = [0, 0]
  private var boundaries: [[Datum]] = [[], []]

  /// The vectors for which the window was compiled have `count` rows, and at least one.
  init(_ compiled: CompiledWindow, count: Int, _ memory: MemoryReservation, _ context: ExecutionContext) throws {
    window = compiled.definition
    rowCount = count
    self.context = context
    self.memory = memory
    orderVectors = compiled.order.vectors
    context.environment.charge(work: count * (1 + compiled.partition.vectors.count + compiled.order.vectors.count))
    try compiled.order.evaluate(count: count)
    try compiled.partition.evaluate(count: count)
    partitions = Self.runs(in: 0..<count, of: compiled.partition.vectors).map {
      Partition(rows: $0, groups: Self.runs(in: $0, of: compiled.order.vectors))
    }
    for case (let side, let offset?) in compiled.offsets.enumerated() {
      let size = try offset.size.value()
      guard !size.isNull else {
        throw SQLError(.nullValueNotAllowed, "frame \(side == 0 ? "starting" : "ending") offset must not be null")
      }
      guard Self.isValidOffset(size) else {
        throw SQLError(.invalidPrecedingOrFollowingSize, "invalid preceding or following size in window function")
      }
      context.assign(size, to: compiled.offsetSize)
      guard let boundary = offset.boundary else {
        counts[side] = min(size.index, count)
        continue
      }
      try boundary.evaluate(count: count)
      let isLowest = (side == 0) != window.order[0].isDescending
      boundaries[side] = (0..<count).map {
        Self.boundary(boundary.vectors[0][$0], from: compiled.order.vectors[0][$0], isLowest: isLowest)
      }
    }
  }

  /// An infinite offset from the opposite infinity gives NaN. Such a boundary excludes no number.
  private static func boundary(_ computed: Datum, from value: Datum, isLowest: Bool) -> Datum {
    switch (computed, value) {
    case (.float(let boundary), .float(let origin)) where boundary.isNaN && !origin.isNaN:
      .float(isLowest ? -.infinity : .infinity)
    case (.numeric(let boundary), .numeric(let origin)) where boundary.isNaN && !origin.isNaN:
      .numeric(.infinity(sign: isLowest ? -1 : 1))
    default: computed
    }
  }

  private static func isValidOffset(_ size: Datum) -> Bool {
    switch size {
    case .int(let value): value >= 0
    case .float(let value): value >= 0
    case .numeric(let number): number.sign >= 0 && !number.isNaN
    default: size.interval.span >= 0
    }
  }

  private static func runs(in rows: Range<Int>, of vectors: [Vector]) -> [Range<Int>] {
    let starts = rows.filter { row in row == rows.lowerBound || vectors.contains { $0[row] != $0[row - 1] } }
    return zip(starts, starts.dropFirst() + [rows.upperBound]).map { $0..<$1 }
  }

  /// Appends the result of a function for each row.
  func compute(_ compiled: CompiledWindow.FunctionCall, appendingTo results: Vector) throws {
    defer {
      compiled.arguments.reset()
      compiled.filter.reset()
    }
    try compiled.arguments.evaluate(count: rowCount)
    try compiled.filter.evaluate(count: rowCount)
    let environment = context.environment
    let arguments = compiled.arguments.vectors
    var site = compiled.site
    let call = site.makeCall(environment)
    for partition in partitions {
      var running = RunningAggregate(site.function, call, arguments, filter: compiled.filter.vectors.first)
      for (group, peers) in partition.groups.enumerated() {
        for row in peers {
          try environment.checkInterruptOccasionally()
          if case .window(let function) = site.function.body {
            results.append(try value(of: function, arguments, row: row, group: group, in: partition))
          } else {
            results.append(try running.result(for: frame(row: row, group: group, in: partition)))
          }
          try memory.add(results[row].byteCount)
        }
      }
    }
  }

  private func value(of function: WindowFunction, _ arguments: [Vector], row: Int, group: Int, in partition: Partition)
    throws -> Datum
  {
    let first = partition.rows.lowerBound
    let count = partition.rows.count
    let peers = partition.groups[group]
    switch function {
    case .rowNumber: return .integer(row - first + 1)
    case .rank: return .integer(peers.lowerBound - first + 1)
    case .denseRank: return .integer(group + 1)
    case .percentRank: return .float(count > 1 ? Double(peers.lowerBound - first) / Double(count - 1) : 0)
    case .cumulativeDistribution: return .float(Double(peers.upperBound - first) / Double(count))
    case .ntile:
      guard !arguments[0][first].isNull else { return .null }
      guard arguments[0][first].int > 0 else {
        throw SQLError(.invalidArgumentForNtile, "argument of ntile must be greater than zero")
      }
      // The first buckets have one more row than the others.
      let (size, larger) = count.quotientAndRemainder(dividingBy: arguments[0][first].index)
      let beyond = row - first - larger * (size + 1)
      return .integer(1 + (beyond < 0 ? (row - first) / (size + 1) : larger + beyond / size))
    case .lag, .lead:
      let offset = arguments.count > 1 ? arguments[1][row] : .int(1)
      guard !offset.isNull else { return .null }
      let target = row + (function == .lag ? -offset.index : offset.index)
      return partition.rows.contains(target) ? arguments[0][target] : arguments.count > 2 ? arguments[2][row] : .null
    case .firstValue, .lastValue, .nthValue:
      let parts = frame(row: row, group: group, in: partition)
      let number = function == .nthValue ? arguments[1][row] : .int(1)
      guard !number.isNull else { return .null }
      guard number.int > 0 else {
        throw SQLError(.invalidArgumentForNthValue, "argument of nth_value must be greater than zero")
      }
      let target = function == .lastValue ? parts.last?.last : parts.joined().dropFirst(number.index - 1).first
      return target.map { arguments[0][$0] } ?? .null
    }
  }

  /// Returns the rows of the frame as ranges that are not empty.
  private func frame(row: Int, group: Int, in partition: Partition) -> [Range<Int>] {
    let start = position(side: 0, row: row, group: group, in: partition)
    let end = position(side: 1, row: row, group: group, in: partition)
    guard start < end else { return [] }
    let excluded: Range<Int> =
      switch window.frame.exclusion {
      case .nothing: end..<end
      case .currentRow: row..<row + 1
      case .group, .ties: partition.groups[group]
      }
    let parts = [
      0..<excluded.lowerBound, row..<row + (window.frame.exclusion == .ties ? 1 : 0), excluded.upperBound..<rowCount,
    ]
    return parts.map { $0.clamped(to: start..<end) }.filter { !$0.isEmpty }
  }

  /// Returns the frame's first row for side 0, and the row after its last for side 1.
  private func position(side: Int, row: Int, group: Int, in partition: Partition) -> Int {
    func edge(of rows: Range<Int>) -> Int { side == 0 ? rows.lowerBound : rows.upperBound }
    switch (side == 0 ? window.frame.start : window.frame.end, window.frame.unit) {
    case (.unbounded, _): return edge(of: partition.rows)
    case (.currentRow, .rows): return row + side
    case (.currentRow, _): return edge(of: partition.groups[group])
    case (.offset(_, let isPreceding), .rows):
      return max(
        partition.rows.lowerBound,
        min(row + side + (isPreceding ? -counts[side] : counts[side]), partition.rows.upperBound))
    case (.offset(_, let isPreceding), .groups):
      let target = group + (isPreceding ? -counts[side] : counts[side])
      return target < 0
        ? partition.rows.lowerBound
        : target >= partition.groups.count ? partition.rows.upperBound : edge(of: partition.groups[target])
    case (.offset, .range):
      let order = SortOrder(isDescending: window.order[0].isDescending, nullsFirst: window.order[0].nullsFirst)
      var low = partition.rows.lowerBound
      var high = partition.rows.upperBound
      while low < high {
        let middle = (low + high) / 2
        if order.compare(orderVectors[0][middle], boundaries[side][row]).signum() >= side {
          high = middle
        } else {
          low = middle + 1
        }
      }
      return low
    }
  }
}

/// An aggregate over a moving frame. It continues from the previous frame if the new one only has more rows at its end.
private struct RunningAggregate {
  private let function: Function
  private let arguments: [Vector]
  private let filter: Vector?
  private var call: Call
  private var state: (accumulator: any Accumulator, rows: Range<Int>, result: Datum)?

  init(_ function: Function, _ call: Call, _ arguments: [Vector], filter: Vector?) {
    self.function = function
    self.call = call
    self.arguments = arguments
    self.filter = filter
  }

  mutating func result(for frame: [Range<Int>]) throws -> Datum {
    let previous = state.flatMap {
      frame.count == 1 && $0.rows.lowerBound == frame[0].lowerBound && $0.rows.count <= frame[0].count ? $0 : nil
    }
    if let previous, previous.rows == frame[0] { return previous.result }
    let accumulator = previous?.accumulator ?? function.makeAccumulator()
    for row in (previous.map { [$0.rows.upperBound..<frame[0].upperBound] } ?? frame).joined()
    where filter?[row].isTrue ?? true {
      for position in arguments.indices { call.values[position] = arguments[position][row] }
      try accumulator.add(call, to: function)
      try call.context.checkInterruptOccasionally()
    }
    let result = try accumulator.result(call)
    state = frame.count == 1 ? (accumulator, frame[0], result) : nil
    return result
  }
}
