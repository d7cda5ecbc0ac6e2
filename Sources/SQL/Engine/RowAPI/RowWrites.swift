import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// Serves a put, a patch, a delete or a batch.
///
/// Consecutive operations on different rows of one table are applied like one statement, after which foreign keys are checked.
struct RowWrites {
  /// An operation as the request has it.
  private struct Item {
    enum Form {
      case path([UInt8], row: ArraySlice<UInt8>)
      case json(ArraySlice<UInt8>, row: ArraySlice<UInt8>)
      case typed(TypedWrite.Change)
    }

    let kind: OperationKind
    let table: String
    let condition: Condition
    let form: Form
  }

  /// An operation in SQL's terms.
  private struct Step {
    let kind: OperationKind
    let condition: Condition
    let table: RowTable
    let key: [UInt8]
    /// Includes the key columns for a put.
    let assignments: RowTable.Assignments

    /// The columns whose values the new row inherits.
    var unassignedPositions: [Int] {
      kind == .patch ? Set(table.allPositions).subtracting(assignments.map { $0.position }).sorted() : []
    }
  }

  private let call: RowCall
  private let operation: Operation
  private let items: [Item]

  /// The work that is counted for each column of a row that is written (`WorkCounter`).
  private static let columnWork = 8

  init(_ call: RowCall, _ operation: Operation) throws {
    self.call = call
    self.operation = operation
    items =
      switch operation {
      case .put(let path, let body, let condition), .patch(let path, let body, let condition):
        [
          Item(
            kind: operation.kind ?? .put, table: path.table, condition: condition, form: .path(path.key, row: body[...])
          )
        ]
      case .delete(let path, let condition):
        [Item(kind: .delete, table: path.table, condition: condition, form: .path(path.key, row: []))]
      case .write(let write):
        write.changes.map { Item(kind: $0.kind, table: $0.table.name, condition: $0.condition, form: .typed($0)) }
      case .batch(let body):
        try body.withBytes(BatchReader.operations).map {
          Item(
            kind: $0.kind, table: $0.table, condition: $0.condition,
            form: .json(body[$0.key], row: body[$0.row ?? 0..<0]))
        }
      default: preconditionFailure("the operation writes rows")
      }
  }

  /// Deletes rows by their state keys, without a check of privileges. The table's descriptor must be locked.
  static func delete(_ keys: [[UInt8]], from table: RowTable, _ call: RowCall) throws {
    let writes = try RowWrites(call, .delete(RowPath(table: table.descriptor.name, key: []), .none))
    let writer = try table.writer()
    var rest = keys.map { Step(kind: .delete, condition: .none, table: table, key: $0, assignments: []) }[...]
    while !rest.isEmpty {
      let run = firstRun(of: rest)
      rest = rest.dropFirst(run.count)
      var outcomes: [RowOutcome] = []
      try writer.run { try writes.apply(run, with: writer, adding: &outcomes) { _ in } }
      // A missing row keeps its whole run from being written. A new transaction finds the rows that are left.
      guard outcomes.last?.isSuccess != false || run.count == 1 else { throw StaleCatalog() }
    }
  }

  func run(once key: IdempotencyKey?) throws -> Reply {
    var write: IdempotentWrite?
    do {
      return reply(
        try call.transaction(readsOnlyLockedRows: true) { transaction in
          let steps = try lockTables(transaction) {
            write = key.map { [anchor = $0] in IdempotentWrite(key: $0, anchor: anchor, fingerprint: fingerprint) }
          }
          if write != nil { write?.equivalent = equivalentWrite(steps) }
          if let key, let first = steps.first,
            let earlier = try InheritedRecords(call.currentTransaction).result(
              for: key, row: first.key, of: first.table.descriptor)
          {
            return earlier
          }
          if let write { try transaction.storage.addDeferred(.setAnchor(write.anchor)) }
          guard let lease = call.request.scope.lease else { return try finish(apply(steps), write, transaction) }
          #if PLANTED_BUGS
            if PlantedBug.clientLeaseTokenFromBegin.isPlanted, case let begin = transaction.storage.beginTimestamp {
              let result = try finish(apply(steps, attachingTo: lease), write, transaction)
              guard case .batch(let outcomes) = result else { return result }
              return .batch(outcomes.map { $0.committed(at: begin ?? .zero) })
            }
          #endif
          return try finish(apply(steps, attachingTo: lease), write, transaction)
        })
    } catch let error where write != nil && error is OperationError && error.sqlError?.cause == nil {
      // The effects of an earlier attempt may be why this one has failed.
      let earlier = try write.map { write in
        try call.transaction { try $0.storage.commit(once: write, .row(.malformed)) }
      }
      guard let earlier, earlier != .row(.malformed) else { throw error }
      return reply(earlier)
    }
  }

