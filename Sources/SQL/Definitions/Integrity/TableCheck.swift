import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Checks one table at the snapshot of the session's transaction, one page at a time.
///
///     start ─► rows ─► for each index: entries ───────────────────────────────────► chunks ─► finished
///                                         └─ differs ─► missing ─► extra entries ─┘
///
/// A healthy table and each of its indexes are thus read once, in key order. Stored rows are read directly, so row security does not
/// apply. All expressions are bound and evaluated under the owner's authority.
///
/// Invariant: a page changes the `TableProgress` completely or not at all, so the check can continue after any error.
struct TableCheck {
  enum Outcome {
    /// The table is finished, or the time is over.
    case paused
    /// An error has been reported, and may have ended the transaction.
    case needsNewTransaction
  }

  private let table: TableDescriptor
  private let session: CheckSession
  private let names: TableNames
  private let deadline: Instant
  private var transaction: SQLTransaction { session.transaction }
  private var hasTime: Bool { session.node.host.now < deadline }

  /// The node also limits a page by its size.
  private static var pageRowsMax: Int { SQLLimits.batchRowsMax }

  init(_ table: TableDescriptor, _ session: CheckSession, until deadline: Instant) {
    self.table = table
    self.session = session
    self.deadline = deadline
    names = TableNames(table, session)
  }

  /// Makes progress even after the deadline. Throws only an error that `interruptsCheck`.
  func advance(_ progress: inout TableProgress) throws -> Outcome {
    guard progress.isConsistent(with: table) else { throw IntegrityService.malformed }
    // The node enforces the whole definition of an implicit table.
    guard !table.isImplicit else { return end(&progress) }
    do {
      guard try !session.hasLostStorage(of: table) else {
        progress.report = CheckReport()
        progress.report.add(IntegrityNote(.replaced, "The table was dropped or rewritten during the check."))
        return end(&progress)
      }
      if case .start = progress.phase { progress = try checkingStorage(progress) }
      if case .finished = progress.phase { return .paused }
      try session.authority.checking(table) { try readPages(&progress) }
      return .paused
    } catch let failure as Rule.Failure {
      progress.skipped.append(failure.rule.name)
      progress.report.add(failure.note)
    } catch let error as SQLError where !error.interruptsCheck {
      // The table has lost its named storage since the test above.
      if error.state == .snapshotTooOld { return .needsNewTransaction }
      if error.isShardLost {
        progress.report.problems.append(lostStorage("Some rows or index entries were lost with their shard."))
      } else {
        progress.report.add(IntegrityNote(unchecked: "The table", because: error))
      }
      progress.begin(.finished)
    }
    return .needsNewTransaction
  }

  private func end(_ progress: inout TableProgress) -> Outcome {
    progress.begin(.finished)
    return .paused
  }

  // MARK: - Storage

  /// Confirms that each stored table of the descriptor exists, and that a claim protects it from `StorageSweeper`.
  private func checkingStorage(_ initial: TableProgress) throws -> TableProgress {
    var progress = initial
    progress.begin(.rows)
    for index in [nil] + table.indexes.map({ Optional($0) }) {
      if table.storedTable(of: index, in: session.node.directory) == nil {
        guard !session.node.isStandby else { throw SQLError(.serializationFailure, "the standby is creating a table") }
        if let index {
          progress.report.problems.append(
            rebuild(index, .missingStorage, "The storage of the \(Rule(index).name) is missing."))
          progress.skipped.append(Rule(index).name)
        } else {
          progress.report.problems.append(lostStorage("The storage of the table is missing."))
          progress.begin(.finished)
        }
      } else if try !isClaimed(index?.storage ?? table.storage) {
        progress.report.problems.append(unclaimed(index))
      }
    }
    if let problem = try problemOfRewriteStorage() { progress.report.problems.append(problem) }
    return progress
  }

  /// The rewrite compares the rows in its new storage itself.
  private func problemOfRewriteStorage() throws -> IntegrityProblem? {
    let subject = "A stored table of the table's online rewrite"
    let remedy = "Cancel the rewrite, and start it again."
    for storage in table.rewrite?.target?.storage ?? [] {
      if session.node.directory.table(named: storage) == nil { try session.node.perform(.refreshDirectory) }
      guard session.node.directory.table(named: storage) != nil else {
        guard !session.node.isStandby else { throw SQLError(.serializationFailure, "the standby is creating a table") }
        return IntegrityProblem(.missingStorage, table.name, "\(subject) is missing.", remedy: remedy)
      }
      if try !isClaimed(storage) {
        let message = "\(subject) is not recorded as being in use, and will be removed automatically."
        return IntegrityProblem(.unclaimedStorage, table.name, message, remedy: remedy)
      }
    }
    return nil
  }

  private func isClaimed(_ storage: String) throws -> Bool {
    guard let id = StorageName.parse(storage)?.id else { return true }
    return try transaction.storage.get([transaction.catalogTable().key(.claim(id))])[0] != nil
  }

  private func lostStorage(_ message: String) -> IntegrityProblem {
    IntegrityProblem(.missingStorage, table.name, message, remedy: "Drop the table, and restore it from a backup.")
  }

