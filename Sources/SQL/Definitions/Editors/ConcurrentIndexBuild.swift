import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// CREATE INDEX CONCURRENTLY and REINDEX CONCURRENTLY, in short transactions that let writers continue.
///
/// 1. The index is added as invalid. That commit waits for the table's older writers, and all later ones maintain the index.
/// 2. Each step writes the entries of some rows, which must not change before it commits.
/// 3. The index becomes valid. A rebuilt one takes the place of the original.
///
/// A step ensures that in one of two ways, between which `BackfillPace` chooses (Docs/Decisions/0184):
///
/// - A *load* reads the rows at a snapshot, and stores their entries as sorted runs. Its commit validates the range, and so fails if
///   a writer has committed first. A later writer locks the entries that it changes, and so waits for them.
/// - The other way locks the rows for share, and reads their latest versions. It is much slower, but only its errors are final.
///
/// The index of a distributed table has a copy in each partition. They are added, made valid and removed together, and filled one
/// after the other. Only the table's index has a record of the progress.
///
/// A build that fails removes its index. If it cannot, `StorageSweeper` does.
struct ConcurrentIndexBuild {
  private let session: SessionState
  private let database: DatabaseDescriptor

  private typealias Position = (storage: String, rest: KeyRange?)

  /// An index, and the table or partition that has it.
  private typealias Part = (index: OID, table: OID)

  private static let removed = SQLError(.objectNotInPrerequisiteState, "the index was dropped while it was being built")

  init(_ session: SessionState, database: DatabaseDescriptor) {
    self.session = session
    self.database = database
  }

  /// The session must have no transaction. The first one records the statement's `text` in the audit log.
  func run(_ definition: Syntax.Definition, text: String) throws {
    func start<Result>(_ body: (SchemaEditor) throws -> Result) throws -> Result {
      try change { editor in
        try editor.begin(definition.tag)
        return try AuditLog(session).recording(.schemaChange, definition.tag, statement: text) { try body(editor) }
      }
    }
    switch definition {
    case .createIndex(let syntax, let name, _, let ifNotExists):
      let created = try start { editor in
        let created = try IndexEditor(editor).create(syntax, on: name, ifNotExists: ifNotExists, fills: false)
        if let created {
          try report(
            IndexBuildProgress(table: created.table, processID: session.identity.processID, isRebuild: false),
            created.index)
        }
        return created
      }
      if let created { try complete(created.index, of: created.table, replacing: nil) }
    case .reindex(let object, _):
      let tables = try start { try IndexEditor($0).lockIndexesWithPartitions(of: object) }
      for (table, indexes) in tables {
        for index in indexes { try complete(addCopy(of: index.oid, in: table), of: table, replacing: index.oid) }
      }
    case .reindexAll(let container, let isDatabase, let isConcurrent):
      for name in try start({ try IndexEditor($0).indexedTables(in: container, isDatabase: isDatabase) }) {
        let table = Syntax.Object(kind: .table, name: name)
        do {
          if isConcurrent {
            try run(.reindex(table, isConcurrent: true), text: text)
          } else {
            try change { _ = try SchemaEditor($0.session).run(.reindex(table, isConcurrent: false)) }
          }
        } catch let error as SQLError where error.state == .undefinedTable {
          // The table has been dropped in the meantime.
        }
      }
    default: preconditionFailure("only indexes are built concurrently")
    }
  }

  private func change<Result>(removesStorage: Bool = false, _ body: (SchemaEditor) throws -> Result) throws -> Result {
    try session.inOwnTransaction(on: database) {
      let editor = SchemaEditor(session).locking(.besideWriters(removesStorage: removesStorage))
      return try editor.changingCatalog { try body(editor) }
    }
  }

  private func addCopy(of oid: OID, in table: OID) throws -> OID {
    try change { editor in
      var table = try editor.lockTable(table)
      guard var copy = table.indexes.first(where: { $0.oid == oid }) else { throw Self.removed }
      copy.name = try editor.claimName(nil, of: table, [copy.name], "ccnew")
      copy.oid = try editor.allocateOID()
      copy.constraint = nil
      copy.inheritedFrom = nil
      copy.isValid = false
      // The build does not compare the rows of an exclusion constraint or a deferrable key, so their meaning must not change.
      if copy.conflicts == nil { PatternConverter(editor).convert(&copy) }
      try IndexEditor(editor).add(copy, to: &table, fills: false)
      try editor.save(.table(table))
      try report(IndexBuildProgress(table: table.oid, processID: session.identity.processID, isRebuild: true), copy.oid)
      return copy.oid
    }
  }

