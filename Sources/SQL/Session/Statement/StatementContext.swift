import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLFunctions
import FSSQLOptimizer
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables
import Synchronization

/// The state of one statement, and its view of the session.
///
/// The lower modules know it only by a protocol, and each sees no more than it needs:
///
///     functions              `FunctionContext`        settings, the clock, memory, interruptions
///     binder and optimizer   `PlanningContext`        also names and the table of functions
///     executor               `ExecutionEnvironment`   also the transaction's rows
///
/// A suspended portal or a cursor keeps its context after the context has left the `StatementStack`. Requests and checks of
/// privileges then use the stack's current context. The session must outlive every use of a context.
package final class StatementContext {
  /// How a statement reads rows by their keys.
  enum ReadMode {
    /// At the statement's or the transaction's snapshot.
    case snapshot
    /// The statement accesses one row at read committed, so that row's latest version is as good as a snapshot.
    case latest
    /// Like `latest`, but the node needs no transaction either, because nothing has been locked or written.
    case withoutTransaction
  }

  unowned(unsafe) let session: SessionState
  private unowned(unsafe) let node: NodeClient
  private unowned(unsafe) let settings: SessionSettings
  package let memory: MemoryAccount
  private let timer: StatementTimer
  private lazy var domainChecks = DomainChecks()

  package var counters = StatementCounters()
  /// Chosen by `SQLTransaction` for the statement's plan.
  var readMode = ReadMode.snapshot
  /// The table's owner, while the statement evaluates that table's stored expressions on the owner's behalf, or the owner of a
  /// function with SECURITY DEFINER.
  var actingOwner: String?
  /// See `RoutineCalls.tablesInUse`.
  var tablesInUse: [OID]?
  /// What the routines that the statement calls may change.
  package var routineAccess = RoutineAccess.everything
  /// While EXPLAIN ANALYZE runs: the shards that have been read. Iterated only where the order does not matter.
  package var shardsRead: Set<ShardID>?
  /// See `SessionRequest.freesSpace`.
  private(set) var freesSpace = false
  /// See `ExecutionEnvironment.locksLater`.
  package internal(set) var locksLater = false
  /// While this is the action of a foreign key: the statement that has caused it.
  var cause: StatementContext?
  /// While foreign keys are handled: the AFTER triggers of the statement and of the actions.
  private var triggerQueue: TriggerQueue?

  /// Whether the statement depends on options of `SessionRequest`, which direct calls lack.
  var needsRequests: Bool { freesSpace || shardsRead != nil }

  init(_ session: SessionState) {
    self.session = session
    node = session.node
    settings = session.settings
    memory = session.memory
    timer = session.timer
  }

  /// Makes this the context of a new statement. It inherits nothing that belongs to the enclosing statement's plan.
  func begin(inside enclosing: StatementContext) {
    counters = StatementCounters()
    if tablesInUse != nil { tablesInUse = nil }
    locksLater = false
    routineAccess = enclosing.routineAccess
    readMode = .snapshot
    actingOwner = enclosing.actingOwner
    shardsRead = enclosing.shardsRead
    freesSpace = enclosing.freesSpace
  }

  /// Runs a part of the statement. If it frees space, a full disk admits the metadata that its transactions write.
  package func freeingSpace<Result>(if frees: Bool = true, _ body: () throws -> Result) rethrows -> Result {
    let previous = exchange(&freesSpace, with: frees)
    defer { freesSpace = previous }
    return try body()
  }
}

extension StatementContext: FunctionContext {
  package var timeZone: SQLTimeZone { settings.current.timeZone }
  package var dateTimeStyle: DateTimeStyle { settings.current.dateTimeStyle }
  package var escapesBytes: Bool { settings.current.escapesBytes }
  package var extraFloatDigits: Int { settings.current.extraFloatDigits }
  package var letters: Letters { locale.letters }
  package var locale: TextLocale { session.workingDatabase.locale }
  package var sortsWithICU: Bool { session.workingDatabase.sortsWithICU }
  package var transactionTime: Int64 { session.transactionTime }
  package var statementTime: Int64 { timer.startTime }
  package var clockTime: Int64 { node.clockTime }
  package var patternVersion: PatternVersion { session.patternVersion }
  package var regularExpressions: RegularExpressionCache { session.regularExpressions }
  package var parsedArguments: ParsedArguments { session.parsedArguments }

