import FSSQLFunctions
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Computes the functions of a window for one row after the other. It reads their arguments from a `RowStore`, and serves one run.
final class WindowEvaluation {
  private let calls: [CompiledWindow.FunctionCall]
  /// One element for each call. Nil unless it is an aggregate.
  private let aggregates: [RunningAggregate?]
  private let store: RowStore
  private let layout: WindowLayout
  private let context: ExecutionContext
  private var position = WindowPosition()
  private var frames: FrameFinder
  /// The frame of the current row, once a function has needed it.
  private var currentFrame: FrameRows?

  /// A batch ends early once its results are this large.
  private static let resultBytesMax = 1 << 20
  private static let workPerResult = 3

  /// `offsets` are the sizes of the offsets of the frame's start and end.
  init(
    _ window: CompiledWindow, offsets: [Datum?], _ store: RowStore, _ layout: WindowLayout, _ context: ExecutionContext
  ) {
    calls = window.calls
    aggregates = window.calls.map { call in
      if case .window = call.site.function.body {
        nil
      } else {
        RunningAggregate(call, window.definition, store, context)
      }
    }
    frames = FrameFinder(window, offsets: offsets, store, layout, context)
    self.store = store
    self.layout = layout
    self.context = context
  }

  /// Appends the results for the next rows, with one vector for each call, and charges them to `memory`. Returns the number of
  /// rows, which is at least one.
  func compute(_ rows: Range<Int>, appendingTo results: [Vector], _ memory: MemoryReservation) throws -> Int {
    precondition(rows.lowerBound == position.row + 1, "the rows are computed in order")
    let environment = context.environment
    environment.charge(work: Self.workPerResult * rows.count * calls.count)
    try position.update(from: layout)
    for row in rows {
      try environment.checkInterruptOccasionally()
      try position.advance(in: layout)
      currentFrame = nil
      for index in calls.indices {
        let value = try result(ofCall: index)
        if !value.isScalar { try memory.add(value.byteCount) }
        results[index].append(value)
      }
      if memory.bytes > Self.resultBytesMax { return row + 1 - rows.lowerBound }
    }
    return rows.count
  }

  private func frame() throws -> FrameRows {
    let frame = try currentFrame ?? frames.frame(at: position)
    currentFrame = frame
    return frame
  }

  private func result(ofCall index: Int) throws -> Datum {
    if let aggregate = aggregates[index] { return try aggregate.result(for: frame()) }
    guard case .window(let function) = calls[index].site.function.body else {
      preconditionFailure("a call is an aggregate or a window function")
    }
    return try value(of: function, arguments: calls[index].argumentColumns)
  }

  private func value(of function: WindowFunction, arguments columns: [Int]) throws -> Datum {
    let row = position.row
    let first = position.partition.lowerBound
    let count = position.partition.count
    switch function {
    case .rowNumber: return .integer(row - first + 1)
    case .rank: return .integer(position.peers.lowerBound - first + 1)
    case .denseRank: return .integer(position.group - position.groups.lowerBound + 1)
    case .percentRank: return .float(count > 1 ? Double(position.peers.lowerBound - first) / Double(count - 1) : 0)
    case .cumulativeDistribution: return .float(Double(position.peers.upperBound - first) / Double(count))
    case .ntile:
      let buckets = try store.value(columns[0], at: first)
      guard !buckets.isNull else { return .null }
      guard buckets.int > 0 else {
        throw SQLError(.invalidArgumentForNtile, "argument of ntile must be greater than zero")
      }
      // The first buckets have one more row than the others.
      let (size, larger) = count.quotientAndRemainder(dividingBy: buckets.index)
      let beyond = row - first - larger * (size + 1)
      return .integer(1 + (beyond < 0 ? (row - first) / (size + 1) : larger + beyond / size))
    case .lag, .lead:
      let offset = columns.count > 1 ? try store.value(columns[1], at: row) : .int(1)
      guard !offset.isNull else { return .null }
      let target = row + (function == .lag ? -offset.index : offset.index)
      if position.partition.contains(target) { return try store.value(columns[0], at: target) }
      return columns.count > 2 ? try store.value(columns[2], at: row) : .null
    case .firstValue, .lastValue, .nthValue:
      let frame = try frame()
      let number = function == .nthValue ? try store.value(columns[1], at: row) : .int(1)
      guard !number.isNull else { return .null }
      guard number.int > 0 else {
        throw SQLError(.invalidArgumentForNthValue, "argument of nth_value must be greater than zero")
      }
      let target = frame.row(at: function == .lastValue ? frame.count - 1 : number.index - 1)
      return try target.map { try store.value(columns[0], at: $0) } ?? .null
    }
  }
}

/// An aggregate over a moving frame. It continues from the previous frame if it can remove the rows that have left.
private final class RunningAggregate {
  private let compiled: CompiledWindow.FunctionCall
  private let store: RowStore
  /// Whether rows leave the frame at its start.
  private let isSliding: Bool
  private var call: Call
  /// Pays for what the accumulator keeps.
  private let memory: MemoryReservation
  private var state: (accumulator: any Accumulator, rows: Range<Int>, result: Datum)?

  init(
    _ compiled: CompiledWindow.FunctionCall, _ window: WindowDefinition, _ store: RowStore, _ context: ExecutionContext
  ) {
    isSliding = if case .unbounded = window.frame.start { false } else { true }
    var site = compiled.site
    self.compiled = compiled
    self.store = store
    memory = MemoryReservation(context.environment.memory)
    call = site.makeCall(context.environment)
    call.memory = memory
  }

  func result(for frame: FrameRows) throws -> Datum {
    let rows = frame.onlyPart
    let accumulator: any Accumulator
    if let rows, let state, try shorten(state.rows, toStartOf: rows, in: state.accumulator) {
      if state.rows == rows { return state.result }
      accumulator = state.accumulator
      try add(state.rows.upperBound..<rows.upperBound, to: accumulator)
    } else {
      state = nil
      memory.releaseAll()
      let plain = compiled.site.function.makeAccumulator()
      accumulator = isSliding && rows != nil ? plain.forSlidingFrame() : plain
      try add(frame.before, to: accumulator)
      try add(frame.current, to: accumulator)
      try add(frame.after, to: accumulator)
    }
    let result = try accumulator.result(call)
    state = rows.map { (accumulator, $0, result) }
    return result
  }

  /// Returns false if the accumulator has to be replaced.
  private func shorten(_ old: Range<Int>, toStartOf new: Range<Int>, in accumulator: any Accumulator) throws -> Bool {
    guard old.upperBound <= new.upperBound else { return false }
    guard old.contains(new.lowerBound) else { return old.lowerBound == new.lowerBound }
    for row in old.lowerBound..<new.lowerBound where try loadArguments(of: row) {
      guard try accumulator.remove(call) else { return false }
    }
    return true
  }

  private func add(_ rows: Range<Int>, to accumulator: any Accumulator) throws {
    for row in rows where try loadArguments(of: row) { try accumulator.add(call) }
  }

  /// Returns false if the aggregate skips the row.
  @inline(__always) private func loadArguments(of row: Int) throws -> Bool {
    try call.context.checkInterruptOccasionally()
    if let filter = compiled.filterColumn, try !store.value(filter, at: row).isTrue { return false }
    var hasNull = false
    for position in compiled.argumentColumns.indices {
      call.values[position] = try store.value(compiled.argumentColumns[position], at: row)
      hasNull = hasNull || call.values[position].isNull
    }
    return !hasNull || !compiled.site.isStrict
  }
}