  /// Progress is not part of the catalog's version.
  private func report(_ progress: IndexBuildProgress?, _ index: OID) throws {
    let storage = session.transaction.storage
    let key = try session.transaction.catalogTable().key(.build(index))
    _ = try storage.lock([key], SessionLock(.update))
    try storage.write([(key, progress.map { KeyValueTable.row($0.json) })])
  }

  private func complete(_ oid: OID, of table: OID, replacing original: OID?) throws {
    do {
      var progress = IndexBuildProgress(table: table, processID: session.identity.processID, isRebuild: original != nil)
      let filled: [Part] = try change { editor in
        let found = parts(of: oid, in: editor.transaction.catalog)
        guard !found.isEmpty else { throw Self.removed }
        return found
      }
      for part in filled { progress = try backfill(part, of: oid, progress) }
      try change(removesStorage: original != nil) { editor in
        let current = try lockParts(of: oid, editor)
        guard Set(current.map { $0.index }) == Set(filled.map { $0.index }) else { throw Self.removed }
        // An index must not be valid before its copies.
        for part in current.reversed() {
          try editor.updateTable(part.table) { try publish(part.index, in: &$0, replacing: original, editor) }
        }
        try report(nil, oid)
      }
    } catch {
      session.timer.stop()
      session.node.host.clearCancellation()
      do { try remove(oid, waits: true) } catch {
        session.node.engine.sweeps.add([.build(oid)], in: database)
        session.node.host.requestSweep()
      }
      throw error
    }
  }

  /// Returns an index and its copies in partitions, from the top down. The result is empty if the index has been dropped.
  private func parts(of oid: OID, in catalog: CatalogSnapshot) -> [Part] {
    guard case .index(_, let table)? = catalog.relation(oid) else { return [] }
    var found: [Part] = [(oid, table.oid)]
    guard table.isPartitioned else { return found }
    var family: Set<OID?> = [oid]
    for partition in catalog.stored.tables(below: table) {
      guard let copy = partition.indexes.first(where: { family.contains($0.inheritedFrom) }) else { continue }
      family.insert(copy.oid)
      found.append((copy.oid, partition.oid))
    }
    return found
  }

  private func lockParts(of oid: OID, _ editor: SchemaEditor) throws -> [Part] {
    guard case .index(_, let table)? = editor.names.catalog.relation(oid) else { return [] }
    _ = try editor.lockTable(table.oid)
    try editor.hierarchy.lockPartitions(below: table.oid)
    return parts(of: oid, in: editor.names.catalog)
  }

  private func publish(_ oid: OID, in table: inout TableDescriptor, replacing original: OID?, _ editor: SchemaEditor)
    throws
  {
    guard let position = table.indexes.firstIndex(where: { $0.oid == oid }) else { throw Self.removed }
    guard let original else { return table.indexes[position].isValid = true }
    let copy = table.indexes.remove(at: position)
    guard let place = table.indexes.firstIndex(where: { $0.oid == original }) else { throw Self.removed }
    try editor.releaseStorage(table.indexes[place].storage)
    table.indexes[place].takeEntries(of: copy)
  }

  /// Fills one part of the index `oid`, and returns the progress of the whole build.
  private func backfill(_ part: Part, of oid: OID, _ initial: IndexBuildProgress) throws -> IndexBuildProgress {
    var progress = initial
    var position: Position?
    var pace = try change { _ in try initialPace(for: part.index) }
    while position.map({ $0.rest != nil }) ?? true {
      let start = session.node.host.now
      var isRepeated = false
      do {
        (position, progress) = try change { _ in
          if exchange(&isRepeated, with: true), case .load = pace.next { pace.noteFailure() }
          return try run(pace.next, for: part, of: oid, from: position, progress)
        }
        pace.noteSuccess(after: session.node.host.now - start)
      } catch let error as SQLError {
        if case .lock(let rows) = pace.next, error.state != .lockNotAvailable || rows == 1 { throw error }
        try session.checkInterrupt()
        pace.noteFailure()
      }
    }
    return progress
  }

  private func initialPace(for oid: OID) throws -> BackfillPace {
    let transaction = session.transaction
    guard case .index(let index, let table)? = transaction.catalog.relation(oid) else { throw Self.removed }
    return try BackfillPace(for: transaction.layout(of: table), hasInvertedIndex: index.method.isInverted, session)
  }

