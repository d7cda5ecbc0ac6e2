import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Inserts, updates and deletes whole rows of a table in any mixture, and routes them if the table is partitioned.
///
///     a row ─► its leaf ─► BEFORE triggers ─► generated columns ─► policies, constraints ─► pending in the leaf
///
/// These steps keep the order of the rows. The pending changes of each leaf are then written together at the end of the batch, so
/// that their locks need one request. So are those of all leaves, if they are in several shards. A statement whose functions could notice that has batches of one row.
///
/// All rows that are passed or returned have the columns of the table that the statement names. The further columns of an
/// inheritor are taken from its locked row.
final class RowWriter {
  /// A row that the statement has locked.
  struct LockedRow {
    let leaf: OID
    let key: [UInt8]
    let stored: [UInt8]
    let values: [Datum]
  }

  /// A row as it was written, and the table that has it.
  typealias Result = (values: [Datum], leaf: OID)

  /// A leaf, or the table itself if that is not partitioned.
  private final class Target {
    let rules: TableRules
    let columns: PartitionColumns
    /// Whether the leaf has more columns than the table.
    let isWider: Bool
    let writer: TableWriter
    let constraints: ConstraintChecker
    let triggers: TriggerRunner?
    let generator: RowGenerator?
    var isOpen = false
    var pending: [TableWriter.Change] = []
    /// For each pending change, its row in the batch.
    var origins: [Int] = []

    init(
      _ rules: TableRules, _ triggerRules: TriggerRules?, for modification: Modification, _ context: ExecutionContext
    )
      throws
    {
      let table = modification.table
      // The plan does not know the functions that a leaf's constraints and triggers call. Those may read or change the leaf.
      let conditions: [Expression] = triggerRules?.list.compactMap { $0.condition } ?? []
      let isObserved = (rules.checks + conditions).contains { $0.isVolatile }
      self.rules = rules
      columns = try PartitionColumns(rules.table, of: table)
      isWider = rules.table.columns.count > table.columns.count
      writer = try TableWriter(
        unopened: rules, unchanged: [], sorting: isObserved ? .none : SortedIndexWrites.Scope(modification), context)
      constraints = ConstraintChecker(rules, Evaluator(context))
      triggers = try triggerRules.map { try TriggerRunner($0, context) }
      generator = try RowGenerator(rules, context)
      triggers?.partition = constraints.partition
    }

    /// Returns the row as the BEFORE triggers leave it, or nil if one cancels the change. The rows have the leaf's columns.
    func intercept(old: [Datum]?, new: [Datum]?) throws -> [Datum]? {
      guard var row = try triggers == nil ? new ?? old : triggers?.intercept(old: old, new: new) else { return nil }
      if new != nil { try generator?.complete(&row, replacing: old) }
      return row
    }
  }

  private let modification: Modification
  /// Nil unless the table is partitioned.
  private let router: PartitionRouter?
  /// The triggers of a table with leaves. They only collect the rows of their transition tables.
  private let transitions: TriggerRunner?
  private let policies: PolicyChecker?
  private let log: WriteLog?
  private let targets: PartitionCache<Target>
  private let context: ExecutionContext
  /// Pays for the further columns of the batch's rows.
  private let largeValues = LargeValueReader()
  private var opened: [Target] = []
  private var unwritten: [Target] = []
  /// For each pending change that gets a `ChangeRecord`, in order: its leaf, and its position among that leaf's changes.
  private var recorded: [(target: Target, position: Int)] = []
  /// The old keys of the rows that the batch has moved, if other sessions can see them.
  private var movedKeys: [[UInt8]] = []
  /// The row of the batch to which the current work, or an error, belongs.
  private(set) var currentRow = 0

  /// Takes the triggers and the policies of `owner`, which it does not retain.
  init(_ modification: Modification, router: PartitionRouter?, _ owner: ModifyOperator) {
    self.modification = modification
    self.router = router
    transitions = modification.partitions == nil ? nil : owner.triggers
    policies = owner.policies
    log = owner.writer.log
    context = owner.context
    targets = PartitionCache(owner.context)
  }

  /// Ends a run.
  func reset() {
    while let target = opened.popLast() {
      target.isOpen = false
      target.pending.recycle()
      target.origins.recycle()
      target.writer.heldRecords = nil
    }
    unwritten.recycle()
    if !recorded.isEmpty { recorded = [] }
    movedKeys.recycle()
    largeValues.release()
  }

