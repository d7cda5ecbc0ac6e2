import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Runs the calls of the row API within a transaction: parses them, passes them to `StatementRunner`, and renders the
/// replies.
///
/// It has no state of its own.
final class TransactionRows {
  private let lane: Lane
  private let renderer: ReplyRenderer
  private let router: RequestRouter
  private let readPath: ReadPath
  private let writePath: WritePath
  private let client: ShardClient
  private let coordinator: TransactionCoordinator
  private let statements: StatementRunner

  init(
    lane: Lane, renderer: ReplyRenderer, router: RequestRouter, readPath: ReadPath, writePath: WritePath,
    client: ShardClient, coordinator: TransactionCoordinator, statements: StatementRunner
  ) {
    self.lane = lane
    self.renderer = renderer
    self.router = router
    self.readPath = readPath
    self.writePath = writePath
    self.client = client
    self.coordinator = coordinator
    self.statements = statements
  }

  struct Call {
    let transaction: Transaction
    let operation: Operation
    let lock: LockMode?
    let handle: RequestHandle
    let deadline: Instant
    let responseBytesMax: Int
  }

  func run(_ call: Call, then done: @escaping (Reply) -> Void) {
    guard let anchor = call.transaction.anchor else { return attemptWithCurrentCatalog(call, then: done) }
    attemptWithCurrentCatalog(call) { [self] reply in
      guard !call.operation.isWrite || reply.problem != nil, reply.problem?.retry ?? .never == .never,
        call.transaction.end == nil
      else { return done(reply) }
      // The shards discard the intents of a coordinator that seems lost, and the statement may have missed them. They do
      // so only after the anchor has recorded the abort.
      let request = call.transaction.request(.checkActive(anchor))
      client.send(request, until: call.deadline) { [self] result in
        guard case .success(.done) = result else { return done(Reply(client.problem(result, for: request))) }
        done(reply)
      }
    }
  }

  private func attemptWithCurrentCatalog(_ call: Call, then done: @escaping (Reply) -> Void) {
    attempt(call) { [self] reply in
      guard Self.mayNeedNewerCatalog(reply), call.transaction.end == nil else { return done(reply) }
      client.refreshCatalog(until: call.deadline) { [self] problem in
        guard problem == nil, call.transaction.end == nil else { return done(problem.map(Reply.init) ?? reply) }
        attempt(call, then: done)
      }
    }
  }

  private func attempt(_ call: Call, then done: @escaping (Reply) -> Void) {
    do throws(Rejection) {
      if case .lookups(let lookups) = call.operation {
        let queries = try lookups.map(readPath.query)
        return use(queries.map(\.table), in: call.transaction, then: done) { lookUp(lookups, queries, call, then: $0) }
      }
      guard call.operation.isWrite else {
        let query = try readPath.query(call.operation)
        return use([query.table], in: call.transaction, then: done) { read(query, call, then: $0) }
      }
      try writePath.encode(lane.system, call.operation)
      let operations = lane.commands.rowOperations()
      let tables = operations.compactMap { lane.catalog.table(StateKey.table(of: $0.key)) }
      use(tables, in: call.transaction, then: done) { write(operations, call, then: $0) }
    } catch { done(Reply(renderer.problem(error, of: call.operation))) }
  }

  /// Runs a statement, unless one of its tables has replaced a table that the transaction has used. The new table would
  /// lack the transaction's snapshot and its writes.
  private func use(
    _ tables: [Table], in transaction: Transaction, then done: @escaping (Reply) -> Void,
    _ run: (@escaping (Reply) -> Void) -> Void
  ) {
    let added = tables.filter { transaction.tables[$0.id] == nil }
    guard !added.isEmpty else { return run(done) }
    for table in added where table.id >= transaction.firstNewTable {
      guard transaction.tables.values.contains(where: { $0.nameBytes == table.nameBytes }) else { continue }
      let text = "The table \(table.name) was dropped and created again. The transaction was rolled back; run it again."
      return done(Reply(Problem(.serializationFailure, text)))
    }
    run { reply in
      if !Self.mayNeedNewerCatalog(reply) { for table in added { transaction.tables[table.id] = table } }
      done(reply)
    }
  }

  /// A table may be so new that the local catalog lacks it, or has its predecessor under that name.
  private static func mayNeedNewerCatalog(_ reply: Reply) -> Bool {
    [.tableNotFound, .conflict].contains(reply.problem?.code)
  }

  // MARK: - Writes

  private func write(_ operations: [RowOperation], _ call: Call, then done: @escaping (Reply) -> Void) {
    let transaction = call.transaction
    statements.write(operations, in: transaction, until: call.deadline) {
      self.router.requests[call.handle] != nil
    } then: { [self] result in
      switch result {
      case .failure(let problem): done(Reply(problem))
      case .success(let outcome):
        router.setStage(.coordinating(mayTakeEffect: true), of: call.handle)
        let reply = reply(outcome, to: call.operation)
        coordinator.relieveMemory(transaction, until: call.deadline) { done($0.map(Reply.init) ?? reply) }
      }
    }
  }

