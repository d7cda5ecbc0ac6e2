import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Writes the copies that existing rows of a table lack in its `RewriteTarget`. A row that has a copy is skipped: a writer has made that,
/// or an earlier step, and writers have kept it current.
package struct MirrorCopier {
  private let converter: RowConverter
  private let context: ExecutionContext

  /// The table must have a target.
  package init(from source: TableDescriptor, _ environment: any ExecutionEnvironment) throws {
    environment.leaveLane()
    context = ExecutionContext(environment, parameters: [])
    converter = try RowConverter(source, for: .existing, context)
  }

  /// Copies rows that were read at the snapshot, without locks. The commit must validate that they have not changed.
  ///
  /// An error can be due to a concurrent change, and names no row.
  package func load(_ rows: [KeyedRow]) throws {
    let load = MirrorLoad(converter, alwaysSendsRuns: true, context)
    let source = try converter.sourceLayout()
    let readAhead = ChunkReadAhead()
    for stored in rows { readAhead.expect(valuesOf: stored.row, for: source.decoder, in: source) }
    let reader = LargeValueReader(readAhead: readAhead)
    var unchecked: [TableMirror.UncheckedRow] = []
    for start in stride(from: 0, to: rows.count, by: Batch.sizeMax) {
      try context.environment.checkInterrupt()
      var placed: [(row: MirrorRow, place: MirrorPlace)] = []
      for stored in rows[start...].prefix(Batch.sizeMax) {
        var row = try converter.row(stored, from: .snapshot)
        let place = try converter.place(of: &row, reader)
        placed.append((row, place))
      }
      let witnesses = try context.environment.storage.get(placed.map { $0.place.witnessKey })
      for (position, (row, place)) in placed.enumerated() where !place.isOwn(witness: witnesses[position]) {
        unchecked += try load.add(row, at: place, ordinal: start + position, reader)
        reader.release()
      }
      try load.limitMemory()
    }
    if let duplicate = try load.finish() {
      throw try duplicate.table.duplicate(duplicate.values, in: duplicate.index, context.environment)
    }
    try context.flushWrites()
    try checkConflicts(of: unchecked)
  }

  /// Returns those rows of the snapshot that have no copy there. That includes a row that cannot be converted.
  package func rowsWithoutCopy(among rows: [KeyedRow]) throws -> [KeyedRow] {
    let reader = LargeValueReader()
    var places: [MirrorPlace?] = []
    for stored in rows {
      try context.environment.checkInterruptOccasionally()
      places.append(try placeIfPossible(stored, reader))
      reader.release()
    }
    let keys: [[UInt8]] = places.compactMap { $0?.witnessKey }
    var witnesses = try context.environment.storage.get(keys)[...]
    var found: [KeyedRow] = []
    for (stored, place) in zip(rows, places) {
      if let place, place.isOwn(witness: witnesses.removeFirst()) { continue }
      found.append(stored)
    }
    return found
  }

  private func placeIfPossible(_ stored: KeyedRow, _ reader: LargeValueReader) throws -> MirrorPlace? {
    do {
      var row = try converter.row(stored, from: .snapshot)
      return try converter.place(of: &row, reader)
    } catch let error as SQLError where error.concernsRow {
      return nil
    }
  }

  /// Copies the latest versions of rows that the transaction has locked. An error about a row's values names that row.
  ///
  /// Throws 55P03 after waiting this long for a row or an entry. Only `lock_timeout` limits the waits of a check for conflicts.
  package func copy(locked rows: [KeyedRow], waitMilliseconds: UInt16) throws {
    var current: Int?
    do {
      try context.environment.storage.relyingOnLocks {
        let unchecked = try TableMirror(converter, waitMilliseconds: waitMilliseconds, context).copy(rows) {
          current = $0
        }
        try context.flushWrites()
        try checkConflicts(of: unchecked)
      }
    } catch var error as SQLError where error.concernsRow {
      if let current, let row = try converter.describe(rows[current], in: converter.sourceLayout()) {
        error.detail = ((error.detail.map { [$0] } ?? []) + ["The existing row \(row) cannot be copied."]).joined(
          separator: " ")
      }
      throw error
    }
  }

  private func checkConflicts(of rows: [TableMirror.UncheckedRow]) throws {
    var rest = rows
    while let first = rest.first {
      let keys: [[UInt8]] = rest.filter { $0.index === first.index }.map { $0.key }
      rest.removeAll { $0.index === first.index }
      try ConflictFinder(first.index, of: first.destination.layout, context).check(keys)
    }
  }
}
