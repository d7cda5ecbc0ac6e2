import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSTables
import FSVectors

/// INSERT with ON CONFLICT.
///
/// For each new row it looks up the keys that the row has in the arbiters, which are unique indexes. If none of them exists, they are
/// locked and the row is inserted. Otherwise it is skipped, or the existing row is locked and updated. Rows are handled in order, so a
/// row can conflict with an earlier one of the same statement.
///
/// The changes of a batch are written together, so that their keys in other indexes are locked by few requests. They are pending
/// until the batch ends, or until a row depends on one of them.
final class UpsertOperator: ModifyOperator {
  /// A row to insert, and its key in each arbiter.
  private struct Candidate {
    let row: [Datum]
    var keys: [(key: [UInt8], isPrimary: Bool)] = []
  }

  /// DO UPDATE. Its expressions are compiled for `rows`, which holds the existing row beside the excluded one.
  private struct Update {
    let rows: VectorSet
    let condition: Conjunction
    let values: ExpressionList
    /// The positions of the columns that keep their values.
    let unchanged: [Int]
    /// Decodes the columns whose large values the statement needs.
    let used: TupleDecoder
    /// As in PostgreSQL, it depends on whether a key column is assigned, and not on the values.
    let mode: LockMode
  }

  /// One expression for each of the table's columns.
  private let values: ExpressionList
  private let arbiters: [OID]
  /// Whether an arbiter is an exclusion constraint. A batch then has one row, so that it finds the earlier ones in the index.
  private let hasExclusion: Bool
  /// The rows that such a statement has inserted since the last flush.
  private var unflushed = ConflictFinder.UnflushedRows()
  /// Whether rows pass through BEFORE triggers. A batch then has one row.
  private let isIntercepted: Bool
  private let generator: RowGenerator?
  /// Nil for DO NOTHING.
  private let update: Update?
  private let largeValues = LargeValueReader()
  private let changeWriter: ChangeColumnWriter?
  /// For a partition: the triggers of the table that the statement names, which collect its transition tables.
  var partitionedTable: (triggers: TriggerRunner, columns: PartitionColumns)?
  /// Whether the current batch's changes may be pending.
  private var defersChanges = false
  /// The keys of the rows that the pending `changes` replace, and those of their new rows in the arbiters. Never iterated.
  private var pendingKeys: Set<[UInt8]> = []

  init(_ input: Operator, _ modification: Modification, _ conflict: Modification.OnConflict, _ plans: PlanCompiler)
    throws
  {
    values = try ExpressionList.newValues(modification.values ?? [], modification.rules, over: input.output, plans)
    isIntercepted = modification.isIntercepted
    generator = try modification.isIntercepted ? RowGenerator(modification.rules, plans.context) : nil
    arbiters = conflict.arbiters
    hasExclusion = modification.table.indexes.contains { $0.isExclusion && conflict.arbiters.contains($0.oid) }
    update = try conflict.values.map { values in
      let rows = VectorSet(modification.columns + conflict.excluded)
      let compiler = plans.expressions(for: rows)
      let unchanged = modification.unchangedPositions
      let keepsKeys = modification.table.keyColumnPositions.allSatisfy { unchanged.contains($0) }
      return Update(
        rows: rows, condition: try Conjunction(conflict.condition.map { [$0] } ?? [], compiler),
        values: try ExpressionList.newValues(values, modification.rules, over: rows, plans), unchanged: unchanged,
        used: TupleDecoder(modification.table, positions: conflict.usedPositions ?? Array(values.indices)),
        mode: keepsKeys ? .noKeyUpdate : .update)
    }
    changeWriter = ChangeColumnWriter(modification)
    try super.init(input, modification, output: VectorSet(modification.columns + modification.changeColumns.all))
  }

  override func readInput(wanted: Int) throws -> Int? { try input.next(isIntercepted || hasExclusion ? 1 : wanted) }

  /// Returns the row as the BEFORE triggers leave it, or nil if one cancels the change.
  private func intercept(old: [Datum]?, new: [Datum]) throws -> [Datum]? {
    guard var row = try triggers?.intercept(old: old, new: new) else { return nil }
    try generator?.complete(&row)
    return row
  }

