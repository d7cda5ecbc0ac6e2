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

/// Serves a put, a patch, a delete, a `ComputedWrite` or a batch.
///
/// Consecutive operations on different rows of one table are applied like one statement, after which foreign keys are checked.
struct RowWrites {
  private typealias Step = WriteStep

  /// What the operations so far have returned.
  private struct Results {
    var outcomes: [RowOutcome] = []
    /// The JSON of those that are computed, by position. Never iterated.
    var values: [Int: [UInt8]] = [:]

    mutating func add(_ outcome: RowOutcome, returning json: [UInt8]) {
      values[outcomes.count] = json
      outcomes.append(outcome)
    }
  }

  private let call: RowCall
  private let operation: Operation
  private let items: [WriteItem]

  /// The work that is counted for each column of a row that is written (`WorkCounter`).
  private static let columnWork = 8

  init(_ call: RowCall, _ operation: Operation) throws {
    self.call = call
    self.operation = operation
    items = try WriteItem.items(of: operation)
  }

  /// Deletes rows of one table. Its descriptor must be locked, and so must those of their partitions.
  static func delete(_ rows: [RowLocation], from table: RowTable, _ permit: RowPermit, _ call: RowCall) throws {
    let writes = try RowWrites(call, .delete(RowPath(table: table.descriptor.name, key: []), .none))
    let writer = try table.writer()
    let steps = rows.map { Step(kind: .delete, condition: .none, table: table, key: $0.key, partition: $0.partition) }
    var rest = steps[...]
    while !rest.isEmpty {
      let run = firstRun(of: rest)
      rest = rest.dropFirst(run.count)
      var results = Results()
      try writer.run { try writes.apply(run, with: writer, permit, adding: &results) { _ in } }
      // A missing row keeps its whole run from being written. A new transaction finds the rows that are left.
      guard results.outcomes.last?.isSuccess != false || run.count == 1 else { throw StaleCatalog() }
    }
  }

