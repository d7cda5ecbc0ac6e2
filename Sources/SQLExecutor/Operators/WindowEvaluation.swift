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
  private let batch: Batch
  private let evaluator: Evaluator
  private let memory: MemoryReservation
  private var partitions: [Partition] = []
  private let orderVectors: [[Datum]]
  /// For the start and the end of the frame: the number of rows or groups, or for RANGE each row's boundary value.
  private var counts = [0, 0]
  private var boundaries: [[Datum]] = [[], []]

  init(_ window: WindowDefinition, _ batch: Batch, _ evaluator: Evaluator, _ memory: MemoryReservation) throws {
    (self.window, self.batch, self.evaluator, self.memory) = (window, batch, evaluator, memory)
    orderVectors = batch.count == 0 ? [] : evaluator.vectors(columns: window.order.map(\.column), batch)
    guard batch.count > 0 else { return }
    partitions = Self.runs(in: 0..<batch.count, of: evaluator.vectors(columns: window.partition, batch)).map {
      [orderVectors] in
      Partition(rows: $0, groups: Self.runs(in: $0, of: orderVectors))
    }
    for (side, bound) in [window.frame.start, window.frame.end].enumerated() {
      guard let offset = bound.offset else { continue }
      let size = try evaluator.value(of: offset.size)
      guard !size.isNull else {
        throw SQLError(.nullValueNotAllowed, "frame \(side == 0 ? "starting" : "ending") offset must not be null")
      }
      guard Self.isValidOffset(size) else {
        throw SQLError(.invalidPrecedingOrFollowingSize, "invalid preceding or following size in window function")
      }
      evaluator.context.outerValues[window.offsetColumn] = size
      if let boundary = offset.boundary {
        let isLowest = (side == 0) != window.order[0].isDescending
        boundaries[side] = try zip(evaluator.vector(boundary, batch), orderVectors[0]).map {
          Self.boundary($0, from: $1, isLowest: isLowest)
        }
      } else {
        counts[side] = min(size.index, batch.count)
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

  private static func runs(in rows: Range<Int>, of vectors: [[Datum]]) -> [Range<Int>] {
    let starts = rows.filter { row in row == rows.lowerBound || vectors.contains { $0[row] != $0[row - 1] } }
    return zip(starts, starts.dropFirst() + [rows.upperBound]).map { $0..<$1 }
  }

  func run(_ calls: [AggregateCall]) throws -> Batch {
    guard batch.count > 0 else { return batch }
    return batch.beside(Batch(columns: calls.map(\.column), vectors: try calls.map(compute), count: batch.count))
  }

  private func compute(_ call: AggregateCall) throws -> [Datum] {
    let (arguments, filter) = (
      try evaluator.vectors(call.arguments, batch), try call.filter.map { try evaluator.vector($0, batch) }
    )
    var results: [Datum] = []
    for partition in partitions {
      var running = RunningAggregate(call, arguments, filter: filter, evaluator)
      for (group, peers) in partition.groups.enumerated() {
        for row in peers {
          try evaluator.context.environment.checkInterruptOccasionally()
          if case .window(let function) = call.function.body {
            results.append(try value(of: function, arguments, row: row, group: group, in: partition))
          } else {
            results.append(try running.result(for: frame(row: row, group: group, in: partition)))
          }
          try memory.add(results[results.count - 1].byteCount)
        }
      }
    }
    return results
  }

  private func value(of function: WindowFunction, _ arguments: [[Datum]], row: Int, group: Int, in partition: Partition)
    throws -> Datum
  {
    let (first, count, peers) = (partition.rows.lowerBound, partition.rows.count, partition.groups[group])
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
      let (parts, number) = (
        frame(row: row, group: group, in: partition), function == .nthValue ? arguments[1][row] : .int(1)
      )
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
    let (start, end) = (
      position(side: 0, row: row, group: group, in: partition), position(side: 1, row: row, group: group, in: partition)
    )
    guard start < end else { return [] }
    let excluded: Range<Int> =
      switch window.frame.exclusion {
      case .nothing: end..<end
      case .currentRow: row..<row + 1
      case .group, .ties: partition.groups[group]
      }
    let parts = [
      0..<excluded.lowerBound, row..<row + (window.frame.exclusion == .ties ? 1 : 0), excluded.upperBound..<batch.count,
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
      var (low, high) = (partition.rows.lowerBound, partition.rows.upperBound)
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
  private let arguments: [[Datum]]
  private let filter: [Datum]?
  private var call: Call
  private var state: (accumulator: any Accumulator, rows: Range<Int>, result: Datum)?

  init(_ aggregate: AggregateCall, _ arguments: [[Datum]], filter: [Datum]?, _ evaluator: Evaluator) {
    (function, self.arguments, self.filter) = (aggregate.function, arguments, filter)
    call = evaluator.makeCall(aggregate.arguments, result: aggregate.type)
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