  override func apply(count: Int) throws -> Int {
    output.vectors.removeValues()
    largeValues.release()
    if hasExclusion, !context.holdsWrites { unflushed = [:] }
    try values.evaluate(count: count)
    var rows = (0..<count).map(values.vectors.row)
    if isIntercepted {
      guard let row = try intercept(old: nil, new: rows[0]) else { return 0 }
      rows[0] = row
    }
    try policies?.check(rows, .inserted)
    try constraints.check(rows)
    var candidates = try rows.map(candidate)
    if update == nil { try dropConflicting(&candidates) }
    try lockArbiters(of: candidates)
    // A query of WITH or a volatile function can run between two rows, and must find the earlier one changed.
    defersChanges = candidates.count > 1 && !context.holdsWrites && !context.runsRowByRow
    var affected = 0
    do {
      for candidate in candidates {
        guard let row = try write(candidate) else { continue }
        output.append(row: row)
        affected += 1
      }
    } catch let error as SQLError where error.concernsRow {
      // The error of an earlier row takes precedence.
      try writePending()
      throw error
    }
    try writePending()
    return affected
  }

  /// For DO NOTHING: drops the candidates whose keys exist and are not being removed. Their rows must not be locked.
  private func dropConflicting(_ candidates: inout [Candidate]) throws {
    let storage = context.environment.storage
    let writes = context.writes
    let keys = candidates.flatMap { $0.keys }
    let versions = try storage.seeingAllWrites { try storage.get(keys.map { $0.key }) }
    // Never iterated.
    var existing: [[UInt8]: [UInt8]] = [:]
    // That read misses the changes that a query of WITH has made.
    for case (let key, let version?) in zip(keys, versions) where !writes.hasRemoved(key.key) {
      existing[key.key] = version
    }
    guard !existing.isEmpty else { return }
    // Never iterated.
    var removed: Set<[UInt8]> = []
    for arePrimary in [true, false] {
      let seen = keys.filter { $0.isPrimary == arePrimary && existing[$0.key] != nil }.map { $0.key }
      for (key, latest) in zip(seen, try RemovalWaiter(storage).latestVersions(of: seen, arePrimary: arePrimary)) {
        if latest == nil { removed.insert(key) }
        // Above read committed, `lockArbiters` then reports the change as a serialization failure.
        if latest == nil || storage.isolation != .readCommitted && latest != existing[key] { existing[key] = nil }
      }
    }
    candidates.removeAll { $0.keys.contains { existing[$0.key] != nil } }
    guard storage.isolation == .repeatableRead, !removed.isEmpty else { return }
    // As for a plain insert, a key that was removed after the snapshot is free.
    try writes.lock(candidates.flatMap { $0.keys.map { $0.key } }.filter(removed.contains), areNew: true)
  }

  /// Locks the candidates' keys that do not exist and, for DO UPDATE, the rows that have the others.
  ///
  /// An update or a delete locks a row before its index entries, so waiting for a row with its entry locked could deadlock. An entry that
  /// exists is therefore only read. Once its row is locked, the entry cannot change, and a second read shows whether it already has.
  private func lockArbiters(of candidates: [Candidate]) throws {
    let writes = context.writes
    var rows: [[UInt8]] = []
    var entries: [[UInt8]] = []
    for candidate in candidates {
      for (key, isPrimary) in candidate.keys { if isPrimary { rows.append(key) } else { entries.append(key) } }
    }
    guard let mode = update?.mode else {
      try writes.lockIfAbsent(rows + entries)
      return
    }
    try writes.lock(rows, mode)
    while !entries.isEmpty {
      let existing = try writes.lockIfAbsent(entries)
      let found = existing.compactMap { key in writes[key].map { KeyedRow(key: key, row: $0) } }
      try writes.lock(try found.map(writer.primary.rowKey), mode)
      let latest = try context.environment.storage.getLatest(existing)
      entries = zip(existing, latest).compactMap { key, entry in entry == writes[key] ? nil : key }
    }
  }

  private func candidate(_ row: [Datum]) throws -> Candidate {
    context.environment.charge(work: 16 * arbiters.count)
    var candidate = Candidate(row: row)
    let primary = writer.primary
    if let index = primary.index, arbiters.contains(index.oid) {
      candidate.keys.append((try primary.key(primary.keyValues(of: row)), true))
    }
    for index in writer.secondary where arbiters.contains(index.descriptor.oid) {
      guard let values = try index.keyValues(of: row), index.layout.isUnique(values) else { continue }
      candidate.keys.append((try index.layout.key(values), false))
    }
    return candidate
  }

  /// Returns the key of the row with which a candidate conflicts, as of the changes that are not pending.
  private func conflictingRow(_ candidate: Candidate) throws -> [UInt8]? {
    for (key, isPrimary) in candidate.keys {
      guard let existing = context.writes[key] else { continue }
      return isPrimary ? key : try writer.primary.rowKey(in: KeyedRow(key: key, row: existing))
    }
    return nil
  }