  private var fingerprint: UInt64 {
    var writer = ByteWriter()
    operation.encode(into: &writer)
    if let lease = call.request.scope.lease { writer.write(lease.rawValue) }
    return writer.bytes.withBytes { stableHash($0) }
  }

  /// Returns the write that the node would execute for this request without a fence, if it could.
  private func equivalentWrite(_ steps: [Step]) -> TypedWrite? {
    guard call.node.directory.clusterVersion >= .third, call.request.scope.lease == nil else { return nil }
    var changes: [TypedWrite.Change] = []
    for step in steps {
      let hasRow = step.kind == .put || step.kind == .patch
      guard let typed = step.table.typed, let stored = try? step.table.layout().stored,
        let body = hasRow ? try? typed.storedBody(step.assignments, isPut: step.kind == .put) : []
      else { return nil }
      let key = Array(step.key.dropFirst(StateKey.rowPrefixBytes))
      changes.append(
        TypedWrite.Change(step.kind, TableReference(stored), key: key, condition: step.condition, body: body))
    }
    return operation.table == nil ? TypedWrite(batch: changes) : TypedWrite(changes[0])
  }

  private func finish(_ result: CommandResult, _ write: IdempotentWrite?, _ transaction: SQLTransaction) throws
    -> CommandResult
  {
    var recorded = result
    guard case .batch(let outcomes) = result else {
      return try write.map { try transaction.storage.commit(once: $0, result) } ?? result
    }
    try transaction.commit { storage in
      if let write { return recorded = try storage.commit(once: write, result) }
      try storage.commit()
      recorded = .batch(outcomes.map { $0.committed(at: storage.commitTimestamp ?? .zero) })
    }
    return recorded
  }

  // MARK: - Parsing

  /// Locks the definitions of the tables, and parses the operations with them. `anchor` gets the key of the first row.
  private func lockTables(_ transaction: SQLTransaction, anchor: ([UInt8]) -> Void) throws -> [Step] {
    let names = items.count == 1 ? [items[0].table] : Set(items.map(\.table)).sorted()
    let authorized = transaction.stored
    try call.authorizeRows()
    try call.requireSQL(among: names)
    try call.currentTransaction.checkWritable("a write")
    // Locking may load a newer catalog, in which the names are those of other tables.
    var locked: StoredCatalog?
    while locked !== transaction.stored {
      locked = transaction.stored
      try transaction.lockDescriptors(names.compactMap { call.find($0).flatMap { $0.isImplicit ? nil : $0.oid } })
    }
    if transaction.stored !== authorized { try call.authorizeRows() }
    return try items.enumerated().map { position, item in
      try attributing(to: position) {
        let step = try step(item)
        if let restrictions = call.restrictions { try requireColumns(of: step, restrictions) }
        if position == 0 { anchor(step.key) }
        return step
      }
    }
  }

  private func step(_ item: Item) throws -> Step {
    let table =
      if case .typed(let change) = item.form { try call.table(change.table) } else { try call.table(item.table) }
    let hasRow = item.kind == .put || item.kind == .patch
    let values: [Datum]
    var assignments = RowTable.Assignments()
    switch item.form {
    case .path(let key, let row):
      values = try table.key(path: key)
      if hasRow { assignments = try table.assignments(json: row, key: values, isPut: item.kind == .put) }
    case .json(let key, let row):
      values = try table.key(json: key)
      if hasRow { assignments = try table.assignments(json: row, key: values, isPut: item.kind == .put) }
    case .typed(let change):
      values = try table.key(encoded: change.key, for: table.encoding(of: change.table))
      if hasRow { assignments = try table.assignments(of: change) }
    }
    try table.merge(key: values, into: &assignments, isPut: item.kind == .put)
    let key = try table.layout().key(values)
    return Step(kind: item.kind, condition: item.condition, table: table, key: key, assignments: assignments)
  }

  private func attributing<Result>(
    to position: @autoclosure () -> Int?, orTable table: String = "", _ body: () throws -> Result
  ) throws -> Result {
    do { return try body() } catch let error as Rejection where error.code == .tableNotFound {
      throw operation.table == nil ? error.of(operation: position() ?? 0) : error
    } catch let error where error is Rejection || error is SQLError {
      throw OperationError(
        cause: error, table: position().map { items[$0].table } ?? table, position: position(),
        key: position().flatMap(keyText))
    }
  }

  // MARK: - Applying

