import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes

/// The compiled form of a subscribed table. It applies a list of changes without a plan:
///
/// 1. It locks all rows that the changes name by their primary keys, in as few requests as possible.
/// 2. For each change in order, it finds the old row, computes the new one, and passes both to the `TargetLeaf`.
/// 3. It flushes the `WriteSet`, which keeps only the last version of a row that has changed repeatedly.
final class TargetTable {
  /// Where the old row of a change is expected.
  private struct Lookup {
    let pattern: [Datum]
    let leaf: TargetLeaf?
    let key: [UInt8]?
  }

  let mapping: ColumnMapping
  private let access: SessionAccess
  private let statements: StatementStack
  private let context: ExecutionContext
  private let keepAlive: () throws -> Void
  private let router: PartitionRouter?
  private let defaults: [(position: Int, value: ScalarExpression)]
  /// Never iterated.
  private var leaves: [OID: TargetLeaf] = [:]
  /// The leaves that the current statement has reached.
  private var opened: [TargetLeaf] = []
  /// The leaf that the current statement has changed last.
  private var lastChanged: TargetLeaf?
  /// The number of the change that is being processed.
  private var current: Int?

  private static let leavesMax = 256

  /// The table's descriptor must be locked.
  init(
    _ mapping: ColumnMapping, _ access: SessionAccess, _ statements: StatementStack,
    keepAlive: @escaping () throws -> Void
  ) throws {
    let table = mapping.table
    let context = ExecutionContext(statements.current, parameters: [])
    defer { context.end() }
    let binder = Binder(statements.current, names: statements.current.cachedNames)
    self.mapping = mapping
    self.access = access
    self.statements = statements
    self.context = context
    self.keepAlive = keepAlive
    defaults = try mapping.unpublished.map { (position: Int) -> (position: Int, value: ScalarExpression) in
      (position, try Evaluator(context).compile(binder.defaultValue(of: table.columns[position], in: table)))
    }
    if table.isPartitioned {
      let rules = try binder.rules(for: table)
      let tree = try PartitionTree(table, columns: rules.columns, alias: table.name, depth: 0, binder)
      router = try PartitionRouter(tree, rules, context)
    } else {
      router = nil
    }
  }

  /// The context of an error names the change. The object cannot be used after one.
  func apply(_ changes: [SourceChange]) throws {
    try audit(changes)
    context.begin(statements.current, parameters: [])
    defer { context.end() }
    do {
      let lookups: [Lookup?] = try changes.indices.map { number in
        current = number
        return try lookup(changes[number])
      }
      current = nil
      try context.writes.lock(
        lookups.compactMap { $0?.key }, changes.contains { $0.new == nil } ? .update : .noKeyUpdate)
      for number in changes.indices {
        current = number
        try apply(changes[number], number: number, lookups[number])
      }
      current = changes.count == 1 ? 0 : nil
      for leaf in opened { try leaf.close() }
      try context.flushWrites()
      try context.finishWrites()
    } catch let error as SQLError {
      let number: Int? = opened.compactMap { $0.changeBeingWritten }.first ?? current
      let subject: String? = number.map { mapping.describe(changes[$0], statements.current) }
      throw error.adding(context: subject ?? "changes of table \(mapping.relation.name.quoted)")
    }
    opened = []
    lastChanged = nil
    if leaves.count > Self.leavesMax { leaves = [:] }
  }

  private func audit(_ changes: [SourceChange]) throws {
    var privileges: Privileges = []
    for change in changes { privileges.formUnion(change.old == nil ? .insert : change.new == nil ? .delete : .update) }
    let object = access.securable(Relation.table(mapping.table))
    try access.authorize([Requirement(object: object, privileges: privileges, role: access.identity.user)])
  }

  private func lookup(_ change: SourceChange) throws -> Lookup? {
    guard let old = change.old else { return nil }
    let pattern = try mapping.pattern(old, of: change, statements.current)
    // Routing can fail, because the identity need not contain the partition key.
    let table: TableDescriptor? = if let router { try? router.leaf(for: pattern) } else { mapping.table }
    let leaf = try table.map(open)
    return Lookup(pattern: pattern, leaf: leaf, key: leaf?.finder.primaryKey(for: pattern))
  }

  private func apply(_ change: SourceChange, number: Int, _ lookup: Lookup?) throws {
    let found: (leaf: TargetLeaf, row: FoundRow)? = try lookup.flatMap { try find($0, for: change) }
    guard let tuple = change.new else {
      if let found { try write(found.row, nil, to: found.leaf, number: number) }
      return
    }
    var row = found?.row.values ?? mapping.emptyRow
    if found == nil { for (position, value) in defaults { row[position] = try value.value() } }
    try mapping.assign(tuple, of: change, to: &row, statements.current)
    let leaf = try open(router?.leaf(for: row) ?? mapping.table)
    if let found, found.leaf !== leaf {
      if try write(found.row, nil, to: found.leaf, number: number) { try write(nil, row, to: leaf, number: number) }
    } else {
      try write(found?.row, row, to: leaf, number: number)
    }
  }

  /// Keeps the order of recorded changes, because a consumer has to get a moved row's deletion before its insertion.
  @discardableResult
  private func write(_ old: FoundRow?, _ new: [Datum]?, to leaf: TargetLeaf, number: Int) throws -> Bool {
    if let last = lastChanged, last !== leaf, last.recordsChanges { try last.writePending() }
    lastChanged = leaf
    return try leaf.write(old, new, number: number)
  }

