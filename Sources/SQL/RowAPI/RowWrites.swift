import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLDefinitions
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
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
    let position: Int
    let item: Item
    let table: RowTable
    let key: [UInt8]
    /// Includes the key columns for a put.
    let assignments: RowTable.Assignments
  }

  private let call: RowCall
  private let operation: Operation
  private let items: [Item]
  private var session: SessionState { call.session }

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

  func run(once key: IdempotencyKey?) throws -> Reply {
    var write: IdempotentWrite?
    do {
      return reply(
        try call.transaction { transaction in
          let steps = try lockTables(transaction) {
            write = key.map { [anchor = $0] in IdempotentWrite(key: $0, anchor: anchor, fingerprint: fingerprint) }
          }
          if let key, let first = steps.first,
            let earlier = try InheritedRecords(session).result(for: key, row: first.key, of: first.table.descriptor)
          {
            return earlier
          }
          if let write { try transaction.storage.addDeferred(.setAnchor(write.anchor)) }
          return try finish(apply(steps), write, transaction)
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
    return writer.bytes.withBytes { stableHash($0) }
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
    let names = Set(items.map(\.table)).sorted()
    let authorized = call.catalog.stored
    try call.authorizeRows()
    try call.requireSQL(among: names)
    try session.checkWritable("a write")
    var locked: [OID] = []
    while case let oids = names.compactMap(call.find).filter({ $0.native == nil }).map(\.oid), oids != locked {
      try transaction.lockDescriptors(oids)
      locked = oids
    }
    if call.catalog.stored !== authorized { try call.authorizeRows() }
    return try items.enumerated().map { position, item in
      try attributing(to: position) {
        let step = try step(item, at: position)
        if position == 0 { anchor(step.key) }
        return step
      }
    }
  }

  private func step(_ item: Item, at position: Int) throws -> Step {
    let table =
      if case .typed(let change) = item.form { try call.table(change.table) } else { try call.table(item.table) }
    let hasRow = item.kind == .put || item.kind == .patch
    let (values, given): ([Datum], RowTable.Assignments) =
      switch item.form {
      case .path(let key, let row): (try table.key(path: key), hasRow ? try table.assignments(json: row) : [])
      case .json(let key, let row): (try table.key(json: key), hasRow ? try table.assignments(json: row) : [])
      case .typed(let change): (try table.key(encoded: change.key), hasRow ? try table.assignments(of: change) : [])
      }
    var assignments = given.filter { !table.keyPositions.contains($0.position) }
    for (position, value) in zip(table.keyPositions, values) {
      let fitted = item.kind == .put ? try table.fitted(value, for: position) : value
      guard fitted == value, given.allSatisfy({ $0.position != position || $0.value == value }) else {
        throw table.facade.invalidKey(
          "Key column \(table.descriptor.columns[position].name) would not have the value that the key gives.")
      }
      if item.kind == .put { assignments.append((position, fitted)) }
    }
    let key = try session.transaction.layout(of: table.descriptor).key(values)
    return Step(position: position, item: item, table: table, key: key, assignments: assignments)
  }

  private func attributing<Result>(
    to position: @autoclosure () -> Int?, orTable table: String = "", _ body: () throws -> Result
  ) throws -> Result {
    do { return try body() } catch let error as Rejection where error.code == .tableNotFound {
      throw operation.table == nil ? error.of(operation: position() ?? 0) : error
    } catch let error where error is Rejection || error is SQLError {
      throw OperationError(cause: error, table: position().map { items[$0].table } ?? table, position: position())
    }
  }

  // MARK: - Applying

  /// Returns `batch` or `batchFailed`.
  private func apply(_ steps: [Step]) throws -> CommandResult {
    var outcomes = [RowOutcome]()
    var rest = steps[...]
    while let first = rest.first {
      var keys: Set<[UInt8]> = []
      let run = Array(
        rest.prefix(Batch.sizeMax).prefix {
          $0.table.descriptor.oid == first.table.descriptor.oid && keys.insert($0.key).inserted
        })
      var current: Int?
      outcomes += try attributing(to: run.count == 1 ? first.position : current, orTable: first.item.table) {
        try apply(run) { current = $0?.position }
      }
      if let last = outcomes.last, !last.isSuccess { return .batchFailed(operation: outcomes.count - 1, last) }
      rest = rest.dropFirst(run.count)
    }
    return .batch(outcomes)
  }

  /// Returns the outcomes up to the first failure, in which case nothing is written.
  /// Calls `progress` with the step that it is about to process, or with nil for work that concerns them all.
  private func apply(_ steps: [Step], progress: (Step?) -> Void) throws -> [RowOutcome] {
    let table = steps[0].table.descriptor
    let context = ExecutionContext(session.statement, parameters: [])
    let binder = Binder(session.statement, names: session.cachedNames)
    let evaluator = Evaluator(context)
    let rules = try binder.rules(for: table)
    let writer = try TableWriter(rules, context)
    let checker = ConstraintChecker(rules, evaluator)
    let needsVersions = steps.contains { $0.item.condition != .none || $0.item.kind == .check }
    let states = needsVersions ? try session.transaction.storage.inspect(steps.map(\.key), .locked(.update)) : []
    try context.writes.lock(steps.map(\.key))
    var outcomes = [RowOutcome]()
    var changes = [(step: Step, change: TableWriter.Change)]()
    var defaults = [Int: Expression]()
    for (number, step) in steps.enumerated() {
      progress(step)
      let old = try context.writes[step.key].map { try writer.primary.decode(key: step.key, row: $0) }
      outcomes.append(Self.outcome(of: step.item, exists: old != nil, etag: needsVersions ? states[number].etag : nil))
      guard outcomes[number].isSuccess else { return outcomes }
      guard step.item.kind != .check else { continue }
      var new =
        step.item.kind == .delete
        ? nil : step.item.kind == .patch ? old : [Datum](repeating: .null, count: table.columns.count)
      for (position, value) in step.assignments { new?[position] = value }
      for (position, column) in table.columns.enumerated() where step.item.kind == .put && column.defaultValue != nil {
        guard !step.assignments.contains(where: { $0.position == position }) else { continue }
        let value = try defaults[position] ?? binder.defaultValue(of: column)
        defaults[position] = value
        new?[position] = try evaluator.value(of: value)
      }
      if let new { try checker.check([new]) }
      changes.append((step, TableWriter.Change(old: old.map { (step.key, $0) }, new: new)))
    }
    try writer.apply(changes.map(\.change)) { progress($0.map { changes[$0].step }) }
    progress(nil)
    try context.flushWrites()
    try session.transaction.foreignKeys.finishStatement()
    return outcomes
  }

  /// A version of zero stands for the commit's.
  private static func outcome(of item: Item, exists: Bool, etag: Timestamp?) -> RowOutcome {
    switch item.condition {
    case .ifMatch(let wanted) where etag != wanted: return .conditionFailed(current: etag)
    case .ifNoneMatch where exists: return .conditionFailed(current: etag ?? .zero)
    case .ifNoneMatch where item.kind == .check: return .checked(nil)
    default: break
    }
    guard exists else { return item.kind == .put ? .created(.zero) : .rowNotFound }
    return switch item.kind {
    case .put: .replaced(.zero)
    case .patch: .patched(.zero)
    case .delete: .deleted(.zero)
    case .check: .checked(etag ?? .zero)
    }
  }

  // MARK: - Replies

  private func reply(_ result: CommandResult) -> Reply {
    if case .replayed(let first) = result {
      var reply = reply(first)
      reply.isReplayed = true
      return reply
    }
    let isSingle = operation.table != nil
    if case .batch(let outcomes) = result {
      guard isSingle, let outcome = outcomes.first else { return Reply(outcome: .batch, body: result.encoded()) }
      var reply = Reply(outcome: Reply.Outcome(outcome), etag: outcome.etag == .zero ? nil : outcome.etag)
      if case .created = outcome, case .put(let path, _, _) = operation { reply.resource = .row(path) }
      return reply
    }
    var rejection = result.rejection(table: operation.table)
    var current = Timestamp?.none
    if case .batchFailed(let position, let outcome) = result, items.indices.contains(position) {
      rejection = outcome.rejection(
        table: items[position].table, operation: isSingle ? nil : position, kind: items[position].kind)
      current = outcome.currentVersion
    }
    var problem =
      rejection.map { Problem($0, of: operation) } ?? Problem(.internalError, "The write has an unexpected result.")
    problem.currentETag = current == .zero ? nil : current
    return Reply(problem)
  }
}