  /// Returns `batch` or `batchFailed`.
  private func apply(_ steps: [Step]) throws -> CommandResult {
    var outcomes = [RowOutcome]()
    outcomes.reserveCapacity(steps.count)
    while outcomes.count < steps.count {
      let run = Self.firstRun(of: steps[outcomes.count...])
      let first = run.startIndex
      var current: Int?
      try attributing(to: run.count == 1 ? first : current, orTable: items[first].table) {
        guard first == 0 || !call.currentTransaction.hasPrivateCatalog else {
          throw SQLError.unsupported("continuing a batch after a trigger has changed the schema")
        }
        let writer = try steps[first].table.writer()
        try writer.run { try apply(run, with: writer, adding: &outcomes) { current = $0 } }
      }
      if let last = outcomes.last, !last.isSuccess { return .batchFailed(operation: outcomes.count - 1, last) }
    }
    return .batch(outcomes)
  }

  /// Like `apply`, and attaches the rows that are put or patched to a lease.
  @inline(never) private func apply(_ steps: [Step], attachingTo lease: ClientLeaseID) throws -> CommandResult {
    /// An earlier attempt may have succeeded before the lease has ended. `run` looks for its record after such an error.
    func attributed<Result>(_ body: () throws -> Result) throws -> Result {
      do { return try body() } catch let problem as Problem {
        throw OperationError(cause: problem, table: items.first?.table ?? "", position: nil)
      }
    }
    let written = steps.filter { $0.kind == .put || $0.kind == .patch }
    let attacher = try attributed { try LeaseAttacher(lease, call) }
    var checked: Set<OID> = []
    for step in written where checked.insert(step.table.descriptor.oid).inserted {
      try attacher.check(step.table.descriptor)
    }
    let result = try apply(steps)
    if case .batch = result { try attributed { try attacher.attach(written.map { ($0.table, $0.key) }) } }
    return result
  }

  /// Returns the first steps that concern different rows of one table.
  private static func firstRun(of steps: ArraySlice<Step>) -> ArraySlice<Step> {
    guard steps.count > 1, let table = steps.first?.table.descriptor.oid else { return steps }
    guard steps[steps.startIndex].table.descriptor.triggers.isEmpty else { return steps.prefix(1) }
    var keys: Set<[UInt8]> = []
    return steps.prefix(Batch.sizeMax).prefix { $0.table.descriptor.oid == table && keys.insert($0.key).inserted }
  }

  /// Adds the outcomes up to the first failure, in which case nothing is written. Calls `progress` with the position of the step
  /// that it is about to process, or with nil for work that concerns them all.
  private func apply(
    _ steps: ArraySlice<Step>, with table: RowTableWriter, adding outcomes: inout [RowOutcome],
    progress: (Int?) -> Void
  ) throws {
    let writes = table.context.writes
    let keys = steps.map { $0.key }
    try writes.lock(keys, steps.contains { $0.kind == .delete } ? .update : .noKeyUpdate)
    // A lock returns the row, but not its version.
    let needsVersions = steps.contains { ($0.condition != .none || $0.kind == .check) && writes[$0.key] != nil }
    let states = needsVersions ? try call.currentTransaction.storage.inspect(keys, .latest) : []
    var changes = [TableWriter.Change]()
    changes.reserveCapacity(steps.count)
    for (position, step) in zip(steps.indices, steps) {
      progress(position)
      call.node.charge(work: Self.columnWork * step.table.allPositions.count)
      let stored = writes[step.key]
      let old = try stored.map { row in
        if row.count > SQLLimits.smallValueBytes { call.node.noteValue(bytes: row.count) }
        return try table.writer.primary.decodeInline(key: step.key, row: row)
      }
      if let restrictions = call.restrictions, let stored,
        let hidden = try outcome(of: step, ifHidden: stored, restrictions)
      {
        outcomes.append(hidden)
        if hidden.isSuccess { continue } else { return }
      }
      let etag = needsVersions ? states[position - steps.startIndex].etag : nil
      let outcome = Self.outcome(of: step.kind, step.condition, exists: old != nil, etag: etag)
      outcomes.append(outcome)
      guard outcome.isSuccess else { return }
      var new: [Datum]?
      switch step.kind {
      case .check: continue
      case .delete: break
      case .put:
        new = try table.row(with: step.table.typed?.addingStoredDefaults(to: step.assignments) ?? step.assignments)
      case .patch:
        new = old
        for (column, value) in step.assignments { new?[column] = value }
      }
      var change = TableWriter.Change(old: old.map { (step.key, $0) }, new: new)
      change.largeValues = try stored.flatMap {
        try ReplacedValues.of($0, in: table.writer.primary, unchanged: step.unassignedPositions)
      }
      if let interceptor = table.interceptor {
        if step.kind == .patch { try requireGeneratedColumns(of: step) }
        change = try interceptor.intercept(
          table.withLargeValues(change), key: step.key, stored: stored, given: step.assignments,
          isPatch: step.kind == .patch)
      }
      try call.restrictions?.check(
        table.withLargeValues(change), isInsertion: old == nil, of: step.table.descriptor)
      changes.append(try table.writer.prepare(change, checking: table.checker, table.largeValues))
    }
    // A check has no change.
    let positions = changes.count == steps.count ? nil : steps.indices.filter { steps[$0].kind != .check }
    try table.writer.apply(changes) { progress($0.map { positions?[$0] ?? steps.startIndex + $0 }) }
    progress(nil)
    try table.context.flushWrites()
    try table.interceptor?.record(changes)
    try table.context.finishWrites()
  }