  // MARK: - Leaves

  /// Locks a leaf against schema changes. This must precede the locks on its rows.
  func open(_ leaf: OID) throws { _ = try target(leaf) }

  /// Whether a batch should lock all its leaves at once, because they have colocation groups of their own.
  var opensLeavesTogether: Bool { router != nil && modification.table.sharding.groupsPartitions }

  /// Locks the leaves of a batch with one request. The list may repeat them.
  func lock(leaves: [OID]) throws {
    guard let tree = modification.partitions else { return }
    let unlocked = Set(leaves).subtracting(opened.map { $0.rules.table.oid }).sorted()
    guard unlocked.count > 1 else { return }
    let tables: [TableDescriptor] = try unlocked.map { try tree.table($0) }
    try context.environment.lock(partitions: tables, .share)
  }

  private func target(_ oid: OID) throws -> Target {
    let target = try targets.value(for: oid) { () -> Target in
      guard let tree = modification.partitions else {
        return try Target(modification.rules, modification.triggers, for: modification, context)
      }
      let (rules, triggers) = try tree.rules(of: tree.table(oid), context.environment.planning)
      return try Target(rules, triggers, for: modification, context)
    }
    guard !target.isOpen else { return target }
    if modification.partitions != nil {
      try context.environment.lock(partition: target.rules.table, .share)
    }
    try target.writer.open()
    target.writer.log = log
    target.isOpen = true
    opened.append(target)
    return target
  }

  /// Opens a leaf for routed rows that the caller writes itself. Returns nil if the leaf has to see each row.
  func rulesForLoad(into leaf: OID) throws -> TableRules? {
    let target = try target(leaf)
    guard target.triggers == nil, target.generator == nil else { return nil }
    var rules = target.rules
    rules.partition = nil
    return rules
  }

  /// Returns all values of a locked row. `reader` pays for the large ones.
  func decode(key: [UInt8], stored: [UInt8], in leaf: OID, _ reader: LargeValueReader) throws -> [Datum] {
    let layout = try target(leaf).writer.primary
    let positions = Array(modification.columns.indices)
    return try reader.decode(
      key: key, row: stored, positions: positions, of: modification.table, in: layout, from: .lockedRow,
      context.environment)
  }

  // MARK: - Changes

  /// Calls `change` for each row of a batch, and then writes what it has passed to the methods below.
  func writeBatch(count: Int, _ change: (Int) throws -> Void) throws {
    for row in 0..<count {
      currentRow = row
      try context.environment.checkInterruptOccasionally()
      do { try change(row) } catch let error as SQLError where error.concernsRow {
        // A duplicate among the earlier rows takes precedence.
        try writePending()
        throw error
      }
    }
    try writePending()
    largeValues.release()
    if !movedKeys.isEmpty { try context.environment.noteMoved(rowKeys: exchange(&movedKeys, with: [])) }
  }

  /// Returns nil if a trigger cancels the change, as do `update` and `delete`.
  func insert(_ values: [Datum]) throws -> Result? {
    let target = try target(router?.leaf(for: values).oid ?? modification.table.oid)
    guard let new = try target.intercept(old: nil, new: target.columns.forPartition(values)) else { return nil }
    let result = target.columns.forTable(new)
    try checkPolicies(result, .inserted, in: target)
    try add(TableWriter.Change(new: new), to: target)
    try transitions?.record(old: nil, new: result)
    return (result, target.rules.table.oid)
  }

  func delete(_ row: LockedRow) throws -> Result? {
    let target = try target(row.leaf)
    let old = try allValues(of: row, in: target)
    guard try target.intercept(old: old, new: nil) != nil else { return nil }
    try replace(row, old, with: nil, in: target)
    try transitions?.record(old: row.values, new: nil)
    return (row.values, row.leaf)
  }

  func update(_ row: LockedRow, to values: [Datum]) throws -> Result? {
    let target = try target(row.leaf)
    let old = try allValues(of: row, in: target)
    guard let new = try target.intercept(old: old, new: target.columns.replacing(old, with: values)) else { return nil }
    let result = target.columns.forTable(new)
    if let router, try target.constraints.partition?.contains(new) == false {
      return try move(row, from: target, to: result, router)
    }
    try checkPolicies(result, .updated, in: target)
    try replace(row, old, with: new, in: target)
    try transitions?.record(old: row.values, new: result)
    return (result, row.leaf)
  }

