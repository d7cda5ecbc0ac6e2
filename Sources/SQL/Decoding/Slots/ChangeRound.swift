import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Collects the changes between two checkpoints, and returns them by transaction, phase, stored table and key. That order does not
/// depend on the shards, or on where the checkpoints fall.
///
/// A transaction can have any size, so the rows spill to disk. The feed limits the number of transactions.
final class ChangeRound {
  /// Deletions free unique values, and insertions take them. In the phase `records`, `after` has the bytes of a `ChangeRecordPage`.
  enum Phase: UInt8 { case catalog, records, deletions, updates, insertions }

  struct Commit {
    let timestamp: Timestamp
    let time: DateTime
    var changeCount = 0
    var hasRecords = false
  }

  private struct Source {
    let table: Table
    let isCatalog: Bool
    /// The entries of an index are only counted. Those of an index that is newer than the round's start are sorted needlessly.
    let isIndex: Bool
  }

  private struct UpdatedTable: Hashable {
    let timestamp: Timestamp
    let table: TableID
  }

  private let catalog: StoredCatalog
  private let statement: StatementContext
  private let spool: SortedSpool
  private let memory: MemoryReservation
  /// The dictionaries are never iterated.
  private var sources: [TableID: Source] = [:]
  private var tablesByName: [Name: TableID] = [:]
  private var updateCounts: [UpdatedTable: Int] = [:]
  private var commitPositions: [Timestamp: Int] = [:]
  /// After `finish`, those that have not been taken, last first.
  private var commits: [Commit] = []
  private var changeCount = 0
  private var upcoming: (change: RowChange, phase: UInt8)?

  /// The memory of a commit or a count, in bytes.
  private static let entryBytes = 96

  /// `catalog` is the one at the round's start.
  init(catalog: StoredCatalog, _ statement: StatementContext) {
    self.catalog = catalog
    self.statement = statement
    spool = SortedSpool(width: RowChange.spooledWidth, statement)
    memory = MemoryReservation(statement.memory)
  }

  // MARK: - Collecting

  /// Throws 53200 or 53100.
  func add(_ change: RowChange, in table: Table, at time: DateTime) throws {
    let position = commitPositions[change.timestamp] ?? commits.count
    if position == commits.count {
      try memory.resize(to: Self.entryBytes * (commits.count + updateCounts.count))
      commitPositions[change.timestamp] = position
      commits.append(Commit(timestamp: change.timestamp, time: time))
    }
    let count = try change.countedChanges()
    commits[position].changeCount += count
    changeCount += count
    if let note = change.note {
      commits[position].hasRecords = true
      return try add(ChangeRecordPage(text: note), at: change.timestamp)
    }
    let source = sources[table.id] ?? addSource(table)
    let phase = change.phase
    if phase == .updates { updateCounts[UpdatedTable(timestamp: change.timestamp, table: table.id), default: 0] += 1 }
    if !source.isIndex { try spool.append(change.spooled(in: source.isCatalog ? .catalog : phase)) }
  }

  /// The pages are sorted by their numbers, in whichever tables their notes were.
  private func add(_ page: ChangeRecordPage, at timestamp: Timestamp) throws {
    var order: [UInt8] = []
    order.appendBigEndian(page.list)
    order.appendBigEndian(page.number)
    let change = RowChange(table: TableID(0), key: order, timestamp: timestamp, after: page.bytes)
    try spool.append(change.spooled(in: .records))
  }

  private func addSource(_ table: Table) -> Source {
    let isIndex = catalog.table(owning: table.name).map { $0.storage !== table.name } ?? false
    let source = Source(table: table, isCatalog: KeyValueTable.isMetadata(table.name), isIndex: isIndex)
    sources[table.id] = source
    tablesByName[Name(table.name)] = table.id
    return source
  }

  /// Sorts the changes, and returns the number of LSNs that they take.
  func finish() throws -> UInt64 {
    guard !commits.isEmpty else { return 0 }
    statement.charge(work: 4 * commits.count)
    commits.sort { $0.timestamp > $1.timestamp }
    try spool.finish()
    try advance()
    return LogNumbering.lsnCount(transactions: commits.count, changes: changeCount)
  }

  // MARK: - Reading

  /// All changes of the previous transaction must have been taken.
  func takeCommit() -> Commit? { commits.popLast() }

  /// Returns a transaction's next change, unless that belongs to a later phase.
  func takeChange(of commit: Commit, through phase: Phase) throws -> RowChange? {
    guard let next = upcoming, next.change.timestamp == commit.timestamp, next.phase <= phase.rawValue else {
      return nil
    }
    try advance()
    return next.change
  }

  /// Returns the stored table of a transaction's next change, which stays in the round. Returns nil after its last change.
  func nextTable(of commit: Commit) -> Table? {
    guard let next = upcoming, next.change.timestamp == commit.timestamp else { return nil }
    return table(next.change.table)
  }

  private func advance() throws {
    try statement.checkInterrupt()
    upcoming = try spool.next().map { (RowChange(spooled: $0), $0[0].bytes[RowChange.phaseOffset]) }
  }

  func table(_ id: TableID) -> Table? { sources[id]?.table }

  /// Returns the number of keys in a stored table that a transaction has overwritten.
  func updateCount(in storage: String, of commit: Commit) -> Int {
    tablesByName[Name(storage)].flatMap { updateCounts[UpdatedTable(timestamp: commit.timestamp, table: $0)] } ?? 0
  }
}

// A spooled change has three values: `timestamp 8 | phase 1 | table 4 | key`, the old row and the new row.
extension RowChange {
  static var spooledWidth: Int { 3 }
  fileprivate static var phaseOffset: Int { 8 }
  private static var keyOffset: Int { 13 }

  /// The phase of a row's net effect.
  var phase: ChangeRound.Phase { after == nil ? .deletions : before == nil ? .insertions : .updates }

  func spooled(in phase: ChangeRound.Phase) -> [Datum] {
    var order: [UInt8] = []
    order.reserveCapacity(Self.keyOffset + key.count)
    order.appendBigEndian(timestamp.rawValue)
    order.append(phase.rawValue)
    order.appendBigEndian(table.rawValue)
    order += key
    let old: Datum = before.map { .bytes($0) } ?? .null
    let new: Datum = after.map { .bytes($0) } ?? .null
    return [.bytes(order), old, new]
  }

  init(spooled row: [Datum]) {
    let order = row[0].bytes
    let timestamp: UInt64 = order.withBytes { $0.bigEndian(0) }
    let table: UInt32 = order.withBytes { $0.bigEndian(Self.phaseOffset + 1) }
    self.init(
      table: TableID(table), key: Array(order[Self.keyOffset...]), timestamp: Timestamp(timestamp),
      before: row[1].isNull ? nil : row[1].bytes, after: row[2].isNull ? nil : row[2].bytes)
  }
}
