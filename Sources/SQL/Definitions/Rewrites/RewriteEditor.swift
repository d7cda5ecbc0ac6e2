import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// Makes the changes of the catalog with which an online rewrite starts and ends (Docs/Internals/Online-rewrites.md).
///
/// Each method runs its own transactions, so the session must have none. Each throws 55P03 if a lock is not available soon, and can then be
/// called again. `alongside` runs in the last transaction.
///
/// Invariants:
///
/// 1. A table is marked after its ancestors, and unmarked before them. So no writer uses storage that has been released.
/// 2. While any table of a job is marked, so is the one with the list of `members`, unless it has been dropped.
package struct RewriteEditor {
  private let session: SessionState
  private let database: DatabaseDescriptor

  /// How long one call tries to get its locks. It is in a queue only for a part of that time (`YieldingLock`).
  private static let lockTimeout = Nanoseconds.seconds(5)
  /// Limits any further wait while writers are excluded.
  private static let lockTimeoutWhileExcluding = Nanoseconds.milliseconds(250)

  private static let tableDropped = SQLError(.queryCanceled, "a table of the online rewrite has been dropped")
  private static let tableChanged = SQLError(
    .lockNotAvailable, "a table was changed while the online rewrite was starting")

  package init(_ session: SessionState, database: DatabaseDescriptor) {
    self.session = session
    self.database = database
  }

  /// Whether the job has marked its tables, and none of them has been dropped. It runs in the session's transaction.
  package func isIntact(job: OID) throws -> Bool {
    try session.transaction.confirmCatalog()
    return session.transaction.stored.members(ofRewrite: job)?.allSatisfy { $0.rewrite?.job == job } == true
  }

  /// With `isForOwnTables`, the change may concern marked tables, and must keep all foreign keys.
  private func change<Result>(isForOwnTables: Bool = true, _ body: (SchemaEditor) throws -> Result) throws -> Result {
    defer { session.node.lockTimeoutOverride = nil }
    return try session.inOwnTransaction(on: database) {
      session.node.lockTimeoutOverride = Self.lockTimeout
      var editor = SchemaEditor(session)
      editor.isOnlineRewrite = isForOwnTables
      try editor.begin("ALTER TABLE")
      return try editor.changingCatalog { try body(editor) }
    }
  }

  /// Locks the objects of each round in turn, and updates the catalog.
  private func lock(_ rounds: [[OID]], awaiting others: [OID], _ editor: SchemaEditor) throws {
    try editor.transaction.lockYielding(rounds, editor.schemaLock.mode, awaiting: others)
    session.node.lockTimeoutOverride = Self.lockTimeoutWhileExcluding
    try editor.refresh()
  }

  /// Locks one table after its ancestors, as writers do, and changes it if it still exists.
  ///
  /// The ancestors get a new revision. A statement that names one of them then finds the change before it has written any row.
  private func update(_ oid: OID, _ editor: SchemaEditor, _ edit: (inout TableDescriptor) throws -> Void) throws {
    let catalog = editor.names.catalog
    let ancestors: [OID] = catalog.table(oid).map(catalog.stored.ancestors)?.reversed().map { $0.oid } ?? []
    let path = ancestors + [oid]
    try lock(path.map { [$0] }, awaiting: Array(path.dropFirst()), editor)
    guard var table = editor.names.catalog.table(oid) else { return }
    try edit(&table)
    try editor.save(.table(table))
    for ancestor in ancestors { try editor.updateTable(ancestor) { $0.revision &+= 1 } }
  }

  // MARK: - Starting

  /// Creates the new storage, and marks the tables one by one. From then on, their writers maintain that storage. Returns the sources.
  ///
  /// `confirm` ends each transaction that marks or unmarks a table. It must throw if the job has ended or has left this phase.
  ///
  /// Throws the errors and the obstacles of `RewritePlanner`, or 57014 if a table has been dropped. The caller then abandons the job.
  package func start(
    _ order: RewriteJob.Order, job: OID, confirmingBy confirm: () throws -> Void, alongside: () throws -> Void
  ) throws -> [OID] {
    let request = order.request
    if request.namedTables.contains(where: { $0 >= TableDescriptor.firstImplicitOID }) {
      // A registration also changes the table's dependents, which another job may have marked.
      try change(isForOwnTables: false) { editor in
        _ = try design(order, job: job)
        try TableRegistrar(editor).registerTables(among: request.namedTables)
      }
    }
    let planned = try session.inOwnTransaction(on: database) { try design(order, job: job) }
    let members = planned.members.map { RewriteMember($0.table) }
    for member in planned.members where member.table.isImplicit {
      throw SchemaEditor(session).lacksDescriptor(for: "rewriting table \"\(member.table.name)\"")
    }
    // An earlier attempt has marked some tables according to definitions that have changed since.
    let earlier = try session.inOwnTransaction(on: database) {
      session.transaction.stored.members(ofRewrite: job)?.first?.rewrite?.members
    }
    if let earlier, earlier != members { try unmarkTables(of: job, confirmingBy: confirm) }
    for (position, member) in planned.members.enumerated() where earlier != members || member.table.rewrite == nil {
      var mark = PendingRewrite(job: job)
      if position == 0 { mark.members = members }
      if members.count > 1 { mark.gate = job }
      if member.rejectsDependents { mark.rejectsDependents = true }
      try change { editor in
        try add(mark, to: member, editor)
        try confirm()
      }
    }
    // Until its marking, a table could still get new dependents and partitions.
    return try session.inOwnTransaction(on: database) {
      let current = try design(order, job: job)
      guard current.members.map({ RewriteMember($0.table) }) == members, try isIntact(job: job) else {
        throw Self.tableChanged
      }
      try alongside()
      return current.plan.sources
    }
  }

  private func design(_ order: RewriteJob.Order, job: OID) throws -> RewriteDesign {
    let stored = session.transaction.stored
    if stored.members(ofRewrite: job) == nil, stored.markedTables.contains(where: { $0.rewrite?.job == job }) {
      throw Self.tableDropped
    }
    let design: RewriteDesign
    do {
      design = try session.transaction.backdated(to: order.context.time) {
        try RewritePlanner(session).design(order.request, job: job)
      }
    } catch let error as SQLError where error.state == .undefinedTable {
      throw Self.tableDropped
    }
    try design.plan.requireNoObstacles()
    return design
  }

  private func add(_ initial: PendingRewrite, to member: RewriteDesign.Member, _ editor: SchemaEditor) throws {
    let oid = member.table.oid
    guard editor.names.catalog.table(oid)?.rewrite?.job != initial.job else { return }
    var mark = initial
    // The storage is created before the table is locked, but not for as long as an old transaction would prevent that lock.
    if let recipe = member.recipe {
      let key = try editor.transaction.catalogTable().key(.object(oid))
      try editor.transaction.storage.execute([.awaitHolders(key, editor.schemaLock.mode)])
      let builder = SuccessorBuilder(editor, isTrial: false)
      var (successors, target) = try recipe(builder)
      for position in successors.indices { successors[position].rewrite = nil }
      mark.outcome = RewriteOutcome(successors: successors, dropped: member.dropped, storage: builder.storage)
      if member.builtWith == oid { mark.target = target.take() }
      mark.outcome?.targetBelow = target
    }
    try update(oid, editor) { table in
      if let other = table.rewrite?.job {
        throw other == mark.job ? Self.tableChanged : SQLError.beingRewritten(table, by: other)
      }
      guard RewriteMember(table) == RewriteMember(member.table) else { throw Self.tableChanged }
      if let ancestor = member.builtWith, ancestor != oid {
        guard let target = editor.names.catalog.table(ancestor)?.rewrite?.outcome?.targetBelow else {
          throw Self.tableChanged
        }
        mark.target = target
      }
      table.rewrite = mark
    }
    guard editor.names.catalog.table(oid) != nil else { throw Self.tableDropped }
  }

  // MARK: - Ending

  /// Gives all tables of the job their new storage and definitions, in one transaction that reads no rows. All rows must have been copied.
  ///
  /// Throws 57014 if a table has been dropped, 42501 unless the current role owns the tables, or the errors of `RewriteExchange.apply`.
  package func exchange(_ request: RewriteRequest, job: OID, alongside: () throws -> Void) throws {
    try widenSequences(job: job)
    let (transaction, analyzed) = try change { editor in
      let members = try tables(of: job, editor)
      var exchange = RewriteExchange(of: members, editor)
      try exchange.prepare()
      try FeedCoverage(editor.node).extend(toDatabaseOf: members)
      let oids = members.map { $0.oid }
      let roots = members.filter { $0.partitionOf == nil }.map { $0.oid }
      try lock(members.count > 1 ? [[job], oids] : [oids], awaiting: members.count > 1 ? roots : [], editor)
      // An attempt to start may have been abandoned and repeated meanwhile, with other storage.
      let locked = try tables(of: job, editor)
      guard locked.map({ $0.rewrite?.outcome?.storage }) == members.map({ $0.rewrite?.outcome?.storage }) else {
        throw Self.tableChanged
      }
      try exchange.apply(to: locked)
      try alongside()
      return (editor.transaction, exchange.tablesToAnalyze)
    }
    transaction.noteCommitted(rows: analyzed)
  }

  private func tables(of job: OID, _ editor: SchemaEditor) throws -> [TableDescriptor] {
    guard try isIntact(job: job), let members = editor.transaction.stored.members(ofRewrite: job) else {
      throw Self.tableDropped
    }
    for table in members where table.partitionOf == nil { try editor.requireOwnership(of: table) }
    return members
  }

  /// Gives the sequences of widened columns their new type, each in its own transaction. A transaction may lock a sequence before the gate, so
  /// the exchange itself must not wait for one.
  private func widenSequences(job: OID) throws {
    let narrow = try session.inOwnTransaction(on: database) {
      let editor = SchemaEditor(session)
      return RewriteExchange(of: try tables(of: job, editor), editor).sequencesToWiden
    }
    for (oid, type) in narrow {
      try change { editor in
        try lock([[oid]], awaiting: [], editor)
        guard let sequence = editor.names.catalog.relation(oid) else { return }
        try editor.alterSequence(
          editor.qualifiedName(sequence), [Syntax.Option(name: "as", values: [type.name], location: -1)], ifExists: true
        )
      }
    }
  }

  /// Unmarks the tables of the job one by one, and releases the new storage. It needs no rights, and does nothing if no table is marked.
  package func abandon(job: OID, alongside: () throws -> Void) throws {
    try unmarkTables(of: job) {}
    try session.inOwnTransaction(on: database, alongside)
  }

  private func unmarkTables(of job: OID, confirmingBy confirm: () throws -> Void) throws {
    while let oid = try session.inOwnTransaction(on: database, { nextToUnmark(job: job) }) {
      try change { editor in
        let editor = editor.locking(.againstWriters)
        try update(oid, editor) { table in
          guard table.rewrite?.job == job else { return }
          try editor.discardStorage(table.rewrite.take()?.outcome?.storage ?? [])
        }
        try confirm()
      }
    }
  }

  private func nextToUnmark(job: OID) -> OID? {
    let stored = session.transaction.stored
    let ranked = stored.markedTables.filter { $0.rewrite?.job == job }.map { table in
      (oid: table.oid, rank: table.rewrite?.members == nil ? stored.ancestors(of: table).count : -1)
    }
    return ranked.max { $0.rank < $1.rank }?.oid
  }
}

extension SchemaEditor {
  /// Releases stored tables that no table has ever had. Unlike `releaseStorage`, it keeps nothing for reads of the past.
  func discardStorage(_ names: [String]) throws {
    for id in names.compactMap({ StorageName.parse($0)?.id }) { try write(.claim(id), nil) }
  }
}