  /// Row movement. The triggers of the two leaves see a deletion and an insertion. Transition tables, policies and the foreign keys
  /// to the partitioned table see an update.
  private func move(_ row: LockedRow, from source: Target, to values: [Datum], _ router: PartitionRouter) throws
    -> Result?
  {
    let old = source.columns.forPartition(row.values)
    guard try source.intercept(old: old, new: nil) != nil else { return nil }
    let target = try target(router.leaf(for: values).oid)
    let environment = context.environment
    let isReferenced = environment.catalog.stored.ancestors(of: source.rules.table).contains {
      !$0.referencedBy.isEmpty
    }
    // As in PostgreSQL, the deletion precedes the changes of the new leaf's BEFORE triggers. A foreign key needs their result first.
    let deletesFirst = !isReferenced && target.triggers != nil
    if deletesFirst {
      try replace(row, old, with: nil, in: source)
      try writePending()
    }
    guard let new = try target.intercept(old: nil, new: target.columns.forPartition(values)) else {
      if !deletesFirst { try replace(row, old, with: nil, in: source) }
      return nil
    }
    let result = target.columns.forTable(new)
    try checkPolicies(result, .updated, in: target)
    if !row.leaf.isTemporary { movedKeys.append(row.key) }
    if isReferenced {
      try writePending()
      try replace(row, old, with: nil, in: source)
      try environment.movingRow(to: source.columns.forPartition(result), within: modification.table, writePending)
    } else if !deletesFirst {
      try replace(row, old, with: nil, in: source)
    }
    try add(TableWriter.Change(new: new), to: target)
    try transitions?.record(old: row.values, new: result)
    return (result, target.rules.table.oid)
  }

  private func checkPolicies(_ row: [Datum], _ subject: PolicyCheck.Subject, in target: Target) throws {
    guard let policies else { return }
    if let tree = modification.partitions { context.enter(leaf: target.rules.table.oid, of: tree) }
    try policies.check([row], subject)
  }

  /// Returns a value for each column of the row's leaf.
  private func allValues(of row: LockedRow, in target: Target) throws -> [Datum] {
    guard target.isWider else { return target.columns.forPartition(row.values) }
    context.environment.noteValue(bytes: row.stored.count)
    return try largeValues.decode(
      key: row.key, row: row.stored, in: target.writer.primary, from: .lockedRow, context.environment)
  }

  /// `old` and `new` have the columns of the leaf.
  private func replace(_ row: LockedRow, _ old: [Datum], with new: [Datum]?, in target: Target) throws {
    try add(target.writer.change(key: row.key, stored: row.stored, from: old, to: new, context.writes), to: target)
  }

  private func add(_ change: TableWriter.Change, to target: Target) throws {
    try target.constraints.check([change])
    try target.triggers?.record(old: change.old?.values, new: change.new)
    if target.pending.isEmpty { unwritten.append(target) }
    if target.writer.recordsChanges {
      if target.pending.isEmpty { target.writer.heldRecords = [] }
      recorded.append((target, target.pending.count))
    }
    target.pending.append(change)
    target.origins.append(currentRow)
  }

  private func writePending() throws {
    let row = currentRow
    defer {
      unwritten.recycle()
      if !recorded.isEmpty { recorded.recycle() }
    }
    let writesTogether = unwritten.count > 1 && context.environment.spansShards(unwritten.map { $0.rules.table })
    if writesTogether {
      try TableWriter.apply(unwritten.map { (writer: $0.writer, changes: $0.pending) }) { number, position in
        currentRow = unwritten[number].origins[position]
      }
    }
    for target in unwritten {
      if !writesTogether {
        try target.writer.apply(
          target.pending, progress: { if let position = $0 { currentRow = target.origins[position] } })
      }
      target.pending.recycle()
      target.origins.recycle()
    }
    currentRow = row
    if !recorded.isEmpty { try recordChanges() }
  }

  /// The changes were written leaf by leaf, but a consumer has to get a moved row's deletion before its insertion.
  @inline(never) private func recordChanges() throws {
    let environment = context.environment
    let recorder = environment.changeRecorder
    for (target, position) in recorded {
      guard let record = target.writer.heldRecords?[position] else {
        preconditionFailure("a written change has a record")
      }
      try recorder.add(record, environment)
    }
    for target in unwritten { target.writer.heldRecords = nil }
  }
}