  package func oid(named name: String, as type: SQLType) throws -> OID { try session.oid(named: name, as: type) }
  package func name(of oid: OID, as type: SQLType) throws -> String? { try session.name(of: oid, as: type) }
  package func check(_ value: Datum, against domain: UserType) throws {
    try domainChecks.check(value, against: domain, self)
  }
  package func withPatternVersion(_ version: PatternVersion, _ body: () throws -> Void) rethrows {
    guard version != patternVersion else { return try body() }
    let outer = exchange(&session.patterns.pinned, with: version)
    defer {
      session.patterns.pinned = outer
      // A routine in `body` has left the scope of the pinned version behind.
      session.nested.noteScope()
    }
    try body()
  }
  package func awaitLocks() throws { try session.currentTransaction?.storage.awaitLocks() }
  package func beginEffect() throws {
    try session.currentTransaction?.checkPreconditions()
    node.effects.noteRevocable()
  }
  package func random() -> UInt64 { node.host.random() }
  package func checkInterrupt() throws { try timer.check() }
  package func checkInterruptOccasionally() throws { try timer.checkOccasionally() }
  package func charge(work: Int) { timer.charge(work: work) }
  package func noteValue(bytes: Int) { timer.noteValue(bytes: bytes) }
  package func leaveLane() { timer.leaveLane() }
}

extension StatementContext: CatalogContext {
  package var postgresVersion: PostgresVersion { session.postgresVersion }
  package func systemTables(of version: PostgresVersion) -> SystemTableSet { session.systemTables(of: version) }

  /// Resolves names with the catalog at the statement's snapshot.
  package func names() throws -> NameResolver { try session.names() }
}

extension StatementContext: PlanningContext {
  package var database: DatabaseDescriptor { session.workingDatabase }
  package var cachedNames: NameResolver { session.cachedNames }
  package var functions: FunctionTable { node.engine.builtIns.functions }
  package var disabledMethods: PlanMethods { settings.current.disabledMethods }
  package var disabledRules: RuleSet { settings.current.disabledRules }
  package var readsPast: Bool { session.currentTransaction?.readsPast ?? false }
  package var validatesPlans: Bool { node.engine.validatesStrictly }
  package var nextIdentity: Function { Sequences.nextIdentity }
  package var currentRowKey: Function { Cursors.currentRowKey }
  package var systemColumns: SystemColumnFunctions { SessionSystemColumns.functions }
  package var routineInvoker: any RoutineInvoker { SessionRoutines() }
  package var testsCode: Bool { session.identity.authority.testsCode }

  package func policies(of table: TableDescriptor, for role: String?) throws -> [OID]? {
    try PolicySelector(session.access, settings, session.statement).policies(of: table, for: role)
  }
  package func oid(named name: String, as type: SQLType, using names: NameResolver) throws -> OID {
    try node.engine.builtIns.oid(named: name, as: type, using: names, session)
  }
  package func name(of oid: OID, as type: SQLType, using names: NameResolver) throws -> String? {
    try node.engine.builtIns.name(of: oid, as: type, using: names, session)
  }
  package var clusterVersion: ClusterVersion { node.directory.clusterVersion }

  package func require(_ version: ClusterVersion, for feature: String) throws {
    try node.require(version, for: feature)
  }

  package func isSuperuser() throws -> Bool { try session.access.allows(\.isSuperuser) }
  package func makeConstantEvaluator() -> ConstantEvaluator { Evaluator(ExecutionContext(self, parameters: [])).value }
}

extension StatementContext: ExecutionEnvironment {
  // Bind, change feeds and logical decoding evaluate expressions before any statement has opened a transaction.
  package var storage: StorageTransaction { session.openTransaction().storage }
  package var catalog: CatalogSnapshot { session.openTransaction().catalog }
  package var readsLatest: Bool { readMode != .snapshot }
  package var directoryGeneration: UInt64 { node.directoryGeneration }
  package var definitionPrinter: DefinitionPrinter { DefinitionPrinter(self, names: cachedNames) }
  package var freeMemoryBytes: Int { node.memory.availableBytes }
  package var spillDirectory: String? { node.engine.spillDirectory }
  package var spillSpace: MemoryPool { node.engine.spillSpace }
  package var temporaryFileLimit: Int? { settings.current.temporaryFileLimit }
  package var traffic: DataTraffic {
    get { node.traffic }
    set { node.traffic = newValue }
  }
  package var usesKernels: Bool { settings.current.usesKernels }
  package var parallelWorkers: (perScan: Int, perLane: Int) { settings.current.parallelWorkers }
  package var now: Instant { node.host.now }

  package func similarityThreshold(_ measure: Trigrams.Measure) throws -> Double {
    Double(try settings.current.get(measure.thresholdParameter).value) ?? 0
  }

  package var codeCache: CodeCache { node.engine.codeCache }

  package func integerSetting(_ name: String) throws -> Int { Int(try settings.current.get(name).value) ?? 1 }

