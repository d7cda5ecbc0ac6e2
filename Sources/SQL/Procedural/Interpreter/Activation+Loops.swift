import FSSQLSession
import FSSQLTypes

extension Activation {
  /// The progress of one execution of a loop.
  private struct Iterations {
    let loop: Statement.Loop
    var hasStarted = false
    /// How the loop statement ends.
    var outcome = Outcome.completed
  }

  @inline(never) func run(_ loop: Statement.Loop) throws -> Outcome {
    var iterations = Iterations(loop: loop)
    switch loop.control {
    case .condition(let condition):
      while try condition?.isTrue(frame) ?? true, try iterate(&iterations) {}
      return iterations.outcome
    case .integers(let counter, let from, let to, let step, let isReversed):
      let first = try from.integer("lower bound of FOR loop", frame)
      let last = try to.integer("upper bound of FOR loop", frame)
      let distance = try step?.integer("BY value of FOR loop", frame) ?? 1
      guard distance > 0 else { throw SQLError.invalidParameter("BY value of FOR loop must be greater than zero") }
      for value in stride(from: first, through: last, by: isReversed ? -distance : distance) {
        try frame.store(.int(Int64(value)), in: counter)
        guard try iterate(&iterations) else { break }
      }
    case .rows(let targets, let query):
      let result = try commands.forEachRow(of: query) { row, shape in
        try assigner.assign(row: row, shape, to: targets)
        return try iterate(&iterations)
      }
      if !iterations.hasStarted { try assigner.assign(row: nil, result.shape, to: targets) }
    case .cursor(let record, let cursor, let opening): try iterate(&iterations, over: cursor, opening, into: record)
    case .elements(let targets, let array, let slice):
      try iterate(&iterations, over: array.evaluate(frame), slice: slice, into: targets)
    }
    try assigner.setFound(iterations.hasStarted)
    return iterations.outcome
  }

  /// Runs the body once. Returns whether the loop continues.
  @inline(__always) private func iterate(_ iterations: inout Iterations) throws -> Bool {
    iterations.hasStarted = true
    frame.releaseIntermediates()
    try frame.count(work: 1)
    switch try Unmanaged.passUnretained(iterations.loop)._withUnsafeGuaranteedRef({ try run($0.body) }) {
    case .completed, .continued(iterations.loop.level): return true
    case .exited(iterations.loop.level): return false
    case let outcome:
      iterations.outcome = outcome
      return false
    }
  }

  private func iterate(
    _ iterations: inout Iterations, over cursor: LocalVariable, _ opening: Statement.Opening,
    into record: Statement.Target
  ) throws {
    let wasUnnamed = frame[cursor.slot].isNull
    let name = try commands.open(cursor, opening)
    loopCursors.append(name)
    defer {
      loopCursors.removeLast()
      // A rollback may have closed it already.
      try? frame.nested.session.cursors.close(name)
    }
    repeat {
      let (row, _, columns) = try frame.nested.fetch(from: name, .forward(1))
      guard let row else { break }
      try assigner.assign(row: row, RowShape(columns: columns), to: [record])
    } while try iterate(&iterations)
    if wasUnnamed { try frame.store(.null, in: cursor) }
  }

  /// The elements are stored with the last subscript varying fastest, so each slice is a run of them.
  private func iterate(
    _ iterations: inout Iterations, over source: TypedDatum, slice: Int, into targets: [Statement.Target]
  )
    throws
  {
    guard !source.value.isNull else { throw SQLError(.nullValueNotAllowed, "FOREACH expression must not be null") }
    guard case .array(let array) = source.value, let elementType = source.type.element else {
      throw SQLError(.datatypeMismatch, "FOREACH expression must yield an array, not type \(source.type.displayName)")
    }
    guard slice <= array.dimensions.count else {
      throw SQLError(
        .arraySubscriptError, "slice dimension (\(slice)) is out of the valid range 0..\(array.dimensions.count)")
    }
    let type = targets[0].variable.declared.type
    let isArray = targets.count == 1 && type.element != nil && !type.isDomain
    guard isArray == (slice > 0) || !targets[0].path.isEmpty else {
      throw SQLError(.datatypeMismatch, "FOREACH loop variable must \(slice > 0 ? "" : "not ")be of an array type")
    }
    let memory = try MemoryReservation(frame.context.memory, bytes: source.value.byteCount)
    defer { memory.releaseAll() }
    let dimensions = Array(array.dimensions.suffix(slice))
    let length = dimensions.reduce(1) { $0 * $1.count }
    for start in stride(from: 0, to: array.elements.count, by: length) {
      if slice > 0 {
        let part = try SQLArray(Array(array.elements[start..<start + length]), of: elementType, dimensions: dimensions)
        try assign(element: TypedDatum(.array(part), source.type.base), to: targets)
      } else {
        try assign(element: TypedDatum(array.elements[start], elementType), to: targets)
      }
      guard try iterate(&iterations) else { break }
    }
  }

  /// Several targets take the fields of an element.
  private func assign(element: TypedDatum, to targets: [Statement.Target]) throws {
    switch element.value {
    case _ where targets.count == 1: try assigner.assign(element, to: targets[0])
    case .record(let record): try assigner.assign(row: record.values, RowShape(record.fields), to: targets)
    case .null: try assigner.assign(row: nil, RowShape([]), to: targets)
    default: throw SQLError(.datatypeMismatch, "cannot assign non-composite value to a list of variables")
    }
  }
}