  /// Returns nil if the row may have expired here, and the change does not need its values. An update then inserts it again.
  private func find(_ lookup: Lookup, for change: SourceChange) throws -> (leaf: TargetLeaf, row: FoundRow)? {
    if let leaf = lookup.leaf, let row = try leaf.find(lookup.pattern, key: lookup.key) { return (leaf, row) }
    for table in router == nil ? [] : statements.current.catalog.stored.leaves(of: mapping.table) {
      let leaf = try open(table)
      if leaf !== lookup.leaf,
        let row = try leaf.find(lookup.pattern, key: leaf.finder.primaryKey(for: lookup.pattern)),
        leaf.finder.matches(row.values, lookup.pattern)
      {
        return (leaf, row)
      }
    }
    let catalog: StoredCatalog = statements.current.catalog.stored
    let mayHaveExpired: Bool = catalog.leaves(of: mapping.table).contains { !catalog.expiryColumns(of: $0).isEmpty }
    if mayHaveExpired, !change.keepsLargeValue { return nil }
    throw SQLError(
      SQLState("P0002"), "the row that the source has changed does not exist in table \"\(mapping.table.name)\"",
      hint: "Insert a row with this key.")
  }

  private func open(_ table: TableDescriptor) throws -> TargetLeaf {
    if router == nil, let only = opened.first { return only }
    if let known = leaves[table.oid], known.isOpen { return known }
    if router != nil { try statements.current.lock(partition: table, .share) }
    let leaf = try leaves[table.oid] ?? TargetLeaf(table, mapping, context, statements, keepAlive: keepAlive)
    try leaf.open()
    leaves[table.oid] = leaf
    opened.append(leaf)
    return leaf
  }
}

/// Writes the rows of one partition, or of a table that is not partitioned. Changes stay pending until a later one needs their
/// rows, so that their new keys are locked together. All rows that are passed have the columns of the subscribed table.
private final class TargetLeaf {
  let finder: RowFinder
  private(set) var isOpen = false
  /// After an error in a pending change, its number.
  private(set) var changeBeingWritten: Int?
  private let columns: PartitionColumns
  private let writer: TableWriter
  private let checker: ConstraintChecker
  private let triggers: TriggerRunner?
  private let generator: RowGenerator?
  private let context: ExecutionContext
  private var pending: [TableWriter.Change] = []
  private var pendingNumbers: [Int] = []
  /// The hashes of the keys of their old rows. Never iterated.
  private var pendingKeys: Set<Int> = []

  init(
    _ table: TableDescriptor, _ mapping: ColumnMapping, _ context: ExecutionContext, _ statements: StatementStack,
    keepAlive: @escaping () throws -> Void
  ) throws {
    let binder = Binder(statements.current, names: statements.current.cachedNames)
    var rules = try binder.rules(for: table)
    rules.partition = try PartitionConstraint(rules, in: statements.current.catalog.stored, binder)
    var firing = table
    firing.triggers = table.replicaTriggers
    self.context = context
    columns = try PartitionColumns(table, of: mapping.table)
    writer = try TableWriter(rules, context)
    checker = ConstraintChecker(rules, Evaluator(context))
    triggers = try binder.triggers(of: firing, for: [.insert, .update, .delete]).map { try TriggerRunner($0, context) }
    generator = try RowGenerator(rules, context)
    finder = try RowFinder(writer.primary, mapping, context, statements, keepAlive: keepAlive)
  }

  var recordsChanges: Bool { writer.recordsChanges }

  func open() throws {
    try writer.open()
    isOpen = true
  }

  func close() throws {
    try writePending()
    finder.release()
    isOpen = false
  }

  /// Returns the row as all earlier changes have left it. `key` is its primary key, if the pattern has one.
  func find(_ pattern: [Datum], key: [UInt8]?) throws -> FoundRow? {
    // A pending change can affect a row that exists only by having it as its old row.
    if let key, !pendingKeys.contains(Self.hash(key)), let row = try finder.lock(key) { return row }
    try writePending()
    if let key { return try finder.lock(key) }
    return try finder.search(pattern)
  }

  /// Returns false if a trigger cancels the change.
  @discardableResult func write(_ found: FoundRow?, _ proposed: [Datum]?, number: Int) throws -> Bool {
    let old = found.map { columns.forPartition($0.values) }
    var new = proposed.map { columns.forPartition($0) }
    if let triggers {
      guard let result = try triggers.intercept(old: old, new: new) else { return false }
      if new != nil { new = result }
    }
    if let generator, var row = new {
      try generator.complete(&row)
      new = row
    }
    var change = TableWriter.Change(new: new)
    if let found, let old {
      change = try writer.change(key: found.key, stored: found.stored, from: old, to: new, context.writes)
      pendingKeys.insert(Self.hash(found.key))
    }
    if let new { try checker.check([new]) }
    try triggers?.record(old: old, new: new)
    pending.append(change)
    pendingNumbers.append(number)
    if triggers != nil || change.largeValues != nil { try writePending() }
    return true
  }

  func writePending() throws {
    guard !pending.isEmpty else { return }
    try writer.apply(pending, progress: { position in changeBeingWritten = position.map { pendingNumbers[$0] } })
    pending.removeAll(keepingCapacity: true)
    pendingNumbers.removeAll(keepingCapacity: true)
    pendingKeys.removeAll(keepingCapacity: true)
  }

  private static func hash(_ key: [UInt8]) -> Int {
    var hasher = Hasher()
    key.withUnsafeBytes { hasher.combine(bytes: $0) }
    return hasher.finalize()
  }
}

extension TableDescriptor {
  /// The triggers that a replicated change of a row can fire.
  var replicaTriggers: [TriggerDescriptor] { triggers.filter { $0.isForEachRow && $0.mode.fires(inReplica: true) } }
}
