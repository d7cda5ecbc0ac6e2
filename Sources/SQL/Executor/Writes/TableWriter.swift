import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Changes the rows of one table, keeps its indexes in step, and notes the changes that concern foreign keys.
///
/// A list of changes is applied in three steps, so that all its locks need one request:
///
/// 1. Each change is translated into the removals and the additions of keys in the table and its indexes.
/// 2. All those keys are locked, rows before index entries. A row that loses a key is locked FOR UPDATE. An INSERT in a routine may
///    leave its locks pending, and one whose keys are certain to be free may leave them to the commit.
/// 3. The keys are written in order. Like PostgreSQL, this checks uniqueness row by row.
///
/// In a large statement, step 1 passes the keys of most indexes to `SortedIndexWrites` instead.
///
/// During an online rewrite, a `TableMirror` then repeats the changes in the table's new storage.
///
/// A writer can serve many statements, one after the other. It keeps only empty buffers between calls.
package final class TableWriter {
  package typealias Change = ChangedRow

  private struct Removal {
    let key: [UInt8]
    /// If set, the key is removed only if its entry points to this row.
    let owner: [UInt8]?
  }

  private struct Addition {
    let key: [UInt8]
    let row: [UInt8]
    /// If set, the key must not exist yet. The values are for the error.
    let unique: (index: IndexDescriptor?, values: [Datum])?
  }

  let secondary: [IndexWriter]
  /// Set if RETURNING needs the stored form of the new rows.
  final var log: WriteLog?
  /// Whether the changes get `ChangeRecord`s, as of the last `open`.
  package private(set) final var recordsChanges = false
  /// If set, the records are appended here, and the caller passes them to the recorder.
  final var heldRecords: [ChangeRecord.Row]?
  /// The indexes whose entries can differ after an update that keeps the row's key.
  private let affectedByUpdates: [IndexWriter]
  /// Whether an update keeps the values of the primary key.
  private let updatesKeepKeys: Bool
  /// Whether an update gives no foreign key, from or to the table, anything to check.
  private let updatesKeepReferences: Bool
  private let hasPrimaryKey: Bool
  private let sorting: SortedIndexWrites.Scope
  private let unpublishable: UnpublishableChanges?
  private let isPublished: Bool
  /// Whether the table has a `RewriteTarget`. The first write then creates the mirror.
  private let isMirrored: Bool
  private var mirror: TableMirror?
  /// The directory for which `recordsChanges` was determined.
  private var recordingGeneration = UInt64.max
  /// The positions of the key columns that an update may change.
  private let assignedKeyColumns: [Int]
  private var resolved: ResolvedLayout
  private let context: ExecutionContext

  private var removals: [Removal] = []
  private var additions: [Addition] = []
  /// For each change, the end of its removals and of its additions.
  private var ends: [(removals: Int, additions: Int)] = []
  private var keys: [[UInt8]] = []
  /// The rows that are deleted, or changed in a key column.
  private var rowsLosingKeys: [[UInt8]] = []
  /// The updates that change a primary key.
  private var keyChanges: [(old: [UInt8], new: [UInt8])] = []
  private var keyValues: [Datum] = []
  private var oldEntries: [IndexWriter.Entry] = []
  private var newEntries: [IndexWriter.Entry] = []
  private var buffer: [UInt8] = []
  /// Whether the statement's `LargeValueWriter` may be keeping chunks of the staged rows back.
  private var hasUnwrittenChunks = false

  /// The work of encoding one key and its row, for `WorkCounter`.
  private static let workPerKey = 16
  /// A statement with more keys is worth a request of its own.
  private static let pendingKeysMax = 32

  /// Creates a writer that is ready for the context's current statement.
  package convenience init(_ rules: TableRules, _ context: ExecutionContext) throws {
    try self.init(unopened: rules, unchanged: [], sorting: .none, context)
    try open()
  }

  /// `unchanged` has the positions of the columns whose values every update keeps.
  init(unopened rules: TableRules, unchanged: [Int], sorting: SortedIndexWrites.Scope, _ context: ExecutionContext)
    throws
  {
    let table = rules.table
    let unchangedIDs = Set(unchanged.map { table.columns[$0].id })
    let keepsKeys = table.primaryKey?.columns.allSatisfy { unchangedIDs.contains($0.id) } ?? true
    let secondary = try rules.indexes.map { try IndexWriter(unopened: $0, of: rules, context) }
    self.secondary = secondary
    affectedByUpdates = zip(rules.indexes, secondary).compactMap { rule, writer in
      // An index that is being built may be unable to compute a row's entry, and the update must then fail.
      let isUnaffected =
        keepsKeys && writer.isValid && rule.index.usedColumns.allSatisfy(unchangedIDs.contains)
        && (rule.keys + rule.predicate).allSatisfy { $0.isImmutable }
      return isUnaffected ? nil : writer
    }
    updatesKeepKeys = keepsKeys
    // MATCH FULL rejects a mix of nulls and other values even if they are unchanged.
    let keepsForeignKeys = table.foreignKeys.allSatisfy { key in
      !key.options.matchesFull && key.columns.allSatisfy(unchangedIDs.contains)
    }
    let keepsUniqueKeys = table.indexes.allSatisfy { index in
      !index.isUnique || index.columns.allSatisfy { $0.id == 0 || unchangedIDs.contains($0.id) }
    }
    updatesKeepReferences = keepsKeys && keepsForeignKeys && keepsUniqueKeys
    assignedKeyColumns = table.keyColumnPositions.filter { !unchanged.contains($0) }
    hasPrimaryKey = table.primaryKey != nil
    // The rows of a temporary table are not in pages.
    self.sorting = secondary.isEmpty || table.oid.isTemporary ? .none : sorting
    unpublishable = rules.unpublishable
    isPublished = rules.isPublished
    isMirrored = table.rewrite?.target != nil
    resolved = ResolvedLayout(table, index: nil)
    self.context = context
  }

  /// Finds the storage of the table and its indexes. Must precede the first use in each further statement.
  package func open() throws {
    let environment = context.environment
    let generation = environment.directoryGeneration
    try resolved.resolve(environment, generation: generation)
    context.noteUse(of: resolved.layout)
    if !secondary.isEmpty, environment.storage.hasUnsentEntries(of: resolved.layout.stored.id) {
      throw changedDuringSort
    }
    if generation != recordingGeneration {
      recordingGeneration = generation
      recordsChanges = environment.recordsChanges(of: primary.table, isPublished: isPublished)
    }
    for index in secondary { try index.open(generation: generation) }
  }

  package var primary: TableLayout { resolved.layout }

  /// A statement that calls a volatile or a stable function does not sort its entries, but an immutable function can call those.
  private var changedDuringSort: SQLError {
    SQLError.unsupported(
      "changing table \"\(primary.table.name)\" in a function that a large UPDATE, DELETE or MERGE of that table calls",
      hint: "Declare the function that the statement calls as VOLATILE.")
  }

  /// Applies changes in order, and returns the key of the last change's new row, if it has one.
  /// Calls `progress` with the position of the change that it is about to process, or with nil for work that concerns them all.
  /// Calls `noteKey` with the key of each new row.
  @discardableResult
  package func apply(
    _ changes: [Change], progress: (Int?) -> Void = { _ in }, noteKey: ([UInt8]) throws -> Void = { _ in }
  ) throws -> [UInt8]? {
    defer { clear() }
    let lastKey = try stage(changes, progress: progress, noteKey: noteKey)
    try writeStaged(changes, progress: progress)
    return lastKey
  }

  /// Applies a list of changes with each of some writers, whose tables differ. The keys of all are locked together, so their shards are asked
  /// at the same time. `progress` gets the position of the writer, and that of the change.
  static func apply(_ lists: [(writer: TableWriter, changes: [Change])], progress: (Int, Int) -> Void) throws {
    guard let context = lists.first?.writer.context else { return }
    defer { for list in lists { list.writer.clear() } }
    var losingKeys: [[UInt8]] = []
    var earlyKeys: [[UInt8]] = []
    var keys: [[UInt8]] = []
    for (number, list) in lists.enumerated() {
      let writer = list.writer
      _ = try writer.stage(list.changes, progress: { if let position = $0 { progress(number, position) } }) { _ in }
      losingKeys += writer.rowsLosingKeys
      if writer.hasIndexKeysFirst { earlyKeys += writer.rowKeys }
      keys += writer.keys
    }
    try context.writes.lock(losingKeys, .update, areNew: true)
    try context.writes.lock(earlyKeys, areNew: true)
    try context.writes.lock(keys, areNew: true) {
      Prefetch(merging: lists.map { context.environment.prefetch(for: $0.changes, of: $0.writer.primary.table) })
    }
    for (number, list) in lists.enumerated() {
      try list.writer.writeStaged(list.changes) { if let position = $0 { progress(number, position) } }
    }
  }

  /// Step 1. Returns the key of the last change's new row.
  @inline(__always) private func stage(_ changes: [Change], progress: (Int?) -> Void, noteKey: ([UInt8]) throws -> Void)
    throws -> [UInt8]?
  {
    let primary = primary
    context.environment.charge(work: changes.count * (1 + secondary.count) * Self.workPerKey)
    let sorted = sorting == .none ? nil : context.sortedIndexWrites(forChanges: changes.count)
    var lastKey: [UInt8]?
    for position in changes.indices {
      progress(position)
      lastKey = try translate(at: position, of: changes, primary, sorted)
      if let lastKey { try noteKey(lastKey) }
    }
    progress(nil)
    if hasUnwrittenChunks { try writeChunks() }
    return lastKey
  }

  @inline(never) private func writeChunks() throws {
    hasUnwrittenChunks = false
    try context.largeValues.writeChunks()
  }

  /// Steps 2 and 3.
  @inline(__always) private func writeStaged(_ changes: [Change], progress: (Int?) -> Void) throws {
    let environment = context.environment
    let writes = context.writes
    let primary = primary
    if try !(environment.locksLater && lockLater(for: changes, writes)) { try lock(for: changes, primary, writes) }
    if isMirrored {
      try writeMirrored(changes, writes, progress: progress)
    } else {
      for position in ends.indices {
        progress(position)
        try write(at: position, of: changes, writes)
      }
    }
    progress(nil)
    if let log { record(changes, in: log) }
    if !keyChanges.isEmpty { try environment.keyChangeLog(for: primary.stored.id)?.add(keyChanges) }
    if updatesKeepReferences, changes.allSatisfy({ $0.old != nil && $0.new != nil }) {
      environment.noteUpdated(count: changes.count, in: primary.table)
    } else {
      try environment.note(changes, of: primary.table)
    }
  }

  @inline(__always) private func write(at position: Int, of changes: [Change], _ writes: WriteSet) throws {
    let start = position == 0 ? (removals: 0, additions: 0) : ends[position - 1]
    if recordsChanges { try recordChange(at: position, of: changes, firstAddition: start.additions, writes) }
    for index in start.removals..<ends[position].removals { try remove(removals[index], writes) }
    for index in start.additions..<ends[position].additions { try add(additions[index], writes) }
  }

  /// Step 3 for a table with a `RewriteTarget`. The mirror comes last, so that the table's own constraints decide first.
  @inline(never) private func writeMirrored(_ changes: [Change], _ writes: WriteSet, progress: (Int?) -> Void) throws {
    var mirrored: [TableMirror.Change] = []
    for (position, change) in changes.enumerated() {
      progress(position)
      var stored = TableMirror.Change(newValues: change.new)
      if let key = change.old?.key, let row = writes[key] { stored.old = KeyedRow(key: key, row: row) }
      if change.new != nil {
        let addition = additions[position == 0 ? 0 : ends[position - 1].additions]
        stored.new = KeyedRow(key: addition.key, row: addition.row)
      }
      mirrored.append(stored)
      try write(at: position, of: changes, writes)
    }
    progress(nil)
    #if PLANTED_BUGS
      if PlantedBug.rewriteWriterMissesTarget.isPlanted, changes.allSatisfy({ $0.old != nil && $0.new != nil }) {
        return
      }
    #endif
    let mirror = try mirror ?? TableMirror(RowConverter(primary.table, for: .new, context), context)
    self.mirror = mirror
    try mirror.apply(mirrored, progress: progress)
  }

  /// Precedes the writes of a change, so that the write set still has the row that it replaces.
  @inline(never) private func recordChange(
    at position: Int, of changes: [Change], firstAddition: Int, _ writes: WriteSet
  )
    throws
  {
    let oldKey = changes[position].old?.key
    let newKey: [UInt8]? = if case .some = changes[position].new { additions[firstAddition].key } else { nil }
    let record = ChangeRecord.Row(
      table: primary.table.oid, isTyped: primary.source == .typedRows, oldKey: oldKey, newKey: newKey,
      replaced: oldKey.flatMap { writes[$0] })
    if case .some = heldRecords {
      heldRecords?.append(record)
    } else {
      let environment = context.environment
      try environment.changeRecorder.add(record, environment)
    }
  }

  /// The first addition of a change is its row.
  @inline(never) private func record(_ changes: [Change], in log: WriteLog) {
    for (position, change) in changes.enumerated() {
      guard change.new != nil else {
        log.entries.append(.deleted)
        continue
      }
      let addition = additions[position == 0 ? 0 : ends[position - 1].additions]
      log.entries.append(.written(key: addition.key, row: addition.row, isUpdate: change.old != nil))
    }
  }

  /// One call locks in key order, which usually has a table before its indexes.
  @inline(__always) private var hasIndexKeysFirst: Bool {
    guard keys.count > 1 else { return false }
    let table = primary.stored.id
    return keys.contains { StateKey.table(of: $0) < table }
  }

  private var rowKeys: [[UInt8]] { keys.filter { StateKey.table(of: $0) == primary.stored.id } }

  @inline(__always) private func lock(for changes: [Change], _ primary: TableLayout, _ writes: WriteSet) throws {
    if !rowsLosingKeys.isEmpty { try writes.lock(rowsLosingKeys, .update, areNew: true) }
    if hasIndexKeysFirst { try writes.lock(rowKeys, areNew: true) }
    if writes.mayDeferLocks, removals.isEmpty { return try lockOrDefer(for: changes, writes) }
    try writes.lock(keys, areNew: true) { context.environment.prefetch(for: changes, of: primary.table) }
  }

  /// Leaves the locks of new rows to the commit if no other transaction can create their keys (Docs/Internals/Locks.md). The key of an
  /// entry that is not unique includes that of its row.
  @inline(never) private func lockOrDefer(for changes: [Change], _ writes: WriteSet) throws {
    let environment = context.environment
    let table = primary.table
    let storage = primary.stored.id
    guard !keys.isEmpty, keys.count <= Self.pendingKeysMax, changes.allSatisfy({ $0.old == nil }),
      !hasPrimaryKey || !table.foreignKeys.isEmpty, !table.hasNamedStorage,
      secondary.allSatisfy({ $0.isValid && !$0.checksConflicts }),
      additions.allSatisfy({ $0.unique == nil || StateKey.table(of: $0.key) == storage })
    else { return try writes.lock(keys, areNew: true) { environment.prefetch(for: changes, of: table) } }
    let needed = environment.prefetch(for: changes, of: table)
    guard !hasPrimaryKey || needed.owners != nil, environment.storage.deferLocks(on: keys, needed) else {
      return try writes.lock(keys, areNew: true) { needed }
    }
    try writes.assumeFree(keys)
  }

  /// Continues as if the keys of new rows were free. Returns false, without an effect, if they have to be locked now.
  @inline(never) private func lockLater(for changes: [Change], _ writes: WriteSet) throws -> Bool {
    let environment = context.environment
    let table = primary.table
    // A mirror needs a request anyway, and so does a foreign key that has yet to lock its tables.
    guard !isMirrored, removals.isEmpty, additions.count <= Self.pendingKeysMax, writes.isEmpty,
      environment.storage.mayLockLater,
      environment.prefetch(for: changes, of: table).descriptors.isEmpty
    else { return false }
    // A statement's locks are taken in key order, and a row has to precede its index entries.
    guard keys.allSatisfy({ StateKey.table(of: $0) >= primary.stored.id }) else { return false }
    var locks: [PendingLock] = []
    for addition in additions {
      var lock = PendingLock(addition.key, orFailWith: nil)
      if let unique = addition.unique {
        // The error depends on the role and the settings, which may differ when the lock is taken.
        guard let error = try? table.duplicate(unique.values, in: unique.index, environment) else { return false }
        lock.error = error
      }
      locks.append(lock)
    }
    guard try environment.lockLater(locks, as: .newKey) else { return false }
    try writes.assumeFree(keys)
    return true
  }

  /// Like the other `apply`, but first checks the new rows.
  @discardableResult
  package func apply(_ changes: [Change], checking constraints: ConstraintChecker) throws -> [UInt8]? {
    for position in changes.indices where changes[position].largeValues != nil {
      return try applyInParts(changes, checking: constraints)
    }
    guard !changes.isEmpty else { return nil }
    try check(changes, constraints)
    return try apply(changes)
  }

  /// Applies changes of which some have large values. A part ends when about `LargeValueReader.batchBytes` of those are in memory.
  @inline(never) private func applyInParts(_ changes: [Change], checking constraints: ConstraintChecker) throws
    -> [UInt8]?
  {
    let reader = LargeValueReader(readAhead: changes.count > 1 ? readAhead(for: changes, constraints) : nil)
    defer { reader.release() }
    var part: [Change] = []
    var lastKey: [UInt8]?
    for position in changes.indices {
      let change = changes[position]
      if change.largeValues == nil {
        try check([change], constraints)
        part.append(change)
      } else {
        part.append(try prepare(change, checking: constraints, reader))
      }
      guard reader.byteCount >= LargeValueReader.batchBytes || position == changes.count - 1 else { continue }
      lastKey = try apply(exchange(&part, with: []))
      reader.release()
    }
    return lastKey
  }

  private func readAhead(for changes: [Change], _ constraints: ConstraintChecker) -> ChunkReadAhead {
    let readAhead = ChunkReadAhead()
    let forUpdates = neededValues(isUpdate: true, constraints)
    let forDeletions = neededValues(isUpdate: false, constraints)
    for change in changes {
      guard let values = change.largeValues else { continue }
      readAhead.expect(values.missing(in: change, where: change.new == nil ? forDeletions : forUpdates), in: primary)
    }
    return readAhead
  }

  /// Checks the new rows of changes without large values.
  @inline(__always) private func check(_ changes: [Change], _ constraints: ConstraintChecker) throws {
    do { try constraints.check(changes) } catch let error as SQLError
      where changes.contains(where: { $0.carried != nil })
    {
      // The error shows the whole row, so the rows are checked again, with the values of one at a time in memory.
      guard error.state == .notNullViolation || error.state == .checkViolation else { throw error }
      for change in changes {
        try context.environment.checkInterrupt()
        if let new = change.new { try constraints.check([change.carried?.completing(new) ?? new]) }
      }
      throw error
    }
  }

  /// Returns the ids of the columns that the keys, the indexes and the foreign keys need for an update or a deletion.
  func usedColumns(isUpdate: Bool) -> Set<UInt16> {
    let table = primary.table
    let indexes = (isUpdate && updatesKeepKeys ? affectedByUpdates : secondary).map { $0.descriptor }
    var used = Set(table.foreignKeys.flatMap { $0.columns })
    for index in indexes + (table.primaryKey.map { [$0] } ?? []) { used.formUnion(index.usedColumns) }
    return used
  }

  /// Returns a test for the large values of an old row that the indexes, the foreign keys or the checks need.
  private func neededValues(isUpdate: Bool, _ constraints: ConstraintChecker) -> (_ column: UInt16, _ isKept: Bool) ->
    Bool
  {
    let used = usedColumns(isUpdate: isUpdate)
    let checked = constraints.usedColumns
    return { column, isKept in used.contains(column) || isKept && checked.contains(column) }
  }

  /// Whether the new row of a change belongs to another partition. The change gets the large values that the partition key needs.
  func leavesPartition(_ change: inout Change, checking constraints: ConstraintChecker, _ reader: LargeValueReader)
    throws -> Bool
  {
    guard let partition = constraints.partition else { return false }
    if let largeValues = change.largeValues {
      func read(_ pointers: [ValuePointer]) throws -> [Datum] {
        try reader.values(pointers, of: primary, from: .lockedRow, context.environment)
      }
      try largeValues.load(into: &change, with: read) { column, isKept in
        isKept && partition.usedColumns.contains(column)
      }
    }
    guard let new = change.new else { return false }
    return try !partition.contains(new)
  }

  /// Returns a change with those large values that the indexes, the foreign keys and the checks need, and checks its new row.
  package func prepare(_ original: Change, checking constraints: ConstraintChecker, _ reader: LargeValueReader) throws
    -> Change
  {
    guard let largeValues = original.largeValues else {
      try constraints.check([original])
      return original
    }
    func read(_ pointers: [ValuePointer]) throws -> [Datum] {
      try reader.values(pointers, of: primary, from: .lockedRow, context.environment)
    }
    var change = original
    try largeValues.load(into: &change, with: read, where: neededValues(isUpdate: original.new != nil, constraints))
    do { try constraints.check([change]) } catch let error as SQLError
      where error.state == .notNullViolation || error.state == .checkViolation
    {
      // The error shows the whole row.
      try largeValues.load(into: &change, with: read) { _, isKept in isKept }
      try constraints.check([change])
      throw error
    }
    return change
  }

  /// Returns the change of a row that is known with all its values. The large values that stay the same are not written again.
  /// Throws 27000 if a trigger has changed the row since it was `stored`.
  package func change(key: [UInt8], stored: [UInt8], from old: [Datum], to new: [Datum]?, _ writes: WriteSet) throws
    -> Change
  {
    guard try writes.lock(key, .noKeyUpdate) == stored else { throw SQLError.changedByNestedStatement }
    func unchanged() -> [Int] { old.indices.filter { new?[$0].isIdentical(to: old[$0]) == true } }
    var change = Change(old: (key, old), new: new)
    change.largeValues = try ReplacedValues.of(stored, in: primary, unchanged: unchanged())
    return change
  }

  private func clear() {
    removals.recycle()
    additions.recycle()
    ends.recycle()
    keys.recycle()
    if !rowsLosingKeys.isEmpty { rowsLosingKeys.recycle() }
    if !keyChanges.isEmpty { keyChanges.recycle() }
    keyValues.recycle()
    oldEntries.recycle()
    newEntries.recycle()
  }

  private func remove(_ removal: Removal, _ writes: WriteSet) throws {
    if let owner = removal.owner {
      guard let entry = writes[removal.key], try primary.rowKey(in: KeyedRow(key: removal.key, row: entry)) == owner
      else { return }
    }
    try writes.write(removal.key, nil)
  }

  private func add(_ addition: Addition, _ writes: WriteSet) throws {
    if let unique = addition.unique, writes[addition.key] != nil {
      throw try primary.table.duplicate(unique.values, in: unique.index, context.environment)
    }
    try writes.write(addition.key, addition.row)
  }

  // MARK: - Translating changes

  /// Appends the removals, the additions and the keys of one change. Returns the key of its new row.
  private func translate(at position: Int, of changes: [Change], _ primary: TableLayout, _ sorted: SortedIndexWrites?)
    throws -> [UInt8]?
  {
    // Copying the parts is several times cheaper than copying the change.
    let old = changes[position].old
    let new = changes[position].new
    let largeValues = changes[position].largeValues
    if let unpublishable, old != nil { try unpublishable.check(new == nil ? .delete : .update) }
    let start = (removals: removals.count, additions: additions.count)
    var newKey: [UInt8]?
    var keepsKey = false
    if let row = new {
      let key = try key(of: row, replacing: old?.key, primary)
      keepsKey = old.map { Self.areEqual($0.key, key) } ?? false
      let stored = try encode(row, replacing: largeValues, adding: changes[position].carried, primary)
      additions.append(Addition(key: key, row: stored, unique: keepsKey ? nil : (primary.index, keyValues)))
      newKey = key
    }
    if let largeValues {
      let mayBeOwn = recordsChanges && old.map { context.environment.changeRecorder.mayHaveChanged($0.key) } == true
      context.largeValues.remove(largeValues.removed, in: primary, leavesNotes: mayBeOwn)
    }
    if !keepsKey, let old {
      removals.append(Removal(key: old.key, owner: nil))
      if let newKey { keyChanges.append((old.key, newKey)) }
    }
    if let old, losesKey(old.values, becoming: new) { rowsLosingKeys.append(old.key) }
    sorted?.beginChange(in: primary.stored.id)
    for index in keepsKey ? affectedByUpdates : secondary {
      try translate(changes[position], newKey: newKey, in: index, sorted)
    }
    for index in start.removals..<removals.count { keys.append(removals[index].key) }
    for index in start.additions..<additions.count { keys.append(additions[index].key) }
    ends.append((removals.count, additions.count))
    return newKey
  }

  private func losesKey(_ old: [Datum], becoming new: [Datum]?) -> Bool {
    guard let new else { return true }
    #if PLANTED_BUGS
      if PlantedBug.keyChangeNotLocked.isPlanted { return false }
    #endif
    return assignedKeyColumns.contains { !old[$0].isIdentical(to: new[$0]) }
  }

  /// Returns the stored form of a new row, and creates the chunks of its new large values.
  private func encode(
    _ row: [Datum], replacing old: ReplacedValues?, adding carried: CarriedFields?, _ primary: TableLayout
  ) throws -> [UInt8] {
    var stored = try primary.encode(old?.withoutKept(row) ?? row, buffer: &buffer)
    if let carried { stored = try carried.adding(to: stored, in: primary) }
    guard stored.count > SQLLimits.smallValueBytes || old != nil else { return stored }
    let environment = context.environment
    environment.noteValue(bytes: stored.count)
    guard stored.count > environment.largeValueSettings.wholeRowBytes || old != nil else { return stored }
    hasUnwrittenChunks = true
    return try context.largeValues.store(stored, keeping: old?.kept ?? [], in: primary)
  }

  /// Returns the key of a new row. If it has to be encoded, leaves its values in `keyValues`.
  private func key(of row: [Datum], replacing oldKey: [UInt8]?, _ primary: TableLayout) throws -> [UInt8] {
    if updatesKeepKeys, let oldKey { return oldKey }
    guard hasPrimaryKey else { return primary.key(rowID: context.environment.nextRowID()) }
    keyValues.recycle()
    for position in primary.keyPositions { keyValues.append(row[position]) }
    return try primary.key(keyValues)
  }

  private func translate(_ change: Change, newKey: [UInt8]?, in index: IndexWriter, _ sorted: SortedIndexWrites?) throws
  {
    oldEntries.recycle()
    newEntries.recycle()
    // PostgreSQL need not evaluate an unchanged index, and the action of a foreign key would do so as the table's owner, with the
    // caller's search path.
    if index.callsUserCode, let newKey, index.keepsEntries(change, rowKey: newKey) { return }
    if let old = change.old { try index.appendEntries(ofRemoved: old.values, rowKey: old.key, to: &oldEntries) }
    if let new = change.new, let newKey { try index.appendEntries(of: new, rowKey: newKey, to: &newEntries) }
    if index.checksConflicts, !newEntries.isEmpty, let newKey { try index.noteForCheck(change, rowKey: newKey) }
    var kept: Set<[UInt8]> = []
    if let old = oldEntries.first, let new = newEntries.first {
      #if PLANTED_BUGS
        if PlantedBug.indexEntryKept.isPlanted, old.key != new.key { return }
      #endif
      if Self.areEqual(old.value, new.value) {
        if oldEntries.count > 1 || newEntries.count > 1 {
          kept = Set(oldEntries.map { $0.key }).intersection(newEntries.map { $0.key })
        } else if Self.areEqual(old.key, new.key) {
          return
        }
      }
    }
    // A mirror may lock a unique key only after the table's own.
    if let sorted, sorted.accepts(index, in: sorting), !isMirrored || !index.descriptor.isUnique {
      return try passEntries(except: kept, of: index, to: sorted)
    }
    for entry in oldEntries where kept.isEmpty || !kept.contains(entry.key) {
      // While a unique index is built, the row may have no entry yet, and a duplicate may have one with the same key.
      removals.append(Removal(key: entry.key, owner: index.isValid ? nil : change.old?.key))
    }
    for entry in newEntries where kept.isEmpty || !kept.contains(entry.key) {
      additions.append(
        Addition(key: entry.key, row: entry.value, unique: entry.uniqueValues.map { (index.descriptor, $0) }))
    }
  }

  @inline(never) private func passEntries(
    except kept: Set<[UInt8]>, of index: IndexWriter, to sorted: SortedIndexWrites
  ) throws {
    for entry in oldEntries where kept.isEmpty || !kept.contains(entry.key) { try sorted.remove(entry, from: index) }
    for entry in newEntries where kept.isEmpty || !kept.contains(entry.key) { try sorted.add(entry, to: index) }
  }

  private static func areEqual(_ a: [UInt8], _ b: [UInt8]) -> Bool { withBytes(a, b) { $0.equals($1) } }
}