  package var spillBytes: Int {
    spillDirectory == nil ? .max : min(settings.current.workMemory, node.memory.operationBytesMax)
  }

  package var largeValueSettings: LargeValueSettings { node.engine.largeValues.at(node.directory.clusterVersion) }

  package var changeRecorder: ChangeRecorder { RecordedChanges(session.openTransaction()).recorder }

  package func recordsChanges(of table: TableDescriptor, isPublished: Bool) -> Bool {
    // The table may have left its publication. Its later changes complete the versions of its earlier ones.
    if session.currentTransaction?.recorder?.hasDefinitions == true { return isPublished || table.isPublishable }
    let directory = node.directory
    guard isPublished || !directory.databasesDecodedWhole.isEmpty else { return false }
    return isPublished || table.isPublishable && directory.databasesDecodedWhole.contains(database.colocationGroup)
  }

  package var loadSettings: LoadSettings { node.engine.loads }

  package var hasSavepoints: Bool { session.transaction.savepointCount > 0 || storage.outer != nil }

  package func spansShards(_ tables: [TableDescriptor]) -> Bool {
    node.directory.spansShards(tables.lazy.map { $0.storage })
  }

  package func noteCrossedGroups() { node.hasCrossedGroups = true }
  package func noteUse(of table: TableID, inGroup group: TableID) { node.noteUse(of: table, inGroup: group) }

  package func planScan(ofLeaf leaf: TableDescriptor, in tree: PartitionTree, for whole: Scan) throws -> Scan {
    try LeafScanPlanner(tree).scan(of: leaf, for: whole, self)
  }

  package func switchToSnapshot() throws {
    readMode = .snapshot
    try session.transaction.expectCatalogAtSnapshot()
  }

  package func layout(of table: TableDescriptor, index: IndexDescriptor?) throws -> TableLayout {
    try session.openTransaction().layout(of: table, index: index)
  }

  /// Reads rows at the statement's snapshot. A statement that reads only one row needs no snapshot, and checks the catalog in
  /// the same request.
  package func get(_ keys: [[UInt8]]) throws -> [[UInt8]?] {
    let transaction = session.transaction
    switch readMode {
    case .snapshot: return try transaction.storage.get(keys)
    case .latest: return try transaction.storage.getLatest(keys)
    case .withoutTransaction:
      guard keys.count == 1 else { return try transaction.definitions.requestLatest(keys).map(\.row) }
      var row: [UInt8]?
      _ = try keys[0].withUnsafeBytes { key in try get(key) { row = Array($0) } }
      return [row]
    }
  }

  package func get(_ key: UnsafeRawBufferPointer, visit: (UnsafeRawBufferPointer) throws -> Void) throws -> Bool {
    let transaction = session.transaction
    switch readMode {
    case .snapshot: return try transaction.storage.get(key, visit: visit)
    case .latest: return try transaction.storage.getLatest(key, visit: visit)
    case .withoutTransaction:
      let isChecked = try transaction.isCatalogKnownToBeLatest()
      if isChecked, let isFound = try transaction.storage.getLatestDirectly(key, visit: visit) { return isFound }
      guard let row = try transaction.definitions.requestLatest([Array(key)], checksCatalog: !isChecked)[0].row else {
        return false
      }
      session.noteValue(bytes: row.count)
      try row.withUnsafeBytes(visit)
      return true
    }
  }

  package func read(_ table: SystemTableDescriptor, positions: [Int], keys: [SystemTableDescriptor.KeyValues]?) throws
    -> (vectors: [[Datum]], count: Int)
  {
    if let transaction = session.currentTransaction, transaction.readsPast {
      try PastAccess(session.access, transaction).checkRead(of: table)
    }
    return try node.engine.builtIns.read(table, positions: positions, keys: keys, session)
  }

  package func read(_ sequence: SequenceDescriptor) throws -> [Datum] {
    let counter = try Sequences.read(sequence, session.transaction)
    return [.int(counter.value), .int(0), .bool(counter.isUsed)]
  }

  package func nextRowID() -> (time: Int64, node: Int64) { nextRowIDs(count: 1) }

  package func nextRowIDs(count: Int) -> (time: Int64, node: Int64) {
    node.engine.nextRowIDs(count: count, at: statementTime)
  }

  package func usage(of relation: OID) -> UsageCounters {
    node.engine.monitor.usage.counters(of: relation, in: database.oid)
  }

  package func noteInserted(count: Int, into table: TableDescriptor) {
    node.effects.noteRevocable()
    session.transaction.changedRows.add(inserts: count, to: table.oid) { usage(of: table.oid) }
  }

