import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// Enforces foreign keys for one transaction. Writers note the key values that they add or remove, and these are checked at the
/// end of the statement, or at the commit if the constraint is deferred.
///
/// Both sides end in the same test: if a value is not in the referenced table, no referencing row may have it. A transaction that
/// adds a reference locks the referenced row FOR KEY SHARE, and one that removes the value has locked it FOR UPDATE. Both then read the
/// latest committed state, so the second one sees the first.
///
/// The values of a large statement move to a temporary file in parts, each of which is then handled like a statement of its own.
///
/// Exclusion constraints and deferrable keys have the same timing, so their rows wait here too (`ConflictCheck`).
package final class ForeignKeyChecks {
  typealias Event = ForeignKeyEvent

  /// The part that a rollback to a savepoint restores.
  struct State {
    fileprivate var deferred: [Event] = []
    /// The choices of SET CONSTRAINTS. Never iterated.
    fileprivate var defersAll: Bool?
    fileprivate var defers: [OID: Bool] = [:]

    fileprivate var isInitial: Bool { deferred.isEmpty && defersAll == nil && defers.isEmpty }

    /// The memory that a copy takes in addition to the values, which all copies share.
    var copyBytes: Int {
      deferred.reduce(16 * defers.count) {
        $0 + MemoryLayout<Event>.stride + 8 * ($1.values.count + $1.replacements.count)
          + MemoryLayout<SpilledValues>.stride * $1.spilled.count
      }
    }
  }

  /// The part that belongs to one statement.
  struct StatementEvents {
    fileprivate let noted: [Event]
    fileprivate let round: [Event]
    fileprivate let checks: [Event]
    fileprivate let isRunning: Bool
  }

  private unowned(unsafe) let session: SessionState
  private(set) var state = State()
  /// While a row is deleted because it moves to another partition: the table that the statement names, and the new row.
  var movedRow: (table: OID, new: [Datum])?
  /// The events of the current statement.
  private var noted: [Event] = []
  /// The references that `noted` has in memory, by foreign key, except those of single rows. Never iterated.
  private var notedReferences: [OID: Set<[Datum]>] = [:]
  /// Empty outside `finishStatement`: the events that it is handling, and the checks that follow all actions.
  private var round: [Event] = []
  private var checks: [Event] = []
  private let memory: MemoryReservation
  /// The memory of the values that have been noted since the last ones were spilled, and the file to which they go next.
  private var unspilledBytes = 0
  private var file: TemporaryFile?
  private var isRunning = false

  /// The values whose locks and rows travel in one request.
  private static let prefetchedValuesMax = 256
  /// Values are spilled once they exceed `work_mem`, but within these bounds.
  private static var unspilledBytes: ClosedRange<Int> { 32 << 10...8 << 20 }

  init(_ session: SessionState) {
    self.session = session
    memory = MemoryReservation(session.memory)
  }

  func restore(_ saved: State) {
    state = saved
    noted = []
    notedReferences = [:]
    file = nil
  }

  /// Sets a statement's events aside, so that the statements inside it handle only their own. Returns nil if there are none.
  func suspend() -> StatementEvents? {
    guard isRunning || !noted.isEmpty else { return nil }
    notedReferences = [:]
    return StatementEvents(
      noted: exchange(&noted, with: []), round: exchange(&round, with: []), checks: exchange(&checks, with: []),
      isRunning: exchange(&isRunning, with: false))
  }

  func resume(_ events: StatementEvents?) {
    guard let events else { return }
    noted = events.noted
    round = events.round
    checks = events.checks
    isRunning = events.isRunning
  }

  /// Forgets everything, for the session's next transaction.
  func reset() {
    if !noted.isEmpty || !state.isInitial || !notedReferences.isEmpty { restore(State()) }
    if memory.bytes > 0 || file != nil { releaseValues() }
  }

  private func releaseValues() {
    memory.releaseAll()
    unspilledBytes = 0
    file = nil
  }

  // MARK: - Noting changes

  func note(_ changes: [TableWriter.Change], of table: TableDescriptor) throws {
    for key in table.foreignKeys where isEnforced(key.oid, on: table) {
      if key.options.matchesFull { try notePartlyNull(in: changes, by: key, of: table) }
      var values = newReferences(in: changes, by: key, of: table)
      guard !values.isEmpty else { continue }
      if changes.count > 1, !key.mayDistinguishEqualValues(of: table) {
        values.removeAll { !notedReferences[key.oid, default: []].insert($0).inserted }
      }
      try note(
        Event(
          key: key.oid, child: table.oid, kind: .referenced, isImmediate: false, options: key.options, values: values))
    }
    guard !table.referencedBy.isEmpty || table.partitionOf != nil, Self.mayRemoveKeys(changes, of: table) else {
      return
    }
    try noteRemovals(changes, in: table, from: table)
    if table.partitionOf != nil { try noteRemovalsFromAncestors(changes, of: table) }
  }

  /// As in PostgreSQL, such a row is checked even if its key has not changed.
  private func notePartlyNull(in changes: [TableWriter.Change], by key: ForeignKeyDescriptor, of table: TableDescriptor)
    throws
  {
    let values = changes.compactMap { $0.new.flatMap { key.partlyNullValues(in: $0, of: table) } }
    try note(
      Event(key: key.oid, child: table.oid, kind: .partlyNull, isImmediate: false, options: key.options, values: values)
    )
  }

  private func noteRemovalsFromAncestors(_ original: [TableWriter.Change], of leaf: TableDescriptor) throws {
    var changes = original
    var move = movedRow
    for ancestor in session.transaction.catalog.stored.ancestors(of: leaf) {
      if ancestor.oid == move?.table { changes[0].new = move.take()?.new }
      guard move == nil || ancestor.referencedBy.isEmpty else {
        throw SQLError.unsupported(
          "moving a row out of a partition of \"\(ancestor.name)\", to which a foreign key refers,",
          hint: "Let the foreign key refer to the table that is updated.")
      }
      try noteRemovals(changes, in: leaf, from: ancestor)
    }
  }

  /// Notes the values that leave a referenced table. The changes are those of `table`, which is that table or one of its leaves.
  private func noteRemovals(
    _ changes: [TableWriter.Change], in table: TableDescriptor, from referenced: TableDescriptor
  ) throws {
    for (child, key) in session.transaction.catalog.references(to: referenced) where isEnforced(key.oid, on: table) {
      session.charge(work: 8 * changes.count)
      func event(_ kind: Event.Kind, _ action: ForeignKeyAction) -> Event {
        Event(
          key: key.oid, child: child.oid, kind: kind, isImmediate: action != .noAction, options: key.options, values: []
        )
      }
      let ids = try referenced.oid == table.oid ? key.parentColumns : table.columnIDs(key.parentColumns, of: referenced)
      let positions = ids.map { table.position(ofColumn: $0) }
      var deleted = event(.deleted, key.options.onDelete)
      var updated = event(.updated, key.options.onUpdate)
      for change in changes {
        guard let old = change.old?.values, !positions.contains(where: { old[$0].isNull }) else { continue }
        guard let new = change.new else {
          deleted.values.append(positions.map { old[$0] })
          continue
        }
        guard !positions.allSatisfy({ old[$0].isIdentical(to: new[$0]) }) else { continue }
        updated.values.append(positions.map { old[$0] })
        if key.options.onUpdate == .cascade { updated.replacements.append(positions.map { new[$0] }) }
      }
      try note(deleted)
      try note(updated)
    }
  }

  /// PostgreSQL implements foreign keys as triggers, so whatever disables all triggers disables them too.
  private func isEnforced(_ key: OID, on table: TableDescriptor) -> Bool {
    !session.settings.current.isReplica && table.disabledForeignKeys?.contains(key) != true
  }

  /// Returns whether a row is deleted, or changed in a column of a unique index. Only such columns can be referenced.
  private static func mayRemoveKeys(_ changes: [TableWriter.Change], of table: TableDescriptor) -> Bool {
    func changesKey(of index: IndexDescriptor) -> Bool {
      index.columns.contains { column in
        guard column.id != 0 else { return false }
        let position = table.position(ofColumn: column.id)
        return changes.contains { change in
          guard let old = change.old?.values else { return false }
          return change.new.map { !old[position].isIdentical(to: $0[position]) } ?? true
        }
      }
    }
    return table.primaryKey.map(changesKey) == true || table.indexes.contains { $0.isUnique && changesKey(of: $0) }
  }

  /// Returns the values with which changed rows have begun to refer to the other table.
  private func newReferences(in changes: [TableWriter.Change], by key: ForeignKeyDescriptor, of table: TableDescriptor)
    -> [[Datum]]
  {
    session.charge(work: 8 * changes.count)
    var list: [[Datum]] = []
    for change in changes {
      guard let new = change.new, let values = key.values(in: new, of: table) else { continue }
      if let old = change.old?.values {
        func differs(_ column: UInt16) -> Bool {
          let position = table.position(ofColumn: column)
          return old[position] != new[position]
        }
        var isNew = key.columns.contains(where: differs)
        // Checking an equal reference again is harmless, unless the key has not been validated.
        if isNew ? !key.isValidated : key.mayDistinguishEqualValues(of: table) {
          isNew = !isSameReference(values, as: old, by: key, of: table)
        }
        // A concurrent action would miss a row whose primary key changes, so that counts as a new reference.
        guard isNew || table.primaryKey?.columns.contains(where: { differs($0.id) }) == true else { continue }
      }
      list.append(values)
    }
    return list
  }

  /// Compares as the key does, which can differ from the equality of the referencing columns.
  @inline(never) private func isSameReference(
    _ values: [Datum], as oldRow: [Datum], by key: ForeignKeyDescriptor, of table: TableDescriptor
  ) -> Bool {
    guard let old = key.values(in: oldRow, of: table) else { return false }
    if old.elementsEqual(values, by: { $0.isIdentical(to: $1) }) { return true }
    guard let parent = session.transaction.catalog.table(key.parent),
      let comparison = try? KeyComparison(key, from: table, to: parent)
    else { return false }
    return comparison.areEqual(old, values, session.statement)
  }

  func note(_ new: consuming Event) throws {
    var event = new
    guard !event.values.isEmpty else { return }
    let bytesBefore = memory.bytes
    for values in event.values { try memory.add(row: values) }
    for values in event.replacements { try memory.add(row: values) }
    event.byteCount = memory.bytes - bytesBefore
    event.add(to: &noted)
    unspilledBytes += event.byteCount
    if unspilledBytes > Self.unspilledBytes.lowerBound { try spillIfLarge() }
  }

  // MARK: - Spilling

  /// Throws 53100.
  private func spillIfLarge() throws {
    let statement = session.statement
    guard statement.spillDirectory != nil, unspilledBytes > min(statement.spillBytes, Self.unspilledBytes.upperBound)
    else {
      return
    }
    statement.leaveLane()
    notedReferences = [:]
    noted = try spilling(noted)
    checks = try spilling(checks)
    // A savepoint would keep its copy of these values in memory.
    if session.transaction.savepointCount == 0 { state.deferred = try spilling(state.deferred) }
    unspilledBytes = 0
  }

  /// Returns the events with their values moved to the file, as far as possible.
  private func spilling(_ events: [Event]) throws -> [Event] {
    try events.map { original in
      guard original.canSpill, let types = types(of: original) else { return original }
      let file = try file ?? TemporaryFile(session.statement)
      self.file = file
      var event = original
      event.spilled.append(try SpilledValues(event.values, types: types, memoryBytes: event.byteCount, to: file))
      event.values = []
      event.byteCount = 0
      release(original)
      return event
    }
  }

  /// Returns nil if the foreign key has been dropped.
  private func types(of event: Event) -> [SQLType]? {
    guard event.kind != .indexed else { return [.bytea] }
    guard let (child, key) = find(event) else { return nil }
    guard event.kind != .referenced else { return key.columns.map { child.column($0).type } }
    return session.transaction.catalog.table(key.parent).map { parent in
      key.parentColumns.map { parent.column($0).type }
    }
  }

  private func release(_ event: Event) { memory.shrink(to: max(0, memory.bytes - event.byteCount)) }

  // MARK: - Prefetching

  /// Returns what the checks of these changes are going to lock and read at the end of the statement.
  func prefetch(for changes: [TableWriter.Change], of table: TableDescriptor) -> Prefetch {
    var prefetch = Prefetch()
    guard changes.count <= Self.prefetchedValuesMax else { return prefetch }
    for key in table.foreignKeys {
      var values = newReferences(in: changes, by: key, of: table)
      guard !values.isEmpty else { continue }
      if values.count > 1 {
        var seen: Set<[Datum]> = []
        values.removeAll { !seen.insert($0).inserted }
      }
      let event = Event(
        key: key.oid, child: table.oid, kind: .referenced, isImmediate: false, options: key.options, values: values)
      guard !isDeferred(event) else { continue }
      let start = prefetch.parents.count
      add(event, to: &prefetch)
      if prefetch.owners == nil, prefetch.parents.count == start + values.count, isOwning(key, of: table),
        cachedReference(for: event)?.comparison.followsChildEquality == true
      {
        prefetch.owners = start..<prefetch.parents.count
      }
    }
    return prefetch
  }

  /// Whether a row with a given primary key can be committed only if the row that this key then refers to exists.
  ///
  /// After a schema change, a parent that the transaction has written may have committed children: it may have been copied by a
  /// rewrite, or inserted before the foreign key was added or validated.
  private func isOwning(_ key: ForeignKeyDescriptor, of table: TableDescriptor) -> Bool {
    guard key.isValidated, !key.options.isDeferrable, isEnforced(key.oid, on: table),
      !session.transaction.hasPrivateCatalog, let columns = table.primaryKey?.columns
    else { return false }
    return key.columns.allSatisfy { id in columns.contains { $0.id == id } }
  }

  /// Adds nothing before the session has checked the foreign key once, with the descriptors locked.
  private func add(_ event: Event, to prefetch: inout Prefetch) {
    guard event.kind == .referenced, prefetch.parents.count + event.values.count <= Self.prefetchedValuesMax,
      let reference = cachedReference(for: event)?.knownReference(to: event.values),
      reference.addParents(of: event.values, to: &prefetch)
    else { return }
    let keys = session.transaction.unlockedDescriptors(
      among: reference.tables, prefersSchemaKeys: reference.hasOwnSharding)
    for key in keys where !prefetch.descriptors.contains(key) { prefetch.descriptors.append(key) }
  }

  // MARK: - Checking

  /// Whether a constraint trigger is deferred at present.
  func defers(_ constraint: TriggerDescriptor.Constraint) -> Bool {
    constraint.isDeferrable && state.defers[constraint.oid] ?? state.defersAll ?? constraint.isInitiallyDeferred
  }

  private func isDeferred(_ event: Event) -> Bool {
    !event.isImmediate && event.options.isDeferrable
      && state.defers[event.key] ?? state.defersAll ?? event.options.isInitiallyDeferred
  }

  /// Runs the actions and the checks of the statement that has just written its rows, and then those that the actions cause.
  package func finishStatement() throws {
    guard !isRunning, !noted.isEmpty else { return }
    isRunning = true
    defer {
      isRunning = false
      noted.recycle()
      if !notedReferences.isEmpty { notedReferences = [:] }
      checks.recycle()
    }
    // An action notes further events, which form the next round.
    while !noted.isEmpty {
      swap(&noted, &round)
      if !notedReferences.isEmpty { notedReferences = [:] }
      defer { round.recycle() }
      // Most statements need only checks, and those were joined as they were noted.
      if checks.isEmpty, round.allSatisfy({ !$0.isImmediate && !$0.options.isDeferrable }) {
        swap(&round, &checks)
        continue
      }
      for event in round {
        if event.isImmediate {
          try run(event)
          release(event)
        } else if isDeferred(event), session.statement.routineAccess != .rowsAsOwner {
          event.add(to: &state.deferred)
        } else {
          event.add(to: &checks)
        }
      }
    }
    for event in checks {
      if session.statement.routineAccess == .rowsAsOwner, isDeferred(event) {
        guard event.kind == .indexed else { throw SQLError.restricted("a deferred constraint") }
        try ConflictCheck(session).runInsteadOfDeferring(event)
      } else {
        try run(event)
      }
      release(event)
    }
    if state.deferred.isEmpty { releaseValues() }
  }

  /// Runs all deferred checks, for the commit.
  func checkPending() throws {
    #if PLANTED_BUGS
      if PlantedBug.deferredConflictForgotten.isPlanted { state.deferred.removeAll { $0.kind == .indexed } }
    #endif
    try checkDeferred { _ in true }
  }

  /// Must precede a change of the values in some columns of a table. Runs the deferred checks of the foreign keys from or to these
  /// columns, because they hold the old values.
  package func checkPending(holding columns: [String], of table: TableDescriptor) throws {
    guard !state.deferred.isEmpty else { return }
    let catalog = session.transaction.catalog
    // A key to a partitioned table holds the values of its partitions, and a key of one is compared with theirs.
    let tree: [OID] = [table.oid] + catalog.stored.ancestors(of: table).map { $0.oid }
    func isChanged(_ ids: [UInt16], of oid: OID) -> Bool {
      guard tree.contains(oid), let owner = catalog.table(oid) else { return false }
      return ids.contains { columns.contains(exactly: owner.column($0).name) }
    }
    try checkDeferred { (event: Event) -> Bool in
      guard let key = find(event)?.key else { return false }
      return isChanged(key.columns, of: event.child) || isChanged(key.parentColumns, of: key.parent)
    }
  }

  /// Must precede the detachment of a partition. At the commit, a search of its ancestors for references to removed values would no
  /// longer reach its rows, so its own copies of their foreign keys get the same checks. Throws 53200.
  package func extendPending(toDetached partition: TableDescriptor) throws {
    let ancestors = session.transaction.stored.ancestors(of: partition)
    for copy in partition.foreignKeys {
      var original = copy
      for ancestor in ancestors {
        guard let above = ancestor.foreignKeys.first(where: { $0.oid == original.inheritedFrom }) else { break }
        original = above
      }
      for var event in state.deferred where event.key == original.oid && original.oid != copy.oid {
        event.key = copy.oid
        event.child = partition.oid
        try memory.add(event.byteCount)
        state.deferred.append(event)
      }
    }
  }

  private func checkDeferred(where isDue: (Event) -> Bool) throws {
    guard state.deferred.contains(where: isDue) else { return }
    try session.transaction.renewSnapshot()
    try session.transaction.confirmCatalog()
    try state.deferred.filter(isDue).forEach(run)
    state.deferred = state.deferred.filter { !isDue($0) }
  }

  /// SET CONSTRAINTS. No names mean all constraints.
  package func setTiming(of names: [Syntax.Name], isDeferred: Bool) throws {
    if names.isEmpty {
      state.defersAll = isDeferred
      state.defers = [:]
    }
    for name in names {
      let constraints = try NamedConstraints(name, session.names())
      guard !isDeferred || constraints.areAllDeferrable else {
        throw SQLError(.wrongObjectType, "constraint \"\(name.name)\" is not deferrable")
      }
      for oid in constraints.deferrable { state.defers[oid] = isDeferred }
    }
    try session.transaction.triggers.fireDeferred(isCommitting: false)
    try checkDeferred { !self.isDeferred($0) }
  }

  private func run(_ event: Event) throws {
    guard event.kind != .indexed else { return try ConflictCheck(session).run(event) }
    let transaction = session.transaction
    let known = cachedReference(for: event)
    if known?.hasPartitions != false, try checkInOneLeaf(event, known) { return }
    if let known, known.mayUseCopy, event.kind == .referenced, event.spilled.isEmpty,
      try known.checkCachedParents(of: event.values)
    {
      return
    }
    guard let tables = known?.tables ?? find(event).map({ [event.child, $0.key.parent] }) else { return }
    if transaction.storage.locksByRequest { try prefetch(for: event) }
    let mayBeGrouped = known?.hasOwnSharding != false
    if event.writesChild { try transaction.lockDescriptors([event.child], .share, prefersSchemaKeys: mayBeGrouped) }
    try transaction.lockDescriptors(tables, .keyShare, prefersSchemaKeys: mayBeGrouped)
    if event.kind != .referenced { try transaction.confirmPartitions(of: event.child) }
    // Locking may have loaded a newer catalog.
    guard let reference = try cachedReference(for: event) ?? addReference(for: event) else { return }
    for part in event.spilled {
      let reservation = try MemoryReservation(session.memory, bytes: part.memoryBytes)
      defer { reservation.releaseAll() }
      try reference.handle(event.kind, try part.read(), replacements: [])
    }
    guard !event.values.isEmpty else { return }
    try reference.handle(event.kind, event.values, replacements: event.replacements)
  }

  private func prefetch(for event: Event) throws {
    var prefetch = Prefetch()
    add(event, to: &prefetch)
    guard !session.statement.locksLater || !prefetch.descriptors.isEmpty else { return }
    try session.transaction.storage.prefetch(prefetch)
  }

  /// Checks new references to a partitioned table as if they referred to a leaf, and so without locking that table. The leaf's
  /// descriptor confirms that the values belong to it (Docs/Decisions/0205). Returns false unless one leaf has all of them.
  @inline(never) private func checkInOneLeaf(_ event: Event, _ known: Reference?) throws -> Bool {
    let transaction = session.transaction
    guard event.kind == .referenced, event.spilled.isEmpty,
      known != nil || find(event).flatMap({ transaction.catalog.table($0.key.parent) })?.isPartitioned == true,
      let leaf = try (known ?? addReference(for: event))?.reference(toLeafOf: event.values)
    else { return false }
    let catalog = transaction.stored
    if transaction.storage.locksByRequest { try prefetch(for: event) }
    try transaction.lockDescriptors(leaf.tables, .keyShare, prefersSchemaKeys: true)
    guard transaction.stored === catalog else { return false }
    try leaf.handle(.referenced, event.values, replacements: [])
    return true
  }

  /// Returns nil if the foreign key has been dropped.
  private func find(_ event: Event) -> (child: TableDescriptor, key: ForeignKeyDescriptor)? {
    session.transaction.catalog.table(event.child).flatMap { child in
      child.foreignKeys.first { $0.oid == event.key }.map { (child, $0) }
    }
  }

  private func cachedReference(for event: Event) -> Reference? {
    session.references.validate(for: session.transaction)
    return session.references[event.key]
  }

  private func addReference(for event: Event) throws -> Reference? {
    guard let (child, key) = find(event) else { return nil }
    let reference = try Reference(key, of: child, session)
    session.references[event.key] = reference
    return reference
  }
}

