import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSTables
import FSVectors

/// Reads all rows of a table for a schema change: to check them, to fill an index, or to write them to new storage. No other
/// transaction may be able to change the rows, except in ways that pass the check.
package struct TableCopier {
  /// Thrown if a row cannot be converted or stored. The values are those of the existing row.
  package struct FailedRow: Error {
    package let values: [Datum]
    package let error: SQLError
  }

  /// Thrown if two rows have the same key in a unique index.
  package struct DuplicateKey: Error {
    package let index: IndexDescriptor?
    package let values: [Datum]
  }

  /// Runs its argument with the rights of the table's owner.
  package typealias OwnerScope = (() throws -> Void) throws -> Void

  private let layout: TableLayout
  private let context: ExecutionContext

  private static var seenBytesMax: Int { 8 << 20 }

  package init(from table: TableDescriptor, _ environment: any ExecutionEnvironment) throws {
    layout = try environment.layout(of: table.ignoringCollatorVersions, index: nil)
    context = ExecutionContext(environment, parameters: [])
  }

  private var allPositions: [Int] { Array(layout.table.columns.indices) }

  /// Above read committed, the snapshot is older than the lock, and the commit must fail if the table has changed since.
  private var validation: ReadValidation { context.environment.storage.isolation == .readCommitted ? .never : .always }

  private func makeReader(positions: [Int]) throws -> TableReader {
    try TableReader(layout, positions: positions, wantsKeys: false, validation: validation, context.environment)
  }

  /// Throws the first violation of a NOT NULL or CHECK constraint of the rules.
  package func check(_ rules: TableRules) throws {
    let used = Set(rules.checks.flatMap(\.freeColumns))
    let positions = allPositions.filter { rules.table.columns[$0].isNotNull || used.contains(rules.columns[$0]) }
    let needsWholeRows = positions.isEmpty || rules.partition != nil || rules.checks.contains(where: \.isVolatile)
    // An error shows the whole row, so a violation is searched for a second time.
    guard try needsWholeRows || firstViolation(of: rules, reading: positions) != nil else { return }
    if let error = try firstViolation(of: rules, reading: allPositions) { throw error }
  }

  /// All other columns count as null.
  private func firstViolation(of rules: TableRules, reading positions: [Int]) throws -> SQLError? {
    let reader = try makeReader(positions: positions)
    let sources = allPositions.map { positions.firstIndex(of: $0).map { reader.vectors[$0] } }
    let rows = VectorSet(rules.columns)
    let checker = try BatchChecker(rules, rows: rows, isExisting: true, context)
    while let count = try reader.next() {
      for (vector, source) in zip(rows.vectors, sources) {
        vector.removeAll()
        if let source { vector.gather(Rows(count: count), of: source) } else { vector.append(Datum.null, count: count) }
      }
      guard let error = try checker.firstFailure(count: count)?.error else { continue }
      if error.requiresRollback { throw error }
      return error
    }
    return nil
  }

  /// Visits batches of rows in which only some columns are filled. A repeat equals an earlier row in these; not all are found.
  package func forEachBatch(positions: [Int], skipsRepeats: Bool = true, visit: ([[Datum]]) throws -> Void) throws {
    let sorted = Set(positions).sorted()
    let reader = try makeReader(positions: sorted)
    let vectors = reader.vectors
    // A foreign key usually has one column, whose values recur throughout the table.
    var seen: Set<Datum> = []
    var seenBytes = 0
    let memory = MemoryReservation(context.environment.memory)
    let seenBytesMax = min(Self.seenBytesMax, context.environment.freeMemoryBytes / 4)
    while let count = try reader.next() {
      var rows: [[Datum]] = []
      for row in 0..<count {
        if skipsRepeats, row > 0, vectors.allSatisfy({ $0.compare(at: row, with: $0, at: row - 1) == 0 }) { continue }
        if skipsRepeats, vectors.count == 1, case let value = vectors[0][row] {
          if seen.contains(value) { continue }
          if seenBytes < seenBytesMax, value.byteCount <= SQLLimits.smallValueBytes {
            seen.insert(value)
            seenBytes += 2 * value.byteCount
          }
        }
        var values = [Datum](repeating: .null, count: layout.table.columns.count)
        for (position, vector) in zip(sorted, vectors) { values[position] = vector[row] }
        rows.append(values)
      }
      try memory.resize(to: seenBytes)
      if seen.count > Batch.sizeMax { context.environment.leaveLane() }
      try visit(rows)
    }
  }

  /// Fills the only index of the rules, whose storage the current statement has created. Throws `FailedRow` or `DuplicateKey`.
  package func fillIndex(_ rules: TableRules, asOwner: OwnerScope) throws {
    _ = try addEntries(rules, in: layout.wholeRange, rowsMax: .max, validation, isNew: true, asOwner: asOwner)
  }

  /// Like `fillIndex`, for about `rowsMax` rows at the start of a range. Other transactions may change them, but the commit then fails.
  /// An entry that a unique index already has counts as a duplicate.
  package func fillIndex(_ rules: TableRules, in range: KeyRange, rowsMax: Int, asOwner: OwnerScope) throws -> (
    rows: Int, rest: KeyRange?
  ) {
    #if PLANTED_BUGS
      if PlantedBug.backfillWithoutLocks.isPlanted {
        return try addEntries(rules, in: range, rowsMax: rowsMax, .never, asOwner: asOwner)
      }
    #endif
    return try addEntries(rules, in: range, rowsMax: rowsMax, .always, asOwner: asOwner)
  }

  private func addEntries(
    _ rules: TableRules, in range: KeyRange, rowsMax: Int, _ validation: ReadValidation, isNew: Bool = false,
    asOwner: OwnerScope
  ) throws -> (rows: Int, rest: KeyRange?) {
    precondition(rules.indexes.count == 1, "one index is filled at a time")
    let positions = BulkWriter.positions(for: rules.indexes[0].index, of: rules.table)
    let reader = try TableReader(
      layout, range: range, positions: positions, wantsKeys: true, validation: validation, context.environment)
    if isNew { reader.beginReadingAhead() }
    guard let keys = reader.keys else { preconditionFailure("the reader has the keys that it was asked for") }
    let columns = allPositions.map { positions.firstIndex(of: $0).map { reader.vectors[$0] } }
    // The change of an empty table stays on the lane, which a writer would leave.
    var batch = try reader.next(wanted: rowsMax)
    guard batch != nil else { return (0, nil) }
    let writer = try BulkWriter(rules, columns: columns, writesRows: false, areRowsNew: false, context)
    if isNew { writer.fillNewIndexes() }
    var total = 0
    while !writer.hasDuplicate, let count = batch {
      var failure: RowFailure?
      try asOwner { failure = try writer.write(count: count, ordinals: Array(total..<total + count), keys: keys) }
      if let failure { throw FailedRow(values: try values(ofRow: keys[failure.row].bytes), error: failure.error) }
      total += count
      guard total < rowsMax else { break }
      batch = try reader.next(wanted: rowsMax - total)
    }
    try Self.finish(writer)
    return (total, batch.flatMap { range.rest(after: range.through(keys[$0 - 1].bytes)) })
  }

  private func values(ofRow key: [UInt8]) throws -> [Datum] {
    guard let row = try context.environment.storage.get([key])[0] else { throw layout.corruption }
    let reader = LargeValueReader()
    defer { reader.release() }
    return try reader.decode(key: key, row: row, in: layout, from: .snapshot, context.environment)
  }

  /// Writes the rows to the table of the rules and to its indexes, whose storage the current statement has created.
  ///
  /// `computed` has an expression for each new column over the ids of the old ones; without it, the columns stay the same. Only the entries
  /// are computed `asOwner`.
  ///
  /// Throws `FailedRow`, `DuplicateKey`, and the violations of the rules' NOT NULL and CHECK constraints.
  package func copy(to rules: TableRules, computed: (ids: [ColumnID], list: [Expression])?, asOwner: OwnerScope) throws
  {
    context.runsRowByRow = VolatileCalls(in: computed?.list ?? []).dependOnOrder
    let reader = try makeReader(positions: allPositions)
    let old = VectorSet(computed?.ids ?? [])
    let conversion = try computed.map { try ExpressionList($0.list, ExpressionCompiler(for: old, context)) }
    let new = VectorSet(rules.columns)
    let checker = try BatchChecker(rules, rows: new, isExisting: true, context)
    let writer = try BulkWriter(rules, columns: new.vectors, writesRows: true, areRowsNew: false, context)
    writer.fillNewIndexes()
    var total = 0
    while !writer.hasDuplicate, let count = try reader.next() {
      Self.share(reader.vectors, count: count, with: old)
      if let conversion { try convert(old, count: count, by: conversion) }
      Self.share(conversion?.vectors ?? reader.vectors, count: count, with: new)
      if let failure = try checker.firstFailure(count: count) { throw failure.error }
      var failure: RowFailure?
      try asOwner { failure = try writer.write(count: count, ordinals: Array(total..<total + count)) }
      if let failure { throw FailedRow(values: reader.vectors.row(failure.row), error: failure.error) }
      total += count
    }
    try Self.finish(writer)
  }

  private func convert(_ rows: VectorSet, count: Int, by conversion: ExpressionList) throws {
    do { try conversion.evaluate(count: count) } catch let error as SQLError where error.isDataException {
      for row in 0..<count {
        do { try conversion.evaluate(Rows(only: row)) } catch let cause as SQLError {
          throw FailedRow(values: rows.row(row), error: cause)
        }
      }
      throw error
    }
  }

  /// Replaces the rows of a set, without copying typed strings.
  private static func share(_ source: [Vector], count: Int, with target: VectorSet) {
    for (vector, values) in zip(target.vectors, source) {
      vector.removeAll()
      vector.gather(Rows(count: count), of: values)
    }
  }

  private static func finish(_ writer: BulkWriter) throws {
    if let duplicate = try writer.finish() { throw DuplicateKey(index: duplicate.index, values: duplicate.values) }
  }
}
