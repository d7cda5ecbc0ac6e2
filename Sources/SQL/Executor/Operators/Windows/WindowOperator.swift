import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Adds the results of window functions to rows that are sorted by partition and order.
///
/// It copies its input into a `RowStore`, together with the functions' arguments, and notes where the partitions and the groups of
/// peers begin. It returns the rows in order, and a `WindowEvaluation` computes their results. All of this spills to disk, so a
/// partition can have any size, with any frame. Only the state of an aggregate must fit in memory.
///
///     │ returned │ settled │ waiting for their `WindowLookahead` │ not read
///
/// It reads only until some rows are settled. The exception is a full sort whose rows all seem to be wanted: that is read to its
/// end first, so that it releases its memory.
final class WindowOperator: UnaryOperator {
  private let window: CompiledWindow
  /// The two parts of the output.
  private let rows: [Vector]
  private let results: [Vector]
  private let store: RowStore
  private let layout: WindowLayout
  private let extent: WindowLookahead.Extent
  private let distances: [ScalarExpression]
  private let groupsMax: ScalarExpression?
  /// Whether the input is a full sort, and no limit has been announced.
  private var drainsInput: Bool
  /// Both are set with the first batch of a run.
  private var evaluation: WindowEvaluation?
  private var offsets: [Datum?] = []
  private var nextRow = 0
  private var settledRows = 0
  /// Pays for the results in the output.
  private var memory: MemoryReservation?

  init(_ input: Operator, _ definition: WindowDefinition, _ calls: [AggregateCall], _ plans: PlanCompiler) throws {
    let passedOn = input.output.restricted(to: plans.demand.ofOutput)
    let copies = passedOn.withNewVectors()
    let computed = VectorSet(calls.map { $0.column })
    rows = copies.vectors
    results = computed.vectors
    window = try CompiledWindow(definition, calls, after: passedOn.vectors, plans.expressions(for: input.output))
    store = RowStore(width: window.stored.count, plans.context)
    layout = WindowLayout(definition, in: input.output, plans.context)
    let lookahead = WindowLookahead(definition, calls)
    drainsInput = ((input as? MeasuredOperator)?.input ?? input) is SortOperator
    extent = lookahead.extent
    distances = try lookahead.distances.map { try ScalarExpression($0, plans.expressions(for: VectorSet([]))) }
    groupsMax = try definition.groupsMax.map { try ScalarExpression($0, plans.expressions(for: VectorSet([]))) }
    super.init(input, filling: copies.beside(computed))
  }

  override func expect(_ limit: RowSorter.Limit) {
    drainsInput = false
    if extent == .row, distances.isEmpty { input.expect(limit) }
  }

  override func produce(wanted: Int) throws -> Int? {
    if nextRow == settledRows {
      var rows = wanted
      if case .int(let groups)? = try groupsMax?.value() {
        if groups < layout.groupCount, try nextRow >= layout.firstRow(ofGroup: Int(groups)) { return nil }
        rows = min(wanted, Int(min(groups, Int64(Batch.sizeMax / 2))) + 1)
      }
      try readInput(wanted: rows)
    }
    guard let evaluation, nextRow < settledRows else { return nil }
    let memory = context.reservation(&memory)
    memory.releaseAll()
    // The store may return fewer rows, and so may the evaluation if their results are large.
    let available = try store.read(from: nextRow, wanted: min(wanted, settledRows - nextRow), appendingTo: rows)
    let count = try evaluation.compute(nextRow..<nextRow + available, appendingTo: results, memory)
    if count < available { rows.keep(Rows(count: count)) }
    nextRow += count
    return count
  }

  /// Settles further rows, unless there are none.
  private func readInput(wanted: Int) throws {
    // The batches grow with the number of rows so far.
    while let count = try input.next(min(wanted + store.count, Batch.sizeMax)) {
      if evaluation == nil {
        offsets = try window.evaluateOffsets()
        evaluation = WindowEvaluation(window, offsets: offsets, store, layout, context)
      }
      try window.evaluate(count: count, offsets: offsets)
      try layout.add(count: count)
      try store.append(count: count, from: window.stored)
      guard !drainsInput || wanted < Batch.sizeMax else { continue }
      settledRows = try layout.settledRows(extent, distance: largestDistance())
      if settledRows > nextRow { return }
    }
    window.reset()
    settledRows = store.count
  }