extension ForeignKeyDescriptor {
  /// Returns the values with which a row refers to the other table, or nil if it does not because of a null.
  package func values(in row: [Datum], of table: TableDescriptor) -> [Datum]? {
    let values = columns.map { row[table.position(ofColumn: $0)] }
    return values.contains(where: \.isNull) ? nil : values
  }

  /// Returns a row's values if they violate MATCH FULL.
  package func partlyNullValues(in row: [Datum], of table: TableDescriptor) -> [Datum]? {
    guard options.matchesFull else { return nil }
    let values = columns.map { row[table.position(ofColumn: $0)] }
    return values.contains(where: \.isNull) && !values.allSatisfy(\.isNull) ? values : nil
  }

  func violation(in changed: TableDescriptor, _ detail: String?, message: String? = nil, _ session: SessionState)
    -> SQLError
  {
    let catalog = session.transaction.stored
    let table = catalog.logicalTable(of: changed)
    let name = catalog.logicalKey(for: self, of: changed).name
    var error = SQLError(
      .foreignKeyViolation,
      message ?? "insert or update on table \"\(table.name)\" violates foreign key constraint \"\(name)\"",
      detail: detail)
    error.constraint = name
    return error.naming(table, session.statement)
  }
}

extension Array {
  package func chunks(ofCount size: Int) -> [[Element]] {
    stride(from: 0, to: count, by: size).map { Array(self[$0...].prefix(size)) }
  }
}