  /// Returns the row that was inserted or updated, if any, followed by its `ChangeColumns`.
  private func write(_ candidate: Candidate) throws -> [Datum]? {
    var conflict = try conflictingRow(candidate)
    if !pendingKeys.isEmpty,
      conflict.map({ pendingKeys.contains($0) }) == true
        || candidate.keys.contains(where: { pendingKeys.contains($0.key) })
    {
      try writePending()
      conflict = try conflictingRow(candidate)
    }
    if let conflict { return try update.flatMap { try apply($0, to: conflict, excluded: candidate.row) } }
    if hasExclusion, try !admit(candidate.row) { return nil }
    try write(TableWriter.Change(new: candidate.row), becoming: candidate)
    guard let changeWriter else { return candidate.row }
    return candidate.row + changeWriter.values(old: nil, .insert)
  }

  /// Returns false if one of the arbiters that are exclusion constraints rejects a row.
  private func admit(_ row: [Datum]) throws -> Bool {
    let indexes = writer.secondary.filter { $0.checksConflicts && arbiters.contains($0.descriptor.oid) }
    let finders = indexes.map { ConflictFinder($0, of: writer.primary, context) }
    for finder in finders where try finder.rejects(row, unflushed: unflushed) { return false }
    if context.holdsWrites { try context.chargeCache(bytes: row.reduce(48) { $0 + $1.byteCount }) }
    for finder in finders { try finder.add(row, to: &unflushed) }
    return true
  }

  private func apply(_ update: Update, to key: [UInt8], excluded: [Datum]) throws -> [Datum]? {
    guard !context.changedKeys.contains(key) else {
      throw SQLError(
        .cardinalityViolation, "ON CONFLICT DO UPDATE command cannot affect row a second time",
        hint: "Ensure that no rows proposed for insertion within the same command have duplicate constrained values.")
    }
    guard let stored = try context.writes.lock(key, update.mode) else { throw writer.primary.corruption }
    context.environment.noteValue(bytes: stored.count)
    let layout = writer.primary
    var old = try layout.decodeInline(key: key, row: stored)
    let replaced = try ReplacedValues.of(stored, in: layout, unchanged: update.unchanged)
    if replaced != nil {
      let used = try largeValues.decode(
        key: key, row: stored, with: update.used, in: layout, from: .lockedRow, context.environment)
      for (position, value) in zip(update.used.positions, used) { old[position] = value }
    }
    // This precedes the condition, which must not see a hidden row.
    try policies?.check([old], .existing)
    update.rows.vectors.removeValues()
    update.rows.append(row: old + excluded)
    guard try update.condition.select(Rows(count: 1)).count == 1 else { return nil }
    try update.values.evaluate(count: 1)
    var new = update.values.vectors.row(0)
    var change = TableWriter.Change(old: (key, old), new: new)
    change.largeValues = replaced
    if isIntercepted {
      guard let result = try intercept(old: old, new: new) else { return nil }
      new = result
      change = try writer.change(key: key, stored: stored, from: old, to: new, context.writes)
    }
    if try writer.leavesPartition(&change, checking: constraints, largeValues) {
      throw SQLError.unsupported("moving a row to another partition with ON CONFLICT DO UPDATE")
    }
    try policies?.check([new], .updated)
    change = try writer.prepare(change, checking: constraints, largeValues)
    // The condition or the new values have run a query of WITH that changed this row.
    guard !context.changedKeys.contains(key) else { return nil }
    try write(change, becoming: try candidate(change.new ?? new))
    guard let changeWriter else { return new }
    return new + changeWriter.values(old: old, .update)
  }

  private func write(_ change: TableWriter.Change, becoming new: @autoclosure () throws -> Candidate) throws {
    changes.append(change)
    guard defersChanges else { return try writePending() }
    if let old = change.old { pendingKeys.insert(old.key) }
    for (key, _) in try new().keys { pendingKeys.insert(key) }
  }

  private func writePending() throws {
    guard !changes.isEmpty else { return }
    defer {
      changes.recycle()
      if !pendingKeys.isEmpty { pendingKeys = [] }
    }
    try writer.apply(changes, noteKey: { _ = try claim($0) })
    try triggers?.record(changes)
    guard let table = partitionedTable else { return }
    for change in changes {
      try table.triggers.record(
        old: change.old.map { table.columns.forTable($0.values) }, new: change.new.map(table.columns.forTable))
    }
  }

  override func release() {
    super.release()
    if hasExclusion { unflushed = [:] }
    if !pendingKeys.isEmpty { pendingKeys = [] }
    largeValues.release()
    values.reset()
    output.vectors.reset()
    update?.rows.vectors.reset()
    update?.values.reset()
  }
}
