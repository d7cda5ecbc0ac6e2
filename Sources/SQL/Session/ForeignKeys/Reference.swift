import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// Reads and changes the rows on both sides of one foreign key. It belongs to one version of the catalog, and the descriptors of
/// both tables must be locked whenever it is used.
///
/// Values are in the order of the key's columns. Those of the referencing table are children, and `KeyComparison` turns them into the
/// parents that are looked up and locked. The referencing table is searched by a `ChildStatement`.
package final class Reference {
  private let key: ForeignKeyDescriptor
  private let child: TableDescriptor
  private let parent: TableDescriptor
  let comparison: KeyComparison
  /// The OIDs of the referencing and the referenced table.
  let tables: [OID]
  /// The referenced index.
  private let layout: TableLayout
  /// The rows of the referenced table. Nil if the index is its primary key.
  private let indexedRows: TableLayout?
  /// For each column of that index, the position among the key's. Nil if the order is the same.
  private let order: [Int]?
  /// Set if the referenced table is partitioned. Its leaves then have references of their own, which are never iterated.
  private let partitions: ReferencedPartitions?
  private var leaves: [OID: Reference] = [:]
  /// Set by the first value that is routed. The key is a buffer.
  private var firstLevel: (map: PartitionMap, positions: [Int])?
  private var partitionKey: [Datum] = []
  /// For the reference to a leaf: the partitioned table that the foreign key names.
  private var namedParent: TableDescriptor?
  /// Whether the key refers to the primary key of a table in another shard, which the lane may have cached.
  let mayUseCopy: Bool
  /// The last result of `parentDescriptor`, and the arguments for which it holds.
  private var knownParent: (table: CatalogTable, catalog: StoredCatalog, descriptor: ReferencedDescriptor)?
  /// Whether either table may be outside its database's colocation group.
  let hasOwnSharding: Bool
  /// A deep cascade runs the same statement for each level. Never iterated.
  private var templates: [ChildStatement.Purpose: ChildStatement] = [:]
  private unowned(unsafe) let session: SessionState

  private static var keyShare: SessionLock { SessionLock(.keyShare, ignoresSnapshot: true) }
  private static let statementsMax = 256
  private static let pendingParentsMax = 32
  private static let cachedParentsMax = 256
  /// The values for which one search decides whether any needs a statement of its own.
  private static let searchedValuesMax = 64

  package init(_ key: ForeignKeyDescriptor, of child: TableDescriptor, _ session: SessionState) throws {
    guard let parent = session.transaction.catalog.table(key.parent),
      let index = parent.allIndexes.first(where: { $0.oid == key.parentIndex }),
      index.columns.map(\.id).sorted() == key.parentColumns.sorted()
    else { throw SQLError.invalidCatalog }
    self.key = key
    self.child = child
    self.parent = parent
    self.session = session
    comparison = try KeyComparison(key, from: child, to: parent)
    tables = [child.oid, parent.oid]
    hasOwnSharding = child.hasOwnSharding || parent.hasOwnSharding
    partitions = parent.isPartitioned ? ReferencedPartitions(key, to: parent) : nil
    layout = try session.transaction.layout(of: parent, index: index)
    indexedRows = index.oid == parent.primaryKey?.oid ? nil : try session.transaction.layout(of: parent)
    mayUseCopy =
      !parent.isPartitioned && !parent.hasNamedStorage && index.oid == parent.primaryKey?.oid
      && Self.areApart(child, parent, in: session.node.directory)
    let positions = index.columns.compactMap { key.parentColumns.firstIndex(of: $0.id) }
    order = positions.elementsEqual(positions.indices) ? nil : positions
  }

  private static func areApart(_ child: TableDescriptor, _ parent: TableDescriptor, in directory: TableDirectory)
    -> Bool
  {
    guard child.oid != parent.oid, let first = directory.table(named: child.storage),
      let second = directory.table(named: parent.storage)
    else { return false }
    return first.description.colocation?.parent != second.description.colocation?.parent
      || directory.detachedTable(named: child.storage) != nil || directory.detachedTable(named: parent.storage) != nil
  }

  /// Returns nil unless a child has exactly one possible parent. All fast paths then decline.
  @inline(__always) private func onlyParent(of child: [Datum]) -> [Datum]? {
    comparison.isDirect ? child : comparison.onlyParent(of: child, session.statement)
  }

  /// Returns the key of a child's only possible parent in the referenced index.
  private func parentKey(_ child: [Datum]) -> [UInt8]? { onlyParent(of: child).flatMap { indexKey(ofParent: $0) } }

  private func indexKey(ofParent values: [Datum]) -> [UInt8]? {
    guard let order else { return layout.uniqueKey(values) }
    return layout.uniqueKey(order.map { values[$0] })
  }

  var hasPartitions: Bool { partitions != nil }

  /// Returns the reference to the leaf to which all the values belong, or nil if there is no such leaf. Throws XX001.
  func reference(toLeafOf list: [[Datum]]) throws -> Reference? {
    guard let partitions, let oid = try onlyLeaf(of: list) else { return nil }
    return try leaves[oid] ?? session.transaction.catalog.table(oid).map { try reference(to: $0, partitions) }
  }

  /// Returns the reference to the stored table that has all the values, if that needs no request.
  @inline(__always) func knownReference(to list: [[Datum]]) -> Reference? {
    partitions == nil ? self : (try? onlyLeaf(of: list)).flatMap { leaves[$0] }
  }

  private func onlyLeaf(of list: [[Datum]]) throws -> OID? {
    var only: OID?
    session.charge(work: 16 * list.count)
    for values in list {
      guard let wanted = onlyParent(of: values), let oid = try leaf(for: wanted), oid == only ?? oid else { return nil }
      only = oid
    }
    return only
  }

  /// Like `ReferencedPartitions.leaf`. With one level of partitions, it looks nothing up in the catalog.
  private func leaf(for values: [Datum]) throws -> OID? {
    if firstLevel == nil { firstLevel = try partitions?.firstLevel(in: session.transaction.catalog) }
    guard let (map, positions) = firstLevel else { return nil }
    defer { partitionKey.removeAll(keepingCapacity: true) }
    for position in positions { partitionKey.append(values[position]) }
    guard let found = map.position(of: partitionKey) else { return nil }
    guard !map.partitions[found].isLeaf else { return map.partitions[found].oid }
    return try partitions?.leaf(for: values, in: session.transaction.catalog)?.oid
  }

  private func reference(to table: TableDescriptor, _ partitions: ReferencedPartitions) throws -> Reference {
    if let known = leaves[table.oid] { return known }
    let leaf = try Reference(partitions.key(to: table, in: session.transaction.catalog), of: child, session)
    leaf.namedParent = parent
    leaves[table.oid] = leaf
    return leaf
  }

  /// Runs the check or the action for some values of an event.
  func handle(_ kind: ForeignKeyEvent.Kind, _ list: [[Datum]], replacements: [[Datum]]) throws {
    guard kind != .referenced else { return try checkParents(of: list) }
    guard kind != .partlyNull else { return try checkNoRowHas(partlyNull: list) }
    // The rows are locked FOR UPDATE already.
    try handleRemoval(of: list, isDeleted: kind == .deleted, replacements: replacements)
  }

  /// Throws 23503 if a row still has one of these values, which violate MATCH FULL.
  private func checkNoRowHas(partlyNull list: [[Datum]]) throws {
    var rest = list
    while let nulls = rest.first?.map({ $0.isNull }) {
      session.charge(work: 8 * rest.count)
      func hasTheseNulls(_ values: [Datum]) -> Bool { values.elementsEqual(nulls) { $0.isNull == $1 } }
      guard try find(.findPartlyNull(nulls), rest.filter(hasTheseNulls)) == nil else { throw partlyNull() }
      rest.removeAll(where: hasTheseNulls)
    }
  }

  /// Throws 23503 if a row has one of the values, and the referenced table does not. Otherwise the values cannot be removed from that
  /// table any more.
  private func checkParents(of list: [[Datum]]) throws {
    #if PLANTED_BUGS
      if PlantedBug.referenceNotLocked.isPlanted {
        let missing = try missingParents(among: list) { try session.transaction.storage.getLatest($0) }
        if missing.isEmpty { return }
      }
    #endif
    let storage = session.transaction.storage
    // PostgreSQL looks for the parent in a partitioned table with a new snapshot.
    let usesSnapshot = storage.isolation != .readCommitted && partitions == nil && namedParent == nil
    if usesSnapshot { try checkParentsAtSnapshot(of: list) }
    let list = storage.hasPrefetchedRows ? list.filter { !hasPrefetchedParent($0) } : list
    guard !list.isEmpty else { return }
    if session.statement.locksLater, try lockParentsLater(of: list) { return }
    if list.count == 1, indexedRows == nil, partitions == nil, let key = parentKey(list[0]),
      try storage.lock(key: key, Self.keyShare) != nil
    {
      return
    }
    let missing = try orphans(among: list) { parents in
      try missingInLeaves(among: parents) { leaf, keys in try leaf.lockParents(keys) }
    }
    guard let orphan = try firstOrphan(among: missing) else { return }
    guard usesSnapshot else { throw try orphaned(orphan) }
    throw SQLError(
      .serializationFailure, "could not serialize access due to concurrent update",
      detail: "A referenced key of table \"\(parent.name)\" has been removed since the transaction's snapshot.",
      hint: "Run the transaction again.")
  }

  /// Like `checkParents`, if the lane's copy of the referenced table has all the values (Docs/Internals/Leases.md). It needs no lock, not even on
  /// that table's descriptor. Returns false to decline. Requires `mayUseCopy`.
  @inline(never) func checkCachedParents(of list: [[Datum]]) throws -> Bool {
    let transaction = session.transaction
    let storage = transaction.storage
    guard list.count <= Self.cachedParentsMax, !transaction.hasPrivateCatalog,
      let catalog = try transaction.existingCatalogTable(), storage.beginTimestamp != nil
    else { return false }
    session.charge(work: 32 * list.count)
    let keys = list.compactMap(parentKey)
    let descriptor = parentDescriptor(in: catalog, as: transaction.stored)
    // The session does not wait between the check of the catalog and that of the lease.
    guard !keys.isEmpty, keys.count == list.count, try transaction.isCatalogKnownToBeLatest(),
      session.node.local?.reference(keys, descriptor: descriptor, in: storage.slot) == true
    else { return false }
    if storage.isolation != .readCommitted { try checkParentsAtSnapshot(of: list) }
    return true
  }

  private func parentDescriptor(in table: CatalogTable, as catalog: StoredCatalog) -> ReferencedDescriptor {
    if let known = knownParent, known.catalog === catalog, known.table == table { return known.descriptor }
    let storage = parent.storage
    let descriptor = ReferencedDescriptor(key: table.key(.object(parent.oid)), row: catalog.row(of: parent.oid)) {
      row in
      guard case .table(let later)? = try? CatalogEntry(json: Array(KeyValueTable.value(in: row))) else { return false }
      // Only a generated name is never used again.
      return later.storage === storage && StorageName.isStored(storage)
    }
    knownParent = (table, catalog, descriptor)
    return descriptor
  }

  /// Continues as if the parents existed. Returns false, without an effect, if they have to be locked now.
  ///
  /// The statement has only inserted rows and has called no routine, so each of the values is still in a row.
  @inline(never) private func lockParentsLater(of list: [[Datum]]) throws -> Bool {
    guard indexedRows == nil, partitions == nil, list.count <= Self.pendingParentsMax else { return false }
    var locks: [PendingLock] = []
    for values in list {
      guard let key = parentKey(values), let error = try? orphaned(values) else { return false }
      locks.append(PendingLock(key, orFailWith: error))
    }
    return try session.statement.lockLater(locks, as: .parent)
  }

  /// Throws 23503 if a row has one of the values, and the transaction cannot see it in the referenced table.
  private func checkParentsAtSnapshot(of list: [[Datum]]) throws {
    let storage = session.transaction.storage
    let missing = try orphans(among: list) { parents in
      try missingInTable(among: parents) { keys in
        if layout.index?.isNewerThanSnapshot == true { return try storage.getLatest(keys) }
        return try storage.seeingAllWrites { try storage.getWithoutValidation(keys) }
      }
    }
    if let orphan = try firstOrphan(among: missing) { throw try orphaned(orphan) }
  }

  /// Like PostgreSQL, this returns the first of the missing values, unless its row has been changed again.
  private func firstOrphan(among missing: [[Datum]]) throws -> [Datum]? {
    try find(.find(.child), Array(missing.prefix(1))) ?? find(.find(.child), Array(missing.dropFirst()))
  }

  /// Adds the rows that `checkParents` is going to lock, if their keys are known. Returns whether there are any.
  func addParents(of list: [[Datum]], to prefetch: inout Prefetch) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.referenceNotLocked.isPlanted { return false }
    #endif
    guard indexedRows == nil, partitions == nil else { return false }
    if mayUseCopy, namedParent == nil, session.node.local?.isCached(layout.stored.id) == true { return false }
    let storage = session.transaction.storage
    let start = prefetch.parents.count
    for values in list {
      if let key = parentKey(values), !storage.hasPrefetchedRow(key) { prefetch.parents.append(key) }
    }
    return prefetch.parents.count > start
  }

  private func hasPrefetchedParent(_ values: [Datum]) -> Bool {
    parentKey(values).map(session.transaction.storage.hasPrefetchedRow) ?? false
  }

  /// Locks the rows that have these keys in the referenced index. Returns what the index then stores under each key.
  ///
  /// An index entry is not locked, because a writer locks it after its row. It is read again instead, once the row is locked.
  private func lockParents(_ keys: [[UInt8]]) throws -> [[UInt8]?] {
    let storage = session.transaction.storage
    guard let indexedRows else { return try storage.lock(keys, Self.keyShare) }
    var locked = [[UInt8]?](repeating: nil, count: keys.count)
    while true {
      let entries = try storage.getLatest(keys)
      let rows = try zip(keys, entries).map { key, entry in
        try entry.map { try indexedRows.rowKey(in: KeyedRow(key: key, row: $0)) }
      }
      let unlocked = zip(rows, locked).compactMap { row, earlier in row == earlier ? nil : row }
      if unlocked.isEmpty { return entries }
      _ = try storage.lock(unlocked, Self.keyShare)
      locked = rows
    }
  }

  /// Returns the children that have no parent, in their order.
  ///
  /// - Parameter read: Returns what is stored under each of some keys. It gets each key once, and in ascending order.
  package func missingParents(among list: [[Datum]], read: ([[UInt8]]) throws -> [[UInt8]?]) throws -> [[Datum]] {
    try orphans(among: list) { try absentParents(among: $0, read: read) }
  }

  /// Like `missingParents`, for values of the referenced columns.
  package func absentParents(among list: [[Datum]], read: ([[UInt8]]) throws -> [[UInt8]?]) throws -> [[Datum]] {
    try missingInLeaves(among: list) { try read($1) }
  }

  private func orphans(among list: [[Datum]], absent: ([[Datum]]) throws -> [[Datum]]) throws -> [[Datum]] {
    guard !comparison.isDirect else { return try absent(list) }
    let context = session.statement
    let areOrphans = try comparison.findOrphans(among: list, in: context.timeZone, context, absent: absent)
    return list.indices.filter { areOrphans[$0] }.map { list[$0] }
  }

  /// `read` also gets the reference to the table that has the keys.
  private func missingInLeaves(among list: [[Datum]], read: (Reference, [[UInt8]]) throws -> [[UInt8]?]) throws
    -> [[Datum]]
  {
    guard let partitions else { return try missingInTable(among: list) { try read(self, $0) } }
    let catalog = session.transaction.catalog
    var groups: [OID: [[Datum]]] = [:]
    var tables: [TableDescriptor] = []
    var missing: Set<[Datum]> = []
    for values in list {
      try session.statement.checkInterruptOccasionally()
      guard let table = try partitions.leaf(for: values, in: catalog) else {
        missing.insert(values)
        continue
      }
      if groups[table.oid] == nil { tables.append(table) }
      groups[table.oid, default: []].append(values)
    }
    for table in tables {
      try session.statement.lock(partition: table, .keyShare)
      let leaf = try reference(to: table, partitions)
      missing.formUnion(try leaf.missingInLeaves(among: groups[table.oid] ?? [], read: read))
    }
    return list.filter { missing.contains($0) }
  }

  private func missingInTable(among list: [[Datum]], read: ([[UInt8]]) throws -> [[UInt8]?]) throws -> [[Datum]] {
    session.charge(work: 32 * list.count)
    var probes = list.indices.compactMap { position in
      indexKey(ofParent: list[position]).map { (key: $0, position: position) }
    }
    probes.sort { withBytes($0.key, $1.key) { $0.order($1) < 0 } }
    var keys: [[UInt8]] = []
    // For each of `list`, its position in `keys`.
    var numbers = [Int?](repeating: nil, count: list.count)
    for probe in probes {
      if keys.last != probe.key { keys.append(probe.key) }
      numbers[probe.position] = keys.count - 1
    }
    var exists: [Bool] = []
    for part in keys.chunks(ofCount: Batch.sizeMax) {
      try session.checkInterrupt()
      exists += try read(part).map { $0 != nil }
    }
    return zip(list, numbers).compactMap { values, number in number.map { exists[$0] } == true ? nil : values }
  }

  /// Applies the action for values that were removed from the referenced table, or checks that nothing refers to them. One
  /// statement usually covers all values, so a referencing table without a suitable index is read once.
  private func handleRemoval(of list: [[Datum]], isDeleted: Bool, replacements: [[Datum]]) throws {
    session.charge(work: 16 * list.count)
    // An action needs privileges of the table's owner, not of the client.
    func authorize(_ privileges: Privileges) throws {
      let object = session.access.securable(.table(child))
      try session.access.authorize(
        [Requirement(object: object, privileges: privileges, role: child.owner)],
        statement: "action of foreign key \(Quoting.identifier(key.name))")
    }
    let action = isDeleted ? key.options.onDelete : key.options.onUpdate
    func update() throws {
      try authorize(.update)
      try change(.update(action, isForDeletion: isDeleted), list, replacements: replacements)
    }
    switch action {
    case .cascade where isDeleted:
      try authorize(.delete)
      try change(.delete, list)
    case .cascade:
      try update()
      // If the new value is rounded to the child's old one, the child has not changed, and nothing else checks it.
      let rounded = list.indices.filter { !comparison.survivesAssignment(replacements[$0], session.statement) }
      guard !rounded.isEmpty, let used = try firstReferenced(among: rounded.map { list[$0] }) else { return }
      var error = try stillReferenced(used)
      let cause = "The referencing columns cannot store the new key exactly."
      error.detail = error.detail.map { "\($0) \(cause)" } ?? cause
      throw error
    case .setNull: try update()
    case .setDefault, .noAction, .restrict:
      if action == .setDefault { try update() }
      let used = try action == .restrict ? find(.find(.parent), list) : firstReferenced(among: list)
      if let used { throw try stillReferenced(used) }
    }
  }

  /// Returns one of the removed values to which a row still refers, and whose place no other row has taken.
  private func firstReferenced(among list: [[Datum]]) throws -> [Datum]? {
    let missing = try absentParents(among: list) { try session.transaction.storage.getLatest($0) }
    return try find(.find(.parent), missing)
  }

  /// Returns one of the values that a row of the referencing table matches, or nil if there is none.
  private func find(_ purpose: ChildStatement.Purpose, _ list: [[Datum]]) throws -> [Datum]? {
    guard !list.isEmpty else { return nil }
    let template = try template(for: purpose)
    let arguments = try list.map { try template.arguments(for: $0, session.statement) }
    guard let found = try run(template, rows: arguments.flatMap { $0 })?.vectors.row(0) else { return nil }
    return list[arguments.firstIndex { $0.contains(found) } ?? 0]
  }

  /// Deletes or updates the rows that refer to some values. A cascading update has one replacement for each.
  ///
  /// PostgreSQL runs one statement for each value, which sees what the earlier ones have done. That matters only if a BEFORE trigger
  /// or a volatile function can change the rows of a later value, and only then does each value get its own statement here. The values
  /// are in the order in which their rows were written, so a key has been vacated before it becomes a replacement.
  private func change(_ purpose: ChildStatement.Purpose, _ list: [[Datum]], replacements: [[Datum]] = []) throws {
    let template = try template(for: purpose)
    func act(on positions: Range<Int>) throws {
      var rows: [[Datum]] = []
      for position in positions {
        for arguments in try template.arguments(for: list[position], session.statement) {
          rows.append(replacements.isEmpty ? arguments : arguments + replacements[position])
        }
      }
      try session.transaction.triggers.runAction { _ = try run(template, rows: rows) }
    }
    guard list.count > 1, try callsVolatileRoutine(template) else { return try act(on: list.indices) }
    // The statement triggers fire even if no row refers to any value.
    try act(on: 0..<1)
    for start in stride(from: 1, to: list.count, by: Self.searchedValuesMax) {
      let part: Range<Int> = start..<min(start + Self.searchedValuesMax, list.count)
      guard try find(.find(.parent), Array(list[part])) != nil else { continue }
      for position in part { try act(on: position..<(position + 1)) }
    }
  }

  private func callsVolatileRoutine(_ template: ChildStatement) throws -> Bool {
    let statement = try statement(template.text, template.parameterTypes)
    return try withPlan(of: statement) { (plan: StatementPlan) -> Bool in plan.routineCalls.includeVolatile }
  }

  private func template(for purpose: ChildStatement.Purpose) throws -> ChildStatement {
    if let known = templates[purpose] { return known }
    let names = NameResolver(session.cachedNames.catalog, database: session.statement.database.name, searchPath: [])
    let template = try ChildStatement(purpose, key, of: child, comparison, names: names)
    templates[purpose] = template
    return template
  }

  /// Returns the statement's first row, if it has any.
  private func run(_ template: ChildStatement, rows: [[Datum]]) throws -> Batch? {
    let statement = try statement(template.text, template.parameterTypes)
    let parameters = try template.parameters(for: rows)
    return try withPlan(of: statement) { (plan: StatementPlan) throws -> Batch? in
      if plan.routineCalls.areAny {
        try session.transaction.prepareForRoutines(of: plan)
      } else {
        takeLocalSnapshot(for: plan)
      }
      return try statement.start(plan, parameters: parameters, session).next(1)
    }
  }

  /// Calls `body` in a statement that sees everything that has committed, and has the rights of the referencing table's owner.
  private func withPlan<Result>(of statement: PreparedStatement, _ body: (StatementPlan) throws -> Result) throws
    -> Result
  {
    let transaction = session.transaction
    return try transaction.storage.withNewSnapshots { () throws -> Result in
      transaction.storage.beginStatement()
      // Later reads may concern tables that the snapshot does not cover.
      defer { if transaction.storage.isLimitedToScope { transaction.storage.beginStatement() } }
      let cause = session.statement
      return try session.statements.run { () throws -> Result in
        session.statement.cause = cause
        defer { session.statement.cause = nil }
        return try session.authority.acting(as: child.owner) { try body(statement.plan(session)) }
      }
    }
  }

  /// Spares a statement the oracle. The locks on the descriptors keep its plan valid.
  private func takeLocalSnapshot(for plan: StatementPlan) {
    let transaction = session.transaction
    guard !transaction.definitions.isChanged, transaction.storage.mayTakeLocalSnapshot,
      let scope = plan.scannedTables?.scope(in: session.node.directory)
    else { return }
    // A commit that has found the key in a copy of the referenced table may still be on its way in another shard.
    transaction.storage.takeLocalSnapshot(
      for: indexedRows == nil && partitions == nil ? scope.adding(layout.stored.id) : scope)
  }

  private func statement(_ text: String, _ types: [SQLType]) throws -> PreparedStatement {
    if let known = session.internalStatements[Name(text)], known.parameterTypes == types { return known }
    if session.internalStatements.count == Self.statementsMax { session.internalStatements = [:] }
    let statement = try PreparedStatement.parseInternal(Array(text.utf8), parameterTypes: types, session)
    session.internalStatements[Name(text)] = statement
    return statement
  }

  package func orphaned(_ values: [Datum]) throws -> SQLError {
    if !comparison.isDirect { try comparison.checkCasts(of: values, session.statement) }
    return key.violation(
      in: child,
      "\(try child.describeKey(values, columns: key.columns, session.statement)) is not present in table \"\((namedParent ?? parent).name)\".",
      session)
  }

  package func partlyNull() -> SQLError {
    key.violation(in: child, "MATCH FULL does not allow mixing of null and nonnull key values.", session)
  }

  private func stillReferenced(_ values: [Datum]) throws -> SQLError {
    let parentName = session.transaction.stored.logicalTable(of: parent).name
    var error = key.violation(
      in: child,
      nil,
      message:
        "update or delete on table \"\(parentName)\" violates foreign key constraint \"\(key.name)\" on table \"\(child.name)\"",
      session)
    if try session.access.mayShowValues(of: parent) {
      let removed = try parent.describeKey(values, columns: key.parentColumns, session.statement)
      error.detail = "\(removed) is still referenced from table \"\(child.name)\"."
    }
    return error
  }
}