  func run(once key: IdempotencyKey?) throws -> Reply {
    var write: IdempotentWrite?
    do {
      return reply(
        try call.transaction(readsOnlyLockedRows: true) { transaction in
          let (steps, permit) = try lockTables(transaction) { first in
            guard let key else { return }
            write = IdempotentWrite(key: key, anchor: try first.anchor(for: key, call), fingerprint: fingerprint)
          }
          if write != nil { write?.equivalent = equivalentWrite(steps) }
          if let write {
            let inherited = InheritedRecords(transaction)
            if let earlier = try inherited.result(for: write.key, row: write.anchor, of: steps[0].table.descriptor) {
              return earlier
            }
            if let leaf = steps[0].anchorPartition, leaf.isLeaf,
              let earlier = try inherited.result(for: write.key, row: write.anchor, of: leaf.descriptor)
            {
              return earlier
            }
            try transaction.storage.addDeferred(.setAnchor(write.anchor))
          }
          // The write would miss the statement triggers of the distributed table.
          for step in steps where step.table.descriptor.isGeneratedPartition {
            throw SQLError.generatedPartition(step.table.descriptor, cannot: "write to", in: transaction.stored)
          }
          if let write,
            let earlier = try FormerRecords(transaction).result(of: write, startingWith: items[0], as: steps[0])
          {
            return earlier
          }
          guard let lease = call.request.scope.lease else {
            return try finish(apply(steps, permit), write, permit, transaction)
          }
          #if PLANTED_BUGS
            if PlantedBug.clientLeaseTokenFromBegin.isPlanted, case let begin = transaction.storage.beginTimestamp {
              let result = try finish(apply(steps, permit, attachingTo: lease), write, permit, transaction)
              guard case .batch(let outcomes) = result else { return result }
              return .batch(outcomes.map { $0.committed(at: begin ?? .zero) })
            }
          #endif
          return try finish(apply(steps, permit, attachingTo: lease), write, permit, transaction)
        })
    } catch let error where write != nil && error.mayFollowFromEarlierAttempt {
      let earlier = try write.flatMap { write in try call.transaction { try $0.earlierResult(of: write) } }
      guard let earlier else { throw error }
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
    guard call.request.scope.lease == nil, !operation.isComputedWrite
    else { return nil }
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

  private func finish(
    _ result: CommandResult, _ write: IdempotentWrite?, _ permit: RowPermit, _ transaction: SQLTransaction
  ) throws
    -> CommandResult
  {
    guard result.needsCommit else {
      if keepsLocks(after: result, permit) { try transaction.commit() }
      return try write.map { try transaction.storage.commit(once: $0, result) } ?? result
    }
    if let write { return try transaction.commit(once: write, result) }
    try transaction.commit()
    return result.committed(at: transaction.storage.commitTimestamp ?? .zero)
  }

  /// Whether a write that has failed in a client's transaction keeps its locks, as it does on the node's path. The client has learned
  /// something about the row, and may rely on that. Only a rollback undoes earlier writes, or releases the lock on a hidden row.
  private func keepsLocks(after result: CommandResult, _ permit: RowPermit) -> Bool {
    guard call.request.transaction != nil, !permit.isRestricted, case .batchFailed(let position, _) = result else {
      return false
    }
    return items.prefix(position).allSatisfy { $0.kind == .check }
  }

  // MARK: - Parsing

  /// Locks the definitions of the tables, and parses the operations with them. `noteFirst` gets the first one.
  private func lockTables(_ transaction: SQLTransaction, noteFirst: (inout Step) throws -> Void) throws -> (
    [Step], RowPermit
  ) {
    let names = items.count == 1 ? [items[0].table] : Set(items.map { Name($0.table) }).sorted().map { $0.text }
    var authorized = transaction.stored
    var permit = try RowPermit.forWriting(call)
    if !operation.isComputedWrite, !permit.isRestricted { try call.requireSQL(among: names) }
    try call.currentTransaction.checkWritable("a write")
    // Locking may load a newer catalog, in which the names are those of other tables.
    while true {
      let locked = transaction.stored
      // The keys decide what is locked of a partitioned table.
      var hasPartitions = false
      try transaction.lockDescriptors(
        names.compactMap { name in
          guard let table = call.find(name), !table.isImplicit else { return nil }
          if table.isPartitioned { hasPartitions = true }
          return table.isPartitioned ? nil : table.oid
        })
      guard transaction.stored === locked else { continue }
      if locked !== authorized {
        permit = try .forWriting(call)
        authorized = locked
      }
      var steps = try items.enumerated().map { position, item in
        try attributing(to: position) {
          var step = try Step(item, call)
          if permit.isRestricted { try step.requireColumns(permit) }
          if position == 0 { try noteFirst(&step) }
          return step
        }
      }
      if try !hasPartitions || lockPartitions(of: &steps) { return (steps, permit) }
    }
  }

  /// Returns false if the catalog has changed.
  @inline(never) private func lockPartitions(of steps: inout [Step]) throws -> Bool {
    var locker = PartitionLocker(call)
    var current: Int?
    return try attributing(to: current, orTable: items[0].table) { try locker.prepare(&steps) { current = $0 } }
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

  /// Returns `batch`, `returned` for a computed write, or `batchFailed`.
  private func apply(
    _ steps: [Step], _ permit: RowPermit, noteInserted: (RowLocation) -> Void = { _ in }
  ) throws
    -> CommandResult
  {
    var results = Results()
    results.outcomes.reserveCapacity(steps.count)
    while results.outcomes.count < steps.count {
      let run = Self.firstRun(of: steps[results.outcomes.count...])
      let first = run.startIndex
      var current: Int?
      try attributing(to: run.count == 1 ? first : current, orTable: items[first].table) {
        guard first == 0 || !call.currentTransaction.hasPrivateCatalog else {
          throw SQLError.unsupported("continuing a batch after a trigger has changed the schema")
        }
        let table = steps[first].table
        let writer = try table.writer()
        try writer.run {
          switch steps[first].computation {
          case .deletion(let deletion)?:
            results.add(.checked(nil), returning: try deletion.run(call, permit, table, writer))
          case .insertion?:
            let rows = try RowInsertions(call: call, permit: permit, table: table, writer: writer).insert(run) {
              current = $0.map { first + $0 }
            }
            for (step, row) in zip(run, rows) {
              results.add(.created(.zero), returning: row.json)
              noteInserted(RowLocation(table: table, partition: step.partition, key: row.key))
            }
          case .increment?, nil: try apply(run, with: writer, permit, adding: &results) { current = $0 }
          }
        }
      }
      if let last = results.outcomes.last, !last.isSuccess {
        return .batchFailed(operation: results.outcomes.count - 1, last)
      }
    }
    guard operation.isComputedWrite else { return .batch(results.outcomes) }
    let parts = steps.indices.map { results.values[$0] ?? [] }
    guard parts.reduce(0, { $0 + $1.count }) <= ReturnedValues.bytesMax else {
      throw SQLError(
        .programLimitExceeded, "the keys and values in the response would exceed \(ReturnedValues.bytesMax) bytes",
        hint: "Split the batch.")
    }
    return .returned(results.outcomes, ReturnedValues(parts))
  }

  /// Like `apply`, and attaches the rows that are written to a lease.
  @inline(never) private func apply(_ steps: [Step], _ permit: RowPermit, attachingTo lease: ClientLeaseID) throws
    -> CommandResult
  {
    /// An earlier attempt may have succeeded before the lease has ended. `run` looks for its record after such an error.
    func attributed<Result>(_ body: () throws -> Result) throws -> Result {
      do { return try body() } catch let problem as Problem {
        throw OperationError(cause: problem, table: items.first?.table ?? "", position: nil)
      }
    }
    let written = steps.filter { $0.kind == .put || $0.kind == .patch }
    let attacher = try attributed { try LeaseAttacher(lease, call) }
    var checked: Set<[OID?]> = []
    for step in written where checked.insert([step.table.descriptor.oid, step.partition?.descriptor.oid]).inserted {
      try attacher.check(step.table.descriptor, in: step.partition?.descriptor)
    }
    var rows = written.filter { !$0.isInsertion }.map {
      RowLocation(table: $0.table, partition: $0.partition, key: $0.key)
    }
    let result = try apply(steps, permit) { rows.append($0) }
    if result.needsCommit { try attributed { try attacher.attach(rows) } }
    return result
  }

  /// Returns the first steps that can be one statement: insertions into one table, or writes of different rows of one table.
  private static func firstRun(of steps: ArraySlice<Step>) -> ArraySlice<Step> {
    guard steps.count > 1, let first = steps.first else { return steps }
    guard first.table.descriptor.triggers.isEmpty else { return steps.prefix(1) }
    let table = first.table.descriptor.oid
    var keys: Set<[UInt8]> = []
    let run = steps.prefix(Batch.sizeMax).prefix { step in
      step.table.descriptor.oid == table && step.partition?.descriptor.triggers.isEmpty != false
        && (first.isInsertion ? step.isInsertion : !step.key.isEmpty && keys.insert(step.key).inserted)
    }
    return run.isEmpty ? steps.prefix(1) : run
  }

  /// Adds the outcomes up to the first failure, in which case nothing is written. Calls `progress` with the position of the step
  /// that it is about to process, or with nil for work that concerns them all.
  private func apply(
    _ steps: ArraySlice<Step>, with table: RowTableWriter, _ permit: RowPermit, adding results: inout Results,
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
    var leaves: [RowTableWriter] = []
    for (position, var step) in zip(steps.indices, steps) {
      progress(position)
      call.node.charge(work: Self.columnWork * step.table.allPositions.count)
      let stored = writes[step.key]
      // The old row and the change have the columns of this writer.
      let target = try table.target(step.partition)
      let old = try stored.map { row in
        if row.count > SQLLimits.smallValueBytes { call.node.noteValue(bytes: row.count) }
        return try target.writer.primary.decodeInline(key: step.key, row: row)
      }
      if permit.isRestricted, let stored, let hidden = try outcome(of: step, ifHidden: stored, permit) {
        results.outcomes.append(hidden)
        if hidden.isSuccess { continue } else { return }
      }
      let etag = needsVersions ? states[position - steps.startIndex].etag : nil
      if old != nil, step.increment != nil { step.kind = .patch }
      let outcome = Self.outcome(of: step.kind, step.condition, exists: old != nil, etag: etag)
      results.outcomes.append(outcome)
      guard outcome.isSuccess else { return }
      if let increment = step.increment {
        step.assignments = try assignments(of: increment, step, stored, old.map(target.named))
      }
      var new: [Datum]?
      switch step.kind {
      case .check: continue
      case .delete: break
      case .put:
        try step.partition?.checkIsLeaf()
        new = target.arranged(
          try table.row(with: step.table.typed?.addingStoredDefaults(to: step.assignments) ?? step.assignments))
      case .patch:
        new = old
        for (column, value) in target.arranged(step.assignments) { new?[column] = value }
      }
      var change = TableWriter.Change(old: old.map { (step.key, $0) }, new: new)
      change.largeValues = try stored.flatMap {
        try ReplacedValues.of($0, in: target.writer.primary, unchanged: step.unassignedPositions)
      }
      if let interceptor = target.interceptor {
        if step.kind == .patch { try requireGeneratedColumns(of: step) }
        change = try interceptor.intercept(
          target.withLargeValues(change), key: step.key, stored: stored, given: target.arranged(step.assignments),
          isPatch: step.kind == .patch)
      }
      try permit.check(
        TableWriter.Change(new: target.withLargeValues(change).new.map(target.named)), isInsertion: old == nil,
        of: step.table.descriptor)
      if let increment = step.increment, let row = change.new {
        results.values[position] = try step.table.json(of: target.named(row), columns: increment.positions)
      }
      changes.append(try target.writer.prepare(change, checking: target.checker, target.largeValues))
      if step.partition != nil { leaves.append(target) }
    }
    // A check has no change.
    let positions = changes.count == steps.count ? nil : steps.indices.filter { steps[$0].kind != .check }
    try table.apply(changes, by: leaves) { progress($0.map { positions?[$0] ?? steps.startIndex + $0 }) }
    progress(nil)
    try table.context.flushWrites()
    try table.record(changes, by: leaves)
    try table.context.finishWrites()
  }

  /// `old` is the decoded form of `stored` with the columns of the named table. It lacks the values that are outside the row.
  private func assignments(of increment: Increment, _ step: Step, _ stored: [UInt8]?, _ old: [Datum]?) throws
    -> RowTable.Assignments
  {
    let large = try stored.map {
      try step.partition?.largeValues(of: $0, columns: increment.positions)
        ?? step.table.largeValues(of: $0, in: step.table.layout(), columns: increment.positions)
    }
    if large?.isEmpty == false {
      throw SQLError(.programLimitExceeded, "the number is too large to be incremented", hint: "Use SQL.")
    }
    return try increment.assignments(for: old)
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

  /// A patch fails unless its value for a generated column is the computed one. That reveals the value, and so needs SELECT.
  private func requireGeneratedColumns(of patch: Step) throws {
    let table = patch.table.descriptor
    for (position, _) in patch.assignments where table.columns[position].generation != nil {
      try RowRestrictions(call.access, call.statement).require(.select, at: [position], of: table)
    }
  }

  /// Returns the outcome for a missing row if a policy hides the locked one. Throws 42501 if a put would then replace that row.
  private func outcome(of step: Step, ifHidden stored: [UInt8], _ permit: RowPermit) throws -> RowOutcome? {
    let onlyReads = step.kind == .check || step.condition == .ifNoneMatch
    let event: PolicyEvent = onlyReads ? .select : step.kind == .delete ? .delete : .update
    let violation = try permit.violation(
      by: KeyedRow(key: step.key, row: stored), of: step.table, in: step.partition, for: event, from: .lockedRow)
    guard let violation else { return nil }
    let outcome = Self.outcome(of: step.kind, step.condition, exists: false, etag: nil)
    if step.kind == .put, outcome.isSuccess { throw violation }
    return outcome
  }

  // MARK: - Replies

  static let unexpectedResult = Problem(.internalError, "The write has an unexpected result.")

  /// Returns the key with which an error names an operation of a JSON batch.
  private func keyText(at position: Int) -> String? {
    guard items.indices.contains(position) else { return nil }
    let typed = call.compiledTable(items[position].table)?.typed
    switch items[position].form {
    case .json(let json, _): return typed?.path(ofKey: json)
    case .increment(.json(let json), _, _): return typed?.path(ofKey: json[...])
    default: return nil
    }
  }

  private func reply(_ result: CommandResult) -> Reply {
    if case .replayed(let first) = result {
      var reply = reply(first.asBatch)
      reply.isReplayed = true
      return reply
    }
    // A record from another datacenter matches any request with its key, so the result may be that of another kind of write.
    switch (result, operation) {
    case (.returned(let outcomes, let values), .compute(let write)):
      return Reply(outcomes, values, to: write) ?? reply(.keyMismatch)
    case (.returned, _), (.batch, .compute): return reply(.keyMismatch)
    default: break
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
    if problem.code == .rowNotFound, case .batchFailed(let position, _) = result, items.indices.contains(position),
      case .increment = items[position].form
    {
      problem.detail = "There is no row with this key. Set `create` to create it with the amounts as its values."
    }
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
