import FSSQLPlanner
import FSSQLTypes

extension ExecutionContext {
  /// Returns the operator of an INSERT, an UPDATE or a DELETE.
  func modify(_ modification: Modification, _ input: Operator) throws -> Operator {
    let modifier = try Modifier(modification, self)
    guard runsRowByRow else {
      let source = modification.buffersInput ? Operator(environment, all: input.collect) : input
      return Operator(environment) { _ in try source.next().map(modifier.apply) }
    }
    // Reading the input first would evaluate it out of turn. Holding the writes back hides them from it just as well.
    if modification.buffersInput { holdsWrites = true }
    let source = modification.usesSessionStateLater ? input.rowByRow() : input
    return Operator(environment) { try source.next($0).map(modifier.apply) }
  }
}

extension Modification {
  /// Whether an expression that is evaluated after the new values can change the session's state or depend on it.
  fileprivate var usesSessionStateLater: Bool {
    let conflict = (onConflict?.values ?? []) + (onConflict?.condition.map { [$0] } ?? [])
    return !(rules.checks + conflict).allSatisfy(\.isImmutable)
  }
}

/// Applies a modification to batches of its input, and returns the affected rows.
private struct Modifier {
  private let change: Modification
  private let context: ExecutionContext
  private let evaluator: Evaluator
  private let writer: TableWriter
  private let constraints: ConstraintChecker

  init(_ change: Modification, _ context: ExecutionContext) throws {
    (self.change, self.context, evaluator) = (change, context, Evaluator(context))
    writer = try TableWriter(change.rules, context)
    constraints = ConstraintChecker(change.rules, evaluator)
  }

  func apply(_ input: Batch) throws -> Batch {
    let result = try change.source.map { try updateOrDelete(input, $0) } ?? insert(input)
    if !context.holdsWrites { try context.flushWrites() }
    return result
  }

  private func newRows(_ values: [Expression], _ input: Batch) throws -> [[Datum]] {
    try checkedRows(0..<input.count, of: evaluator.vectors(values, input))
  }

  private func checkedRows(_ positions: some Sequence<Int>, of vectors: [[Datum]]) throws -> [[Datum]] {
    let rows = positions.map(vectors.row)
    try constraints.check(rows)
    return rows
  }

  /// Notes a row as changed, and returns false if the statement has already changed it.
  private func claim(_ key: [UInt8]) throws -> Bool {
    guard change.mayRepeatRows || context.holdsWrites else { return true }
    try context.memory.add(key.count + 64)
    return context.changedKeys.insert(key).inserted
  }

  private func updateOrDelete(_ input: Batch, _ scan: Scan) throws -> Batch {
    let keys = evaluator.vector(column: scan.keyColumn, input).map(\.bytes)
    try context.writes.lock(keys)
    let latest = keys.map { context.changedKeys.contains($0) ? nil : context.writes[$0] }
    let (fresh, values) = try evaluator.refresh(input, with: latest, of: scan, writer.primary, recheck: change.recheck)
    guard fresh.count > 0 else { return fresh }
    let freshKeys = evaluator.vector(column: scan.keyColumn, fresh).map(\.bytes)
    // The new values can run a query of WITH that changes the same rows, and its changes then prevail.
    let vectors = try change.values.map { try evaluator.vectors($0, fresh) }
    let claimed = try freshKeys.indices.filter { try claim(freshKeys[$0]) }
    var batch = claimed.count == fresh.count ? fresh : fresh.selecting(claimed)
    let rows = try vectors.map { try checkedRows(claimed, of: $0) }
    try writer.apply(claimed.enumerated().map { TableWriter.Change(old: (freshKeys[$1], values[$1]), new: rows?[$0]) })
    if let rows { batch.set(change.columns, toRows: rows) }
    return batch
  }

  private func insert(_ input: Batch) throws -> Batch {
    var rows = try newRows(change.values ?? [], input)
    if let conflict = change.onConflict {
      rows = try insert(rows, conflict)
    } else {
      try writer.apply(rows.map { TableWriter.Change(new: $0) })
    }
    return Batch(columns: change.columns, rows: rows)
  }

  // MARK: - ON CONFLICT

  private func insert(_ rows: [[Datum]], _ conflict: Modification.OnConflict) throws -> [[Datum]] {
    let arbiters = writer.secondary.filter { conflict.arbiters.contains($0.rule.index.oid) }
    let hasPrimary = writer.primary.index.map { conflict.arbiters.contains($0.oid) } ?? false
    var candidates = try rows.map { row in
      var keys =
        hasPrimary ? [(key: try writer.primary.key(writer.primary.keyValues(of: row)), layout: writer.primary)] : []
      for arbiter in arbiters {
        guard let values = try arbiter.keyValues(of: row), arbiter.layout.isUnique(values) else { continue }
        keys.append((try arbiter.layout.key(values), arbiter.layout))
      }
      return (row: row, keys: keys)
    }
    if conflict.values == nil {
      // DO NOTHING must not lock the rows that already exist.
      let keys = candidates.flatMap { $0.keys.map(\.key) }
      let existing = Set(
        zip(keys, try context.environment.storage.get(keys)).compactMap { $1 == nil ? nil : $0 })
      candidates.removeAll { $0.keys.contains { existing.contains($0.key) } }
    }
    try context.writes.lock(candidates.flatMap { $0.keys.map(\.key) })
    return try candidates.compactMap { row, keys in
      guard let (key, layout) = keys.first(where: { context.writes[$0.key] != nil }), let found = context.writes[key]
      else {
        _ = try writer.apply([TableWriter.Change(new: row)])[0].map(claim)
        return row
      }
      guard let values = conflict.values else { return nil }
      return try update(
        layout.index?.storage == nil ? key : writer.primary.rowKey(in: found), with: row, values, conflict)
    }
  }

  private func update(
    _ key: [UInt8], with excluded: [Datum], _ values: [Expression], _ conflict: Modification.OnConflict
  ) throws -> [Datum]? {
    guard !context.changedKeys.contains(key) else {
      throw SQLError(
        .cardinalityViolation, "ON CONFLICT DO UPDATE command cannot affect row a second time",
        hint: "Ensure that no rows proposed for insertion within the same command have duplicate constrained values.")
    }
    try context.writes.lock([key])
    guard let old = try context.writes[key].map({ try writer.primary.decode(key: key, row: $0) }) else {
      throw writer.primary.corruption
    }
    let both = Batch(columns: change.columns + conflict.excluded, rows: [old + excluded])
    guard try !evaluator.matches(conflict.condition.map { [$0] } ?? [], in: both).isEmpty else { return nil }
    let new = try newRows(values, both)[0]
    // The condition or the new values have run a query of WITH that changed this row.
    guard !context.changedKeys.contains(key) else { return nil }
    _ = try writer.apply([TableWriter.Change(old: (key, old), new: new)])[0].map(claim)
    return new
  }
}
