import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Serves the gets and puts of tables of SQL that need no transaction, on the lane that leads the table (Docs/Decisions/0096).
///
/// It never waits and reports no error but a missing row. Whatever else happens, it declines without an effect, and `TableService`
/// serves the call. It must be called by one fiber with a stack of `SQLLimits.stackBytes`.
package final class DirectTableService {
  package enum Outcome {
    case declined
    case replied(Reply)
    /// The put is equivalent to this batch in the scope `storage`. Pass the node's reply to `reply(to:after:)`.
    case rewritten(TypedWrite)
  }

  private let session: SessionState
  private let access: SessionAccess
  private let tables = RowTables()
  private let allowedUsers = UserCache<Bool>()

  /// The largest row or body.
  private static let bytesMax = 16 << 10
  /// The work of a call, and the bytes of a body whose parsing is one more unit (`WorkCounter`).
  private static let callWork = 256
  private static let bytesPerWork = 2

  package init(engine: SQLEngine, host: any SessionHost) {
    session = SessionState(engine: engine, host: host, user: Role.administratorName, processID: 0)
    access = session.access
    session.nested.host = .withoutClient
  }

  /// Returns the table of an operation that may be served, and otherwise nil.
  package static func table(of operation: Operation) -> String? {
    switch operation {
    case .get(let path, _): path.table
    case .put(let path, let body, _): body.count <= bytesMax ? path.table : nil
    case .read(let read): if case .row = read.target { read.table.name } else { nil }
    default: nil
    }
  }

  /// `scope` must be in the default database. If it has no user, the call is the administrator's.
  package func serve(_ operation: Operation, in scope: TableScope, responseBytesMax: Int) -> Outcome {
    session.identity.loginUser = scope.user ?? Role.administratorName
    // A table whose storage the node does not know yet needs a request. The calls behind this one must not wait long for it.
    session.node.startStatementTimer(timeout: .milliseconds(100))
    defer {
      session.timer.stop()
      if !session.notices.pending.isEmpty { session.notices.pending = [] }
    }
    session.charge(work: Self.callWork + operation.byteCount / Self.bytesPerWork)
    do {
      // A value such as 'now' depends on the time of the transaction.
      if case .put = operation { session.end(session.openTransaction()) }
      guard let table = try table(for: operation, in: scope) else { return .declined }
      let bytesMax = min(responseBytesMax, Self.bytesMax)
      switch operation {
      case .get(let path, let names):
        let columns = try names.map { try $0.withBytes(table.facade.projection) } ?? table.allPositions
        return try read(table.key(path: path.key), of: table, columns, as: .json, bytesMax: bytesMax, for: operation)
      case .read(let typed):
        guard case .row(let key) = typed.target, typed.table.layoutHash == table.facade.layoutHash else { break }
        let columns = typed.columns?.compactMap(table.facade.column(id:)) ?? table.allPositions
        return try read(table.key(encoded: key), of: table, columns, as: .typed, bytesMax: bytesMax, for: operation)
      case .put(let path, let body, let condition): return try rewrite(put: body, at: path.key, condition, in: table)
      default: break
      }
    } catch {}
    return .declined
  }

  /// Returns the table if its definition is current, and the user may run the operation without an audit record.
  private func table(for operation: Operation, in scope: TableScope) throws -> RowTable? {
    let transaction = session.openTransaction()
    try transaction.beginStatement(isCounted: false)
    guard session.node.directory.generation > 0, let policy = access.leasedPolicy(), mayConnect(policy) else {
      return nil
    }
    var entry: RowTables.Entry?
    let isAllowed = operation.allSatisfyTables { name, needed in
      entry = tables.find(name, in: scope.schema ?? SchemaDescriptor.standard.name, transaction)
      return entry?.unauditedPrivileges(of: access, session.statements, in: policy).isSuperset(of: needed)
        ?? false
    }
    guard isAllowed, let entry, entry.isSelfContained, try transaction.isCatalogKnownToBeLatest() else { return nil }
    return try entry.table(for: session.statements)
  }

  private func mayConnect(_ policy: AccessPolicy) -> Bool {
    if let known = allowedUsers.value(for: session.identity.loginUser, in: policy) { return known }
    let isAllowed = access.unauditedPrivileges(on: Securable(session.identity.database), in: policy).contains(
      .connect)
    allowedUsers.set(isAllowed, for: session.identity.loginUser, in: policy)
    return isAllowed
  }

  // MARK: - Gets

  private func read(
    _ values: [Datum], of table: RowTable, _ columns: [Int], as format: ResponsePrinter.Format, bytesMax: Int,
    for operation: Operation
  ) throws -> Outcome {
    let layout = try table.layout()
    guard let key = layout.uniqueKey(values), let local = session.node.local else { return .declined }
    switch key.withBytes(local.committedRow) {
    case .declined: return .declined
    case .missing: return .replied(Reply(Problem(RowReads.rowNotFound, of: operation)))
    case .found(let bytes, let etag):
      guard bytes.count <= bytesMax else { return .declined }
      let row = KeyedRow(key: key, row: [UInt8](copying: bytes))
      guard try table.largeValues(of: row.row, in: layout, columns: columns).isEmpty else { return .declined }
      var reply = Reply(outcome: .result, etag: etag)
      try table.append(row, in: layout, columns: columns, as: format, to: &reply.body)
      return .replied(reply)
    }
  }

  // MARK: - Puts

  private func rewrite(put body: [UInt8], at path: [UInt8], _ condition: Condition, in table: RowTable) throws
    -> Outcome
  {
    guard let put = try table.blindPut ?? BlindPut(table, session.transaction) else { return .declined }
    table.blindPut = put
    let layout = try table.layout()
    guard session.node.local?.leadsWithoutLocks(layout.stored.id, and: put.descriptorKey) == true else {
      return .declined
    }
    let values = try table.key(path: path)
    var assignments = try table.assignments(json: body[...])
    try table.merge(key: values, into: &assignments, isPut: true)
    guard let row = put.row(with: assignments) else { return .declined }
    let key = try layout.key(values)
    let stored = try layout.encode(row)
    guard stored.count <= Self.bytesMax || stored.count <= session.statement.largeValueSettings.inlineRowBytes,
      let guarded = self.condition(condition, forReplacing: key, in: layout)
    else { return .declined }
    let batch = put.batch(key: key, row: stored, guarded)
    put.countRow(session.transaction)
    return .rewritten(batch)
  }

  /// Returns a condition that implies the client's, and also that the put leaves no chunks of large values behind.
  private func condition(_ wanted: Condition, forReplacing key: [UInt8], in layout: TableLayout) -> Condition? {
    switch wanted {
    case .none: return .ifInline
    case .ifNoneMatch, .ifInline: return wanted
    case .ifMatch(let etag):
      guard let local = session.node.local, case .found(let row, etag) = key.withBytes(local.committedRow) else {
        return nil
      }
      return layout.hasPointers(row) ? nil : wanted
    }
  }

  /// Returns the reply to a put whose batch has been answered, or nil if nothing was executed and `TableService` must serve it.
  package static func reply(to put: Operation, after reply: Reply) -> Reply? {
    if var problem = reply.problem {
      guard problem.retry == .unknown else { return nil }
      problem.table = put.table
      problem.key = put.keyText
      problem.operation = nil
      return Reply(problem)
    }
    let result = reply.body.withBytes { bytes -> CommandResult? in
      var reader = ByteReader(bytes)
      return try? CommandResult(from: &reader)
    }
    guard case .batch(let outcomes)? = result, let outcome = outcomes.last else {
      return Reply(RowWrites.unexpectedResult)
    }
    return Reply(outcome, toSingle: put)
  }
}
