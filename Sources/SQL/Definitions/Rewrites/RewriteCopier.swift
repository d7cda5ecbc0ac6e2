import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Copies the existing rows of a table to its `RewriteTarget`, and compares the result (Docs/Internals/Mirrored-writes.md).
///
/// Each call is one step at read committed, and can be repeated. A step of the copy needs a transaction of its own. It has the two methods
/// of a `ConcurrentIndexBuild`, between which `BackfillPace` chooses:
///
/// - A *load* reads rows at a snapshot, and its commit validates their range. No error of a load is final.
/// - The other method locks the rows that have no copy. Its errors are final, except for 55P03.
///
/// Either way, a step commits only if its rows are still the latest. It therefore never overwrites a newer copy, or revives a deleted row.
package struct RewriteCopier {
  /// Where the next step starts. It has no id of a stored table, and so stays valid after a restore or a promotion.
  package struct Position: Codable, Equatable, Sendable {
    /// An index into `MirrorComparison.parts`. The copy reads only the first.
    fileprivate var part = 0
    /// The lowest key that remains, without the prefix of its stored table.
    fileprivate var key: [UInt8] = []
  }

  package struct Step {
    /// The source's rows that the step has passed, and their size with their large values. Both are 0 while a comparison reads
    /// the destinations.
    package var rows: Int
    package var bytes: Int
    /// The rows or entries that the step has read, in any part.
    package var scannedRows: Int
    /// Nil if this source is done.
    package var next: Position?
  }

  /// The rows at the start of a range.
  private struct Page {
    var rows: [KeyedRow] = []
    var bytes = 0
    var rest: KeyRange?
  }

  private let session: SessionState
  private var transaction: SQLTransaction { session.transaction }

  /// A step ends with the row that takes it beyond this size, because writers may have to wait for it.
  private static let stepBytesMax = 2 << 20

  package init(_ session: SessionState) { self.session = session }

  /// Throws 57014 if the table is gone or has lost its target, as do `copy` and `compare`.
  package func initialPace(of source: OID) throws -> BackfillPace {
    let table = try table(source)
    let hasInvertedIndex = table.destinationIndexes.contains { $0.method.isInverted }
    return try BackfillPace(
      for: transaction.layout(of: table), hasInvertedIndex: hasInvertedIndex, amortizesRoundTrips: !hasInvertedIndex,
      session)
  }

  /// Copies the next rows. Nil stands for the start of the source. An error about a row's values names the row.
  package func copy(_ step: BackfillPace.Step, of source: OID, from position: Position?) throws -> Step {
    try transaction.lockDescriptors([source])
    try transaction.confirmCatalogAtSnapshot()
    let table = try table(source)
    return try namingInErrors(table) { try copyPage(step, of: table, from: position) }
  }

  private func copyPage(_ step: BackfillPace.Step, of table: TableDescriptor, from position: Position?) throws -> Step {
    let layout = try transaction.layout(of: table)
    let start = position ?? Position()
    let copier = try MirrorCopier(from: table, session.statement)
    let locks = BackfillLocks(session)
    let page: Page
    switch step {
    case .load(let count):
      page = try read(layout, from: start, rowsMax: count, Self.loadValidation)
      try locks.waitingBriefly { try asOwner(of: table) { try copier.load(page.rows) } }
    case .lock(let count):
      page = try read(layout, from: start, rowsMax: count, .never)
      let rows = try lock(asOwner(of: table) { try rowsToLock(among: page.rows, copier) })
      func copyRows() throws {
        try asOwner(of: table) { try copier.copy(locked: rows, waitMilliseconds: BackfillLocks.briefMilliseconds) }
      }
      // `lock_timeout` includes the time of a request, and so also fails steps that meet no other transaction.
      if table.destinationIndexes.contains(where: { $0.conflicts != nil }) {
        try locks.waitingBriefly(copyRows)
      } else {
        try copyRows()
      }
    }
    return Step(
      rows: page.rows.count, bytes: page.bytes, scannedRows: page.rows.count,
      next: page.rest.map { Position($0, inPart: 0) })
  }

  /// Compares the next rows of the source with their copies, and afterwards those of the destinations with their sources. All sources of
  /// the job must have been copied. Throws XX001 if they differ.
  package func compare(_ source: OID, from position: Position?, rowsMax: Int) throws -> Step {
    try transaction.confirmCatalogAtSnapshot()
    let table = try table(source)
    return try namingInErrors(table) { try comparePage(of: table, from: position, rowsMax: rowsMax) }
  }

  private func comparePage(of table: TableDescriptor, from position: Position?, rowsMax: Int) throws -> Step {
    let start = position ?? Position()
    let comparison = try MirrorComparison(of: table, session.statement)
    let parts = comparison.parts
    guard parts.indices.contains(start.part) else { throw SQLError.invalidCatalog }
    let part = parts[start.part]
    let page = try read(comparison.layout(of: part), from: start, rowsMax: rowsMax, .never)
    try asOwner(of: table) {
      for first in stride(from: 0, to: page.rows.count, by: SQLLimits.batchRowsMax) {
        try comparison.compare(Array(page.rows[first...].prefix(SQLLimits.batchRowsMax)), of: part)
      }
    }
    let nextPart = start.part + 1 < parts.count ? Position(part: start.part + 1) : nil
    let next = page.rest.map { Position($0, inPart: start.part) } ?? nextPart
    guard case .source = part else { return Step(rows: 0, bytes: 0, scannedRows: page.rows.count, next: next) }
    return Step(rows: page.rows.count, bytes: page.bytes, scannedRows: page.rows.count, next: next)
  }

  private func table(_ oid: OID) throws -> TableDescriptor {
    precondition(transaction.storage.isolation == .readCommitted, "a step reads the latest rows")
    guard let table = transaction.catalog.table(oid), table.rewrite?.target != nil else {
      throw SQLError(.queryCanceled, "the table was dropped, or its rewrite was canceled")
    }
    return table
  }

  /// A job can have tables that its request does not name, and the error of an expression names no table.
  private func namingInErrors(_ source: TableDescriptor, _ body: () throws -> Step) throws -> Step {
    do { return try body() } catch var error as SQLError {
      let catalog = transaction.catalog
      let table = catalog.stored.logicalTable(of: source)
      let schema = catalog.schema(table.schema)?.name ?? ""
      error.message = "could not copy table \"\(schema).\(table.name)\" of role \"\(table.owner)\": \(error.message)"
      if error.isRaised || error.concernsRow {
        let advice =
          "Correct the row, or the conversion, index or constraint that fails for it. Then repeat the command."
        error.hint = error.hint.map { "\(advice) \($0)" } ?? advice
      }
      throw error
    }
  }

  private func asOwner<Result>(of table: TableDescriptor, _ body: () throws -> Result) throws -> Result {
    try session.authority.building(table.destinationIndexes, of: table, checks: table.destinationChecks, body)
  }

  private func read(_ layout: TableLayout, from position: Position, rowsMax: Int, _ validation: ReadValidation) throws
    -> Page
  {
    let whole = layout.wholeRange
    var page = Page(rest: KeyRange(lower: whole.lower + position.key, upper: whole.upper))
    while let range = page.rest, page.rows.count < rowsMax, page.bytes < Self.stepBytesMax {
      try session.checkInterrupt()
      let limit = min(rowsMax - page.rows.count, SQLLimits.batchRowsMax)
      let scanned = try transaction.storage.execute([.scan(range, limit: limit, validation)])[0].page
      page.rest = scanned.rest
      for row in scanned.rows {
        guard page.bytes < Self.stepBytesMax else {
          page.rest = KeyRange(lower: row.key, upper: range.upper)
          break
        }
        page.rows.append(row)
        page.bytes += try layout.pointers(in: row.row).reduce(row.key.count + row.row.count) { $0 + $1.byteCount }
      }
    }
    return page
  }

  private static var loadValidation: ReadValidation {
    #if PLANTED_BUGS
      if PlantedBug.rewriteCopyOverwrites.isPlanted || PlantedBug.rewriteCopyRevives.isPlanted { return .never }
    #endif
    return .always
  }

  /// The rows that writers change most often are also those that they hold most often. But such a row soon has a copy, which stays current.
  private func rowsToLock(among rows: [KeyedRow], _ copier: MirrorCopier) throws -> [KeyedRow] {
    #if PLANTED_BUGS
      if PlantedBug.rewriteCopyOverwrites.isPlanted || PlantedBug.rewriteCopyRevives.isPlanted { return rows }
    #endif
    return try copier.rowsWithoutCopy(among: rows)
  }

  private func lock(_ rows: [KeyedRow]) throws -> [KeyedRow] {
    let latest = try BackfillLocks(session).lock(rows)
    #if PLANTED_BUGS
      let existing = Set(latest.map { $0.key })
      if PlantedBug.rewriteCopyOverwrites.isPlanted { return rows.filter { existing.contains($0.key) } }
      if PlantedBug.rewriteCopyRevives.isPlanted { return latest + rows.filter { !existing.contains($0.key) } }
    #endif
    return latest
  }
}

extension RewriteCopier.Position {
  fileprivate init(_ rest: KeyRange, inPart part: Int) {
    self.init(part: part, key: Array(rest.lower.dropFirst(StateKey.rowPrefixBytes)))
  }
}

extension TableDescriptor {
  /// The secondary indexes of the first destination. The others have the same definitions.
  fileprivate var destinationIndexes: [IndexDescriptor] { rewrite?.target?.destinations[0].table.indexes ?? [] }

  /// The constraints that a copy may have to evaluate. Without a conversion it evaluates none.
  fileprivate var destinationChecks: [StoredExpression] {
    guard let target = rewrite?.target, !target.conversions.isEmpty else { return [] }
    return target.destinations[0].table.checks.map { $0.expression }
  }
}