  package func noteUpdated(count: Int, in table: TableDescriptor) {
    node.effects.noteRevocable()
    session.transaction.changedRows.add(updates: count, to: table.oid) { usage(of: table.oid) }
  }

  package func note(_ changes: [TableWriter.Change], of table: TableDescriptor) throws {
    // The executor may hold the writes back, but their foreign keys are noted now.
    node.effects.noteRevocable()
    let transaction = session.transaction
    var inserts = 0
    var deletes = 0
    for position in changes.indices {
      if case .none = changes[position].new { deletes += 1 } else if case .none = changes[position].old { inserts += 1 }
    }
    let updates = changes.count - inserts - deletes
    transaction.changedRows.add(inserts: inserts, updates: updates, deletes: deletes, to: table.oid) {
      usage(of: table.oid)
    }
    try transaction.foreignKeys.note(changes, of: table)
  }

  package func note(rowKeys: [[UInt8]], toCheckAgainst index: IndexDescriptor, of table: TableDescriptor) throws {
    // This precedes the write, and is no effect: the check reads the rows again, and skips those that do not exist.
    try session.transaction.foreignKeys.note(ConflictCheck(session).event(for: rowKeys, in: index, of: table))
  }

  package func prefetch(for changes: [TableWriter.Change], of table: TableDescriptor) -> Prefetch {
    session.transaction.foreignKeys.prefetch(for: changes, of: table)
  }

  package func lockLater(_ locks: [PendingLock], as purpose: PendingLock.Purpose) throws -> Bool {
    let context = session.nested.errorContext()
    var located = locks
    for position in located.indices { located[position].error?.context = context }
    return try storage.lockLater(located, as: purpose)
  }

  package func finishWrites(firing queue: TriggerQueue?) throws {
    guard cause == nil else { return }
    let transaction = session.transaction
    triggerQueue = queue
    defer { triggerQueue = nil }
    try transaction.foreignKeys.finishStatement()
    if let triggerQueue { try session.nested.confirmingLocks { try transaction.triggers.fire(triggerQueue) } }
  }

  package var planning: any PlanningContext { self }

  package func lock(partition: TableDescriptor, _ mode: LockMode) throws {
    // The partitioned table is locked first.
    try session.transaction.checkPreconditions()
    try session.transaction.lock(partition: partition, mode)
  }

  package func lock(partitions: [TableDescriptor], _ mode: LockMode) throws {
    try session.transaction.checkPreconditions()
    try session.transaction.lock(partitions: partitions, mode)
  }

  package func movingRow(to new: [Datum], within table: TableDescriptor, _ delete: () throws -> Void) rethrows {
    let checks = session.transaction.foreignKeys
    checks.movedRow = (table.oid, new)
    defer { checks.movedRow = nil }
    try delete()
  }

  package func noteMoved(rowKeys: [[UInt8]]) throws {
    try MovedRows(in: session.transaction.catalogTable()).add(rowKeys, in: storage)
  }

  package func requireNotMoved(rowKeys: [[UInt8]]) throws {
    guard !rowKeys.isEmpty else { return }
    try MovedRows(in: session.transaction.catalogTable()).requireNone(of: rowKeys, in: storage)
  }

  package func keyChangeLog(for table: TableID) throws -> KeyChangeLog? {
    guard !table.isTemporary else { return nil }
    return try session.transaction.existingCatalogTable().map { KeyChangeLog(in: $0, storage) }
  }

  package var isReplica: Bool { settings.current.isReplica }

  package func makeTriggerQueue() -> TriggerQueue {
    let queue = cause?.triggerQueue ?? TriggerQueue()
    cause?.triggerQueue = queue
    return queue
  }

  package func fire(_ call: TriggerCall) throws -> [Datum]? {
    try session.transaction.triggers.fire(call, for: nil)
  }

  package func removingEntries(from index: IndexDescriptor, of table: TableDescriptor, _ body: () throws -> Void) throws
  {
    try session.authority.removingEntries(from: index, of: table, body)
  }

  package func mayShowValues(of table: TableDescriptor) throws -> Bool {
    try session.access.mayShowValues(of: table)
  }
}

extension Call {
  /// The caller's session, for the system functions, whose purpose is to inspect or change it. Other functions are in a module
  /// that cannot name it.
  package var session: SessionState {
    // A conditional cast would cost more than the call of a small function.
    precondition(type(of: context) == StatementContext.self, "only statements call functions")
    return unsafeDowncast(context, to: StatementContext.self).session
  }
}

extension StatementContext: TransitionTableSource {
  package func rows(of table: TransitionTable) throws -> () throws -> [Datum]? {
    try session.transaction.triggers.rows(of: table)
  }
}