  /// A version of zero stands for the commit's.
  static func outcome(of kind: OperationKind, _ condition: Condition, exists: Bool, etag: Timestamp?) -> RowOutcome {
    switch condition {
    case .ifMatch(let wanted) where etag != wanted: return .conditionFailed(current: etag)
    case .ifNoneMatch where exists: return .conditionFailed(current: etag ?? .zero)
    case .ifNoneMatch where kind == .check: return .checked(nil)
    default: break
    }
    guard exists else { return kind == .put ? .created(.zero) : .rowNotFound }
    return switch kind {
    case .put: .replaced(.zero)
    case .patch: .patched(.zero)
    case .delete: .deleted(.zero)
    case .check: .checked(etag ?? .zero)
    }
  }

  // MARK: - Column privileges and policies

  /// A put that may replace a row changes all columns outside the key.
  private func requireColumns(of step: Step, _ restrictions: RowRestrictions) throws {
    let table = step.table
    let needed = Privileges(step.kind, step.condition)
    let given: [Int] = step.assignments.map { $0.position }
    let updated: [Int] = step.kind == .put ? table.allPositions.filter { !table.keyPositions.contains($0) } : given
    if needed.contains(.select) { try restrictions.require(.select, at: table.keyPositions, of: table.descriptor) }
    if needed.contains(.insert) { try restrictions.require(.insert, at: given, of: table.descriptor) }
    if needed.contains(.update) { try restrictions.require(.update, at: updated, of: table.descriptor) }
  }

  /// A patch fails unless its value for a generated column is the computed one. That reveals the value, and so needs SELECT.
  private func requireGeneratedColumns(of patch: Step) throws {
    let table = patch.table.descriptor
    for (position, _) in patch.assignments where table.columns[position].generation != nil {
      try RowRestrictions(call.access, call.statement).require(.select, at: [position], of: table)
    }
  }

  /// Returns the outcome for a missing row if a policy hides the locked one. Throws 42501 if a put would then replace that row.
  private func outcome(of step: Step, ifHidden stored: [UInt8], _ restrictions: RowRestrictions) throws -> RowOutcome? {
    let onlyReads = step.kind == .check || step.condition == .ifNoneMatch
    let event: PolicyEvent = onlyReads ? .select : step.kind == .delete ? .delete : .update
    let violation = try restrictions.violation(
      by: KeyedRow(key: step.key, row: stored), of: step.table.descriptor, in: step.table.layout(), for: event,
      from: .lockedRow)
    guard let violation else { return nil }
    let outcome = Self.outcome(of: step.kind, step.condition, exists: false, etag: nil)
    if step.kind == .put, outcome.isSuccess { throw violation }
    return outcome
  }

  // MARK: - Replies

  static let unexpectedResult = Problem(.internalError, "The write has an unexpected result.")

  /// Returns the key with which an error names an operation of a JSON batch.
  private func keyText(at position: Int) -> String? {
    guard items.indices.contains(position), case .json(let json, _) = items[position].form else { return nil }
    return call.compiledTable(items[position].table)?.typed?.path(ofKey: json)
  }

  private func reply(_ result: CommandResult) -> Reply {
    if case .replayed(let first) = result {
      var reply = reply(first.asBatch)
      reply.isReplayed = true
      return reply
    }
    let isSingle = operation.table != nil
    if case .batch(let outcomes) = result {
      guard isSingle, let outcome = outcomes.first else { return Reply(outcome: .batch, body: result.encoded()) }
      return Reply(outcome, toSingle: operation)
    }
    var rejection = result.rejection(table: operation.table)
    var current = Timestamp?.none
    if case .batchFailed(let position, let outcome) = result, items.indices.contains(position) {
      rejection = outcome.rejection(
        table: items[position].table, operation: isSingle ? nil : position, kind: items[position].kind)
      current = outcome.currentVersion
    }
    var problem = rejection.map { Problem($0, of: operation) } ?? Self.unexpectedResult
    if let position = problem.operation { problem.key = keyText(at: position) }
    problem.currentETag = current == .zero ? nil : current
    return Reply(problem)
  }
}

extension Reply {
  /// The reply to a put, a patch or a delete that has succeeded.
  init(_ outcome: RowOutcome, toSingle operation: Operation) {
    self.init(outcome: Reply.Outcome(outcome), etag: outcome.etag == .zero ? nil : outcome.etag)
    if case .created = outcome, case .put(let path, _, _) = operation { resource = .row(path) }
  }
}
