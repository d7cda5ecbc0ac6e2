import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Decodes each row of a table once, and passes it to all rules of that table. It belongs to one transaction.
final class RowRules {
  /// One for each secondary index. Nil for an index that is being built, or is skipped.
  let indexes: [IndexCheck?]
  let sequences: SequenceCheck

  private let layout: TableLayout
  private let names: TableNames
  private let constraints: ConstraintCheck
  private let foreignKeys: [ForeignKeyCheck]
  private let session: CheckSession
  private var readAhead: ChunkReadAhead?
  /// The size of the large values that the rules may be keeping for `finishPage`.
  private var keptBytes = 0
  private var table: TableDescriptor { layout.table }

  /// `skipped` has the names of rules. Throws `Rule.Failure`.
  init(_ layout: TableLayout, skipping skipped: [String], _ session: CheckSession) throws {
    let table = layout.table
    self.layout = layout
    self.session = session
    names = TableNames(table, session)
    // A partitioned table has no rows. Its partitions have copies of its rules.
    let hasRows = !table.isPartitioned
    indexes = try table.indexes.enumerated().map { position, index in
      guard hasRows, index.isValid, !skipped.contains(exactly: Rule(index).name) else { return nil }
      return try IndexCheck(at: position, of: layout, skipping: skipped, session)
    }
    constraints = try ConstraintCheck(layout, skipping: skipped, session)
    foreignKeys = try table.foreignKeys.compactMap { key in
      guard hasRows, key.isValidated, !skipped.contains(exactly: Rule(key).name) else { return nil }
      return try ForeignKeyCheck(key, of: layout, session)
    }
    sequences = SequenceCheck(layout, session)
  }

  /// Announces the rows that are about to be checked.
  func beginPage(_ rows: [KeyedRow]) {
    let chunks = ChunkReadAhead()
    for stored in rows { chunks.expect(valuesOf: stored.row, for: layout.decoder, in: layout) }
    readAhead = chunks
  }

  /// `finishPage` must follow after the last row of a page.
  func check(_ stored: KeyedRow, _ progress: inout TableProgress) throws {
    progress.rows += 1
    guard !table.isPartitioned else { return report(stored, as: rowOfPartitionedTable, &progress) }
    let reader = LargeValueReader(readAhead: readAhead)
    defer {
      reader.release()
      session.memory.releaseTransient()
    }
    guard let values = try session.values(of: stored, in: layout, using: reader) else {
      progress.hasUnreadableRows = true
      let isInlinePartValid = (try? layout.decodeInline(key: stored.key, row: stored.row)) != nil
      return report(stored, as: isInlinePartValid ? damagedValue : invalidRow, &progress)
    }
    if table.primaryKey != nil, layout.uniqueKey(layout.keyValues(of: values)) != stored.key {
      report(stored, as: misplacedRow, &progress)
    }
    try constraints.check(values, stored, &progress.report)
    for case let index? in indexes { try index.add(values, stored, &progress) }
    for key in foreignKeys { try key.add(values, stored, &progress.report) }
    sequences.note(values, stored, in: &progress.extremes)
    guard layout.hasPointers(stored.row) else { return }
    try addChunks(of: stored, &progress)
    // The rules must not keep the large values of many rows.
    keptBytes += reader.byteCount
    if keptBytes >= LargeValueReader.batchBytes { try finishPage(&progress) }
  }

  /// Makes the lookups that the rules have collected.
  func finishPage(_ progress: inout TableProgress) throws {
    keptBytes = 0
    for key in foreignKeys { try key.lookUpParents(&progress.report) }
    for case let index? in indexes { try index.findConflicts(&progress.report) }
  }

  private func addChunks(of stored: KeyedRow, _ progress: inout TableProgress) throws {
    for pointer in try layout.pointers(in: stored.row) {
      for number in 0..<min(pointer.chunkCount, Int(UInt16.max)) {
        progress.chunkBalance += 1
        progress.chunkDigest &+= EntryDigest.hash(layout.chunkKey(pointer, number))
      }
    }
  }

  // MARK: - Problems

  private func report(_ stored: KeyedRow, as problem: IntegrityProblem, _ progress: inout TableProgress) {
    progress.report.add(problem) { names.describe(stored, in: layout) }
  }

  private var invalidRow: IntegrityProblem {
    IntegrityProblem(
      .invalidRow, table.name, "Some rows cannot be decoded.", remedy: "Restore the table from a backup.")
  }

  private var damagedValue: IntegrityProblem {
    IntegrityProblem(
      .largeValue, table.name, "Some rows have a large value whose chunks are missing or invalid.",
      remedy: "Give their large columns new values, delete the rows, or restore the table from a backup.")
  }

  private var misplacedRow: IntegrityProblem {
    IntegrityProblem(
      .misplacedRow, table.name, "Some rows are stored under another key than their primary key.",
      remedy: "Rewrite the table. If that reports a duplicate key, restore the table from a backup.",
      statement: names.rewrite)
  }

  private var rowOfPartitionedTable: IntegrityProblem {
    IntegrityProblem(
      .partitionBound, table.name, "Some rows are stored in the partitioned table itself, where no query sees them.",
      remedy: "Detach the partitions, create the partitioned table again, and attach them.")
  }
}

extension TableDescriptor {
  /// The table without indexes, checks, NOT NULL and generated columns. One rule can then be added, and be bound and evaluated by
  /// the same code as for a write.
  var withoutRules: TableDescriptor {
    var bare = self
    bare.indexes = []
    bare.checks = []
    bare.columns = columns.map { column in
      var plain = column
      plain.isNotNull = false
      plain.generation = nil
      return plain
    }
    return bare
  }
}