  private func largestDistance() throws -> Int {
    try distances.reduce(0) { (largest: Int, distance: ScalarExpression) -> Int in
      guard case .int(let rows) = try distance.value() else { return largest }
      return max(largest, Int(clamping: rows.magnitude))
    }
  }

  override func release() {
    super.release()
    evaluation = nil
    window.reset()
    store.reset()
    layout.reset()
    nextRow = 0
    settledRows = 0
    memory = nil
  }
}

/// The expressions of a window and of its functions, compiled for the input, and the columns of the store that receive their values.
struct CompiledWindow {
  struct FunctionCall {
    let site: CallSite
    let argumentColumns: [Int]
    let filterColumn: Int?
  }

  /// The offset of one end of the frame.
  private struct Offset {
    let size: ScalarExpression
    /// For RANGE: has the one expression that computes each row's boundary value.
    let boundary: ExpressionList?
  }

  let definition: WindowDefinition
  let calls: [FunctionCall]
  /// The vectors whose values are stored for each row.
  let stored: [Vector]
  /// For the start and the end of a RANGE frame with an offset: the columns of the order's value and of the boundary.
  let rangeColumns: [(value: Int, boundary: Int)?]

  /// The arguments and the filters of all calls.
  private let values: ExpressionList
  private let order: ExpressionList
  /// For the start and the end of the frame.
  private let offsets: [Offset?]
  /// The place in which a boundary finds the size of its offset.
  private let offsetSize: OuterValue
  private let context: ExecutionContext

  /// The stored vectors start with `leading`.
  init(
    _ definition: WindowDefinition, _ calls: [AggregateCall], after leading: [Vector], _ compiler: ExpressionCompiler
  )
    throws
  {
    let values = try ExpressionList(calls.flatMap { $0.arguments + ($0.filter.map { [$0] } ?? []) }, compiler)
    let order = ExpressionList(columns: definition.order.prefix(1).map { $0.column }, compiler)
    let offsets = try [definition.frame.start, definition.frame.end].map { bound in
      try bound.offset.map { offset in
        Offset(
          size: try ScalarExpression(offset.size, compiler),
          boundary: try offset.boundary.map { try ExpressionList([$0], compiler) })
      }
    }
    var stored = leading
    func column(of vector: Vector) -> Int {
      if let known = stored.firstIndex(where: { $0 === vector }) { return known }
      stored.append(vector)
      return stored.count - 1
    }
    var valueColumns = values.vectors.map(column)[...]
    self.calls = calls.map { call in
      FunctionCall(
        site: CallSite(call.function, arguments: call.arguments, result: call.type),
        argumentColumns: call.arguments.map { _ in valueColumns.removeFirst() },
        filterColumn: call.filter.map { _ in valueColumns.removeFirst() })
    }
    rangeColumns = offsets.map { offset in
      offset?.boundary.map { (value: column(of: order.vectors[0]), boundary: column(of: $0.vectors[0])) }
    }
    self.stored = stored
    self.definition = definition
    self.values = values
    self.order = order
    self.offsets = offsets
    offsetSize = compiler.context.outerValue(of: definition.offsetColumn)
    context = compiler.context
  }

  /// Returns the sizes of the offsets of the frame's start and end. Throws 22004 or 22013.
  func evaluateOffsets() throws -> [Datum?] {
    try offsets.enumerated().map { side, offset in
      guard let size = try offset?.size.value() else { return nil }
      guard !size.isNull else {
        throw SQLError(.nullValueNotAllowed, "frame \(side == 0 ? "starting" : "ending") offset must not be null")
      }
      guard Self.isValidOffset(size) else {
        throw SQLError(.invalidPrecedingOrFollowingSize, "invalid preceding or following size in window function")
      }
      return size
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

  /// Computes the stored vectors for the input's `count` rows.
  func evaluate(count: Int, offsets sizes: [Datum?]) throws {
    try order.evaluate(count: count)
    for (offset, size) in zip(offsets, sizes) {
      guard let boundary = offset?.boundary, let size else { continue }
      context.assign(size, to: offsetSize)
      try boundary.evaluate(count: count)
    }
    try values.evaluate(count: count)
  }

  /// Releases the values of the last batch.
  func reset() {
    values.reset()
    order.reset()
    for offset in offsets { offset?.boundary?.reset() }
  }
}