  private func rebuild(_ index: IndexDescriptor, _ kind: IntegrityProblem.Kind, _ message: String) -> IntegrityProblem {
    // A concurrent build would let writers fail on the old storage.
    let statement = "REINDEX INDEX \(names.qualified(index.name, in: table.schema));"
    return IntegrityProblem(kind, index.name, message, remedy: "Rebuild the index.", statement: statement)
  }

  private func unclaimed(_ index: IndexDescriptor?) -> IntegrityProblem {
    let message = "is not recorded as being in use, and will be removed automatically."
    if let index { return rebuild(index, .unclaimedStorage, "The storage of the \(Rule(index).name) \(message)") }
    return IntegrityProblem(
      .unclaimedStorage, table.name, "The storage of the table \(message)", remedy: "Rewrite the table at once.",
      statement: names.rewrite)
  }

  // MARK: - Pages

  private func readPages(_ progress: inout TableProgress) throws {
    let layout = try transaction.layout(of: table)
    let rows = try RowRules(layout, skipping: progress.skipped, session)
    repeat {
      var next = progress
      try readPage(&next, layout, rows)
      progress = next
      session.notices.pending = []
      if case .finished = progress.phase { return }
    } while hasTime
  }

  private func readPage(_ progress: inout TableProgress, _ layout: TableLayout, _ rows: RowRules) throws {
    switch progress.phase {
    case .rows:
      let isLast = try scan(
        layout.wholeRange, &progress, begin: rows.beginPage, visit: rows.check, finish: rows.finishPage)
      guard isLast else { return }
      progress.report.problems += try rows.sequences.problems(given: progress.extremes)
      progress.begin(phase(fromIndex: 0, rows))
    case .entries(let position), .missingEntries(let position), .extraEntries(let position):
      guard let index = rows.indexes[position] else { return progress.begin(phase(fromIndex: position + 1, rows)) }
      guard try compare(index, &progress, layout) else { return }
      progress.comparedIndexes += 1
      progress.begin(phase(fromIndex: position + 1, rows))
    case .chunks:
      let isLast = try scan(TableLayout.chunkRange(of: layout.stored.id), &progress) { chunk, progress in
        progress.chunkBalance -= 1
        progress.chunkDigest &-= EntryDigest.hash(chunk.key)
      }
      guard isLast else { return }
      if progress.chunkDigest != 0, !progress.hasUnreadableRows {
        progress.report.problems.append(strayChunks(progress))
      }
      progress.begin(.finished)
    case .start, .finished: preconditionFailure("the phase has a range")
    }
  }

  private func phase(fromIndex first: Int, _ rows: RowRules) -> TableProgress.Phase {
    if let position = rows.indexes[first...].firstIndex(where: { $0 != nil }) { return .entries(position) }
    return table.typedStorage == nil ? .chunks : .finished
  }

  /// Reads a page of one of the phases of an index. Returns true if the index is finished.
  private func compare(_ index: IndexCheck, _ progress: inout TableProgress, _ layout: TableLayout) throws -> Bool {
    switch progress.phase {
    case .entries(let position):
      guard try scan(index.range, &progress, visit: index.subtract) else { return false }
      if progress.digests[position].isZero { return true }
      progress.begin(.missingEntries(position))
    case .missingEntries(let position):
      guard try scan(layout.wholeRange, &progress, visit: index.lookUpEntries, finish: index.finishLookups) else {
        return false
      }
      progress.begin(.extraEntries(position))
    default: return try scan(index.range, &progress, visit: index.lookUpRow)
    }
    return false
  }

  /// Visits the next page of a range, or a part of it if the time is over. Returns true at the end of the range.
  private func scan(
    _ range: KeyRange, _ progress: inout TableProgress, begin: ([KeyedRow]) -> Void = { _ in },
    visit: (KeyedRow, inout TableProgress) throws -> Void,
    finish: (inout TableProgress) throws -> Void = { _ in }
  ) throws -> Bool {
    let resumed = range.lower.prefix(StateKey.rowPrefixBytes) + progress.position
    let rest = KeyRange(lower: progress.position.isEmpty ? range.lower : Array(resumed), upper: range.upper)
    let page = try transaction.storage.execute([.scan(rest, limit: Self.pageRowsMax, .never)])[0].page
    var next = page.rest?.lower
    session.node.leaveLane()
    begin(page.rows)
    for (number, row) in page.rows.enumerated() {
      guard number == 0 || hasTime else {
        next = row.key
        break
      }
      try visit(row, &progress)
    }
    try finish(&progress)
    progress.position = Array(next?.dropFirst(StateKey.rowPrefixBytes) ?? [])
    return next == nil
  }

  private func strayChunks(_ progress: TableProgress) -> IntegrityProblem {
    let message =
      progress.chunkBalance < 0
      ? "The table has chunks of large values to which no row points."
      : "Some rows share the chunks of a large value, or point to those of a dropped column that are missing."
    var problem = IntegrityProblem(
      .strayChunks, table.name, message, remedy: "Rewrite the table.", statement: names.rewrite)
    problem.count = abs(progress.chunkBalance)
    return problem
  }
}