  /// Writes the entries of the next rows. If the table was rewritten in the meantime, the build starts again.
  private func run(
    _ step: BackfillPace.Step, for part: Part, of oid: OID, from position: Position?, _ earlier: IndexBuildProgress
  )
    throws -> (Position, IndexBuildProgress)
  {
    let transaction = session.transaction
    try transaction.lockDescriptors([part.table])
    guard case .index(let index, let table)? = transaction.catalog.relation(part.index) else { throw Self.removed }
    let layout = try transaction.layout(of: table)
    let range = position.flatMap { $0.storage === table.storage ? $0.rest : nil } ?? layout.wholeRange
    let done: (rows: Int, rest: KeyRange?)
    switch step {
    case .load(let count):
      done = try BackfillLocks(session).waitingBriefly {
        try TableRebuilder(session).fill(index, of: table, in: range, rowsMax: count)
      }
    case .lock(let count):
      let page = try transaction.storage.execute([.scan(range, limit: count, .never)])[0].page
      let rows = try lock(page.rows)
      try TableRebuilder(session).addEntries(to: index, of: table, for: rows)
      done = (rows.count, page.rest)
    }
    var progress = earlier
    progress.rows += done.rows
    progress.steps += 1
    try report(progress, oid)
    return ((table.storage, done.rest), progress)
  }

  private func lock(_ rows: [KeyedRow]) throws -> [KeyedRow] {
    #if PLANTED_BUGS
      if PlantedBug.backfillWithoutLocks.isPlanted { return rows }
    #endif
    return try BackfillLocks(session).lock(rows)
  }

  /// Removes an index that is not valid, and the record of its build. Without `waits`, throws 55P03 if a step is running.
  func remove(_ oid: OID, waits: Bool) throws {
    try change { editor in
      try editor.lock([.build(oid)], SessionLock(.update, waits: waits))
      try report(nil, oid)
      let parts = try lockParts(of: oid, editor)
      guard case .index(let index, _)? = editor.names.catalog.relation(oid), !index.isValid else { return }
      for part in parts.reversed() {
        try editor.updateTable(part.table) { table in
          guard let position = table.indexes.firstIndex(where: { $0.oid == part.index }) else { return }
          try editor.releaseStorage(table.indexes.remove(at: position).storage)
        }
      }
    }
  }
}

/// How a step of a concurrent index build or of an online rewrite locks, so that it never makes a writer deadlock.
struct BackfillLocks {
  private let session: SessionState

  /// Deadlock detection ignores such a short wait, and so never aborts the writer because of it.
  static let briefMilliseconds: UInt16 = 20

  init(_ session: SessionState) { self.session = session }

  /// Runs `body`, which gets 55P03 if it has to wait for a writer more than briefly. After an error, the transaction must be rolled back.
  func waitingBriefly<Result>(_ body: () throws -> Result) throws -> Result {
    let timeout = try session.show("lock_timeout").value
    try session.set("lock_timeout", to: "\(Self.briefMilliseconds)ms", isLocal: true)
    let result = try body()
    try session.set("lock_timeout", to: timeout, isLocal: true)
    return result
  }

  /// Locks rows for share, and returns the latest versions of those that still exist. It waits only for a single row, and so holds no
  /// other one meanwhile. Throws 55P03.
  func lock(_ rows: [KeyedRow]) throws -> [KeyedRow] {
    let keys = rows.map(\.key)
    let latest = try session.transaction.storage.lock(keys, SessionLock(.share, waits: keys.count == 1))
    return zip(keys, latest).compactMap { key, row in row.map { KeyedRow(key: key, row: $0) } }
  }
}

extension BackfillPace {
  /// Creates the pace for the rows of a table. A load commits in two phases, which does not pay for a small table.
  ///
  /// - Parameter hasInvertedIndex: Whether a row has many entries.
  /// - Parameter amortizesRoundTrips: See the other initializer.
  init(for layout: TableLayout, hasInvertedIndex: Bool, amortizesRoundTrips: Bool = false, _ session: SessionState)
    throws
  {
    let least = min(session.statement.loadSettings.rowsMin, LoadSettings().rowsMin)
    let page = try session.transaction.storage.execute([.scan(layout.wholeRange, limit: 3 * least, .never)])[0].page
    self.init(
      loadSizes: least...(hasInvertedIndex ? 4 : 32) * least, onlyLocks: page.rest == nil,
      amortizesRoundTrips: amortizesRoundTrips)
  }
}