  private func reply(_ outcome: WriteOutcome, to operation: Operation) -> Reply {
    guard operation.kind != nil else { return renderer.reply(outcome.result, to: operation) }
    var reply =
      switch outcome {
      case .applied(let outcomes): renderer.reply(.row(outcomes[0]), to: operation)
      case .failed(_, let row): renderer.reply(.row(row), to: operation)
      }
    if reply.etag == .zero { reply.etag = nil }
    return reply
  }

  // MARK: - Reads

  private func read(_ query: RowQuery, _ call: Call, then done: @escaping (Reply) -> Void) {
    guard call.lock == nil || !query.table.id.isSystem else {
      return done(Self.cannotLock(query.table))
    }
    func finish<Value>(_ render: @escaping (Value) -> Reply) -> (Result<Value, Problem>) -> Void {
      { result in
        switch result {
        case .success(let value): done(render(value))
        case .failure(let problem): done(Reply(problem))
        }
      }
    }
    let (transaction, lock, deadline) = (call.transaction, call.lock, call.deadline)
    switch query.kind {
    case .get(let key):
      statements.get(
        [key], in: transaction, lock: lock, until: deadline, then: finish { Self.row($0[0], key, query, call) })
    case .lookup(let keys):
      statements.get(
        keys, in: transaction, lock: lock, until: deadline, then: finish { Self.rows($0, keys, query, call) })
    case .scan(let range, let limit):
      statements.scan(
        range, limit: limit, in: transaction, lock: lock, until: deadline,
        then: finish { Self.page($0.rows, of: range, rest: $0.rest, query, call) })
    }
  }

  /// Reads the rows of several lookups in one statement.
  private func lookUp(_ lookups: [Operation], _ queries: [RowQuery], _ call: Call, then done: @escaping (Reply) -> Void)
  {
    if call.lock != nil, let system = queries.first(where: \.table.id.isSystem) {
      return done(Self.cannotLock(system.table))
    }
    let keys = queries.map { if case .lookup(let keys) = $0.kind { keys } else { [[UInt8]]() } }
    statements.get(Array(keys.joined()), in: call.transaction, lock: call.lock, until: call.deadline) { result in
      var (states, bodies, bytes) = (ArraySlice<RowState>(), [[UInt8]](), 0)
      do throws(Problem) { states = try result.get()[...] } catch { return done(Reply(error)) }
      for (query, keys) in zip(queries, keys) {
        let part = Self.rows(Array(states.prefix(keys.count)), keys, query, call, after: bytes)
        guard part.problem == nil else { return done(part) }
        (states, bytes) = (states.dropFirst(keys.count), bytes + part.body.count)
        bodies.append(part.body)
      }
      done(Reply(outcome: .result, body: lookups.combine(bodies: bodies)))
    }
  }

  private static func cannotLock(_ table: Table) -> Reply {
    Reply(Problem(.forbidden, "Table \(table.name) is a system table, and its rows cannot be locked."))
  }

  private static func row(_ state: RowState, _ key: [UInt8], _ query: RowQuery, _ call: Call) -> Reply {
    guard let row = state.row else { return rejected(.rowNotFound, call) }
    guard row.count <= call.responseBytesMax else { return Reply(responseBytesNeeded: row.count) }
    var reply = Reply(outcome: .result, etag: state.isOwn ? nil : state.version)
    query.append(key: key, row: row, to: &reply.body)
    return reply
  }

  /// Renders the rows of a lookup. `earlier` is the size of the response so far, in bytes.
  private static func rows(
    _ states: [RowState], _ keys: [[UInt8]], _ query: RowQuery, _ call: Call, after earlier: Int = 0
  )
    -> Reply
  {
    var body: [UInt8] = []
    query.printer.openList(&body)
    for (position, (key, state)) in zip(keys, states).enumerated() {
      if position > 0 { query.printer.separate(&body) }
      if let row = state.row {
        query.append(key: key, row: row, to: &body)
      } else {
        query.printer.appendMissing(to: &body)
      }
      guard earlier + body.count <= TableLimits.pageBytesMax else { return rejected(.tooLarge, call) }
      guard earlier + body.count <= call.responseBytesMax else { return .lookupTooLarge(for: call.responseBytesMax) }
    }
    query.printer.closeList(cursor: nil, &body)
    return Reply(outcome: .result, body: body)
  }

  private static func page(_ rows: [KeyedRow], of range: KeyRange, rest: KeyRange?, _ query: RowQuery, _ call: Call)
    -> Reply
  {
    var (body, rest) = ([UInt8](), rest)
    query.printer.openList(&body)
    for (position, row) in rows.enumerated() {
      if position > 0, body.count >= min(call.responseBytesMax, TableLimits.pageBytesMax / 2) {
        rest = range.rest(after: range.through(rows[position - 1].key))
        break
      }
      if position > 0 { query.printer.separate(&body) }
      query.append(key: row.key, row: row.row, to: &body)
    }
    let cursor = rest.map(query.cursor)
    query.printer.closeList(cursor: cursor, &body)
    var reply = Reply(outcome: .result, body: body)
    reply.cursor = cursor
    return reply
  }

  private static func rejected(_ outcome: ReadOutcome, _ call: Call) -> Reply {
    Reply(outcome.rejection(table: call.operation.table).map { Problem($0, of: call.operation) } ?? .unexpectedResponse)
  }
}
