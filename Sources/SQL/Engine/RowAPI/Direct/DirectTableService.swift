import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// Serves the calls on key-value storage that need no transaction, on the lane that leads the table (Docs/Decisions/0096 and 0174).
///
/// It never waits, and reports no error but a missing row or a failed condition. Whatever else happens, it declines without an
/// effect, and `TableService` serves the call. It must be called by one fiber with a stack of `SQLLimits.stackBytes`.
package final class DirectTableService {
  package enum Outcome {
    case declined
    /// A write is declined because transactions have locks in the table's shard.
    case locked
    case replied(Reply)
    case rewritten(DirectWrite)
  }

  private let session: SessionState
  private let access: SessionAccess
  private let tables = RowTables()
  private let pages: DirectPages

  /// The work of a call, and the bytes of a body whose parsing is one more unit (`WorkCounter`).
  private static let callWork = 256
  private static let bytesPerWork = 8

  package init(engine: SQLEngine, host: any SessionHost) {
    session = SessionState(engine: engine, host: host, authority: .system)
    access = session.access
    pages = DirectPages(session.node)
    session.nested.host = .withoutClient
  }

  /// Returns the first table of an operation that may be served, and otherwise nil.
  package static func table(of operation: Operation) -> String? {
    switch operation {
    case .get(let path, _), .delete(let path, _): path.table
    case .put(let path, let body, _), .patch(let path, let body, _):
      body.count <= DirectLimits.rowBytesMax ? path.table : nil
    case .scan(let scan): scan.index == nil && !scan.lines ? scan.table : nil
    case .read(let read): operation.readsOneRow ? read.table.name : nil
    case .write(let write): write.byteCount <= DirectLimits.batchBytesMax ? write.first.table.name : nil
    case .batch(let body): body.count <= DirectLimits.batchBytesMax ? try? body.withBytes(BatchScanner.firstTable) : nil
    default: nil
    }
  }

  /// `scope` must be in the default database. A call without a user is declined.
  package func serve(_ operation: Operation, in scope: TableScope, responseBytesMax: Int) -> Outcome {
    guard let user = scope.user else { return .declined }
    session.identity.begin(.client(user))
    // A table whose storage the node does not know yet needs a request. The calls behind this one must not wait long for it.
    session.node.startStatementTimer(timeout: .milliseconds(100))
    defer {
      session.timer.stop()
      if !session.notices.pending.isEmpty { session.notices.pending = [] }
    }
    // A batch counts its own work, in steps.
    session.charge(work: Self.callWork + (operation.kind == nil ? 0 : operation.byteCount / Self.bytesPerWork))
    guard let name = Self.table(of: operation) else { return .declined }
    do {
      // A value such as 'now' depends on the time of the transaction.
      if !operation.readsOneRow { session.end(session.openTransaction()) }
      try session.openTransaction().beginStatement(isCounted: false)
      guard let (table, privileges) = try table(name, in: scope) else { return .declined }
      if operation.isRowWrite { return try rewrite(operation, of: table, privileges, in: scope) }
      return privileges.contains(.select) ? try read(operation, of: table, bytesMax: responseBytesMax) : .declined
    } catch {
      return .declined
    }
  }

  /// Returns a table if its definition is current, and what the user may do with it without an audit record.
  private func table(_ name: String, in scope: TableScope) throws -> (RowTable, Privileges)? {
    let transaction = session.transaction
    guard session.node.directory.generation > 0, let policy = access.leasedPolicy(),
      let entry = tables.find(name, in: scope.schema ?? SchemaDescriptor.standard.name, transaction),
      entry.isSelfContained
    else { return nil }
    let privileges = entry.unauditedPrivileges(of: access, transaction, at: policy.version, in: policy)
    guard !privileges.isEmpty, try transaction.isCatalogKnownToBeLatest() else { return nil }
    return (try entry.table(for: session.statements), privileges)
  }

  // MARK: - Reads

  private func read(_ operation: Operation, of table: RowTable, bytesMax: Int) throws -> Outcome {
    func columns(_ names: [UInt8]?) throws -> [Int] {
      try names.map { try $0.withBytes(table.facade.projection) } ?? table.allPositions
    }
    switch operation {
    case .get(let path, let names):
      return try read(
        table.key(path: path.key), of: table, columns(names), as: .json, bytesMax: bytesMax, for: operation)
    case .scan(let scan):
      // Their cursors have another form.
      guard !table.isPartitioned, !table.isBeingRewritten else { return .declined }
      return .replied(
        try pages.read(scan, of: table, columns: columns(scan.columns), bytesMax: bytesMax, session.transaction))
    case .read(let typed):
      guard case .row(let key) = typed.target, typed.table.layoutHash == table.facade.layoutHash else {
        return .declined
      }
      let columns = typed.columns?.compactMap(table.facade.column(id:)) ?? table.allPositions
      return try read(table.key(encoded: key), of: table, columns, as: .typed, bytesMax: bytesMax, for: operation)
    default: return .declined
    }
  }

  private func read(
    _ values: [Datum], of table: RowTable, _ columns: [Int], as format: ResponsePrinter.Format, bytesMax: Int,
    for operation: Operation
  ) throws -> Outcome {
    if table.isPartitioned {
      return try read(values, inLeafOf: table, columns, as: format, bytesMax: bytesMax, for: operation)
    }
    let layout = try table.layout()
    guard let key = layout.uniqueKey(values), let local = session.node.local else { return .declined }
    switch key.withBytes(local.committedRow) {
    case .declined: return .declined
    case .missing: return .replied(Reply(Problem(RowReads.rowNotFound, of: operation)))
    case .found(let bytes, let etag):
      guard bytes.count <= min(bytesMax, DirectLimits.rowBytesMax) else { return .declined }
      let row = KeyedRow(key: key, row: [UInt8](copying: bytes))
      guard try table.largeValues(of: row.row, in: layout, columns: columns).isEmpty else { return .declined }
      var reply = Reply(outcome: .result, etag: etag)
      try table.append(row, in: layout, columns: columns, as: format, to: &reply.body)
      return .replied(reply)
    }
  }

  @inline(never) private func read(
    _ values: [Datum], inLeafOf table: RowTable, _ columns: [Int], as format: ResponsePrinter.Format, bytesMax: Int,
    for operation: Operation
  ) throws -> Outcome {
    // Before that version, the routes would wait for a request.
    guard session.node.directory.clusterVersion >= .fourth else { return .declined }
    let routes = try RowRoutes(table, session.transaction, session.statement, isInClientTransaction: false)
    let partition = try routes.partition(for: values)
    guard partition.isLeaf, partition.descriptor.typedStorage == nil else { return .declined }
    let positions = columns.map { partition.positions[$0] }
    let outcome = try read(values, of: partition.table(), positions, as: format, bytesMax: bytesMax, for: operation)
    // A call that is declined is counted by the session that serves it.
    if case .replied = outcome { try routes.countAccess(to: values, in: partition) }
    return outcome
  }

  // MARK: - Writes

  private func rewrite(_ operation: Operation, of rows: RowTable, _ privileges: Privileges, in scope: TableScope) throws
    -> Outcome
  {
    guard let first = try writable(rows, privileges) else { return .declined }
    guard first.target.isWritable(on: session.node) else {
      return first.target.isLocal(to: session.node) ? .locked : .declined
    }
    var builder = DirectWriteBuilder(session.transaction, session.statement)
    do {
      let write = try builder.rewrite(operation, first: first) { name in
        guard let other = try table(name, in: scope).flatMap(writable) else { throw Declined() }
        return other
      }
      return .rewritten(write)
    } catch let failure as DirectWriteBuilder.Failure {
      // Another error takes precedence on a standby, and may do so in a batch.
      guard let kind = operation.kind, !session.node.isStandby, try session.transaction.isCatalogKnownToBeLatest(),
        let rejection = failure.outcome.rejection(table: operation.table, kind: kind)
      else { return .declined }
      var problem = Problem(rejection, of: operation)
      problem.currentETag = failure.outcome.currentVersion
      return .replied(Reply(problem))
    }
  }

  private func writable(_ rows: RowTable, _ privileges: Privileges) throws -> DirectWriteBuilder.Table? {
    guard !rows.isPartitioned, !rows.isBeingRewritten else { return nil }
    if rows.directTarget == nil { rows.directTarget = try DirectTarget(rows, session.transaction, session.statement) }
    return rows.directTarget.map { DirectWriteBuilder.Table(rows: rows, target: $0, privileges: privileges) }
  }
}
