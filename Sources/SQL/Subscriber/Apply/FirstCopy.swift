import FSPGClient
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// Copies the tables that have no copy yet, all at the snapshot of one temporary slot. Each is one COPY and one transaction, so an
/// attempt that fails leaves no rows of its table, and keeps the earlier tables.
struct FirstCopy {
  let target: TargetSession
  let job: SubscriptionJob
  let service: SubscriptionService

  func run() throws {
    let pending = try pendingNames()
    guard !pending.isEmpty else { return }
    let source = try SourceServer(target.definition, service, target.state.node)
    let lsn = try source.beginSnapshot(nonce: target.state.node.host.random())
    let published = Dictionary(try source.tables().map { (Name($0.name.quoted), $0) }) { first, _ in first }
    let tables = try pending.map { (name: String) -> SourceTable in
      if let table = published[Name(name)] { return table }
      throw SQLError(
        .undefinedTable, "table \(name) is no longer published", hint: "Run ALTER SUBSCRIPTION … REFRESH PUBLICATION.")
    }
    try source.lock(tables)
    // Any other error of the last attempt may recur, and is shown until a table is complete.
    if job.progress.failure?.code == SQLState.connectionFailure.code { job.progress.failure = nil }
    for table in tables { try copy(table, at: lsn, from: source.connection) }
    job.progress.copyingTable = nil
  }

  private func pendingNames() throws -> [String] {
    let records: [SubscribedTable] = target.tables.values.filter { $0.copiedAt == nil }.sorted { $0.oid < $1.oid }
    guard !records.isEmpty else { return [] }
    let catalog = try target.statement { target.state.transaction.catalog }
    try target.execute("ROLLBACK")
    return records.compactMap { $0.table(in: catalog) }.map { (table: TableDescriptor) -> String in
      Syntax.Name(schema: catalog.schema(table.schema)?.name, name: table.name).quoted
    }
  }

  private func copy(_ table: SourceTable, at lsn: UInt64, from connection: PGConnection) throws {
    let local = try target.statement { () throws -> TableDescriptor in
      let found = try target.lockTable(table.name)
      target.followRegistration(of: found, publishedAs: table.oid)
      return found
    }
    guard var record = target.tables[local.oid], record.copiedAt == nil else { throw SQLError.concurrentSchemaChange }
    job.progress.copyingTable = local.oid
    job.progress.rowsCopied = 0
    let columns = try table.columns.filter { try local.position(ofPublished: $0) != nil }
    let list = columns.map { PGQuoting.identifier($0.name) }.joined(separator: ", ")
    let rows = (table.isPartitioned ? "" : "ONLY ") + table.name.quoted + (table.filter.map { " WHERE " + $0 } ?? "")
    try connection.query("COPY (SELECT \(list) FROM \(rows)) TO STDOUT")
    let count = try target.input.relaying(from: connection, reportingTo: job) {
      try target.execute("COPY \(table.name.quoted) \(list.isEmpty ? "" : "(\(list))") FROM STDIN")
    }
    record.copiedAt = lsn
    record.columns = table.columns
    record.sourceOID = table.oid
    target.save(record)
    try target.commit(target.position)
    job.progress.failure = nil
    service.totals.withLock { $0.copiedRows += UInt64(count) }
  }
}

/// The client of a worker's session. It passes the source's COPY TO on to COPY FROM, and discards all results.
final class CopyRelay: SessionClient {
  private var source: (connection: PGConnection, job: SubscriptionJob)?
  private var rowCount = 0

  private static let rowsPerReport = 4_096

  /// Returns the number of rows.
  func relaying(from connection: PGConnection, reportingTo job: SubscriptionJob, _ copy: () throws -> Void) throws
    -> Int
  {
    source = (connection, job)
    defer { source = nil }
    rowCount = 0
    try copy()
    return rowCount
  }

  /// The source sends without waiting for a reply, so filling a whole buffer cannot deadlock.
  var hasCopyData: Bool { true }

  func receiveCopyData() throws -> UnsafeRawBufferPointer? {
    let next: UnsafeRawBufferPointer?
    do { next = try source?.connection.nextCopyData() } catch { throw SQLError(ofSubscription: error) }
    guard let row = next else { return nil }
    rowCount += 1
    if rowCount % Self.rowsPerReport == 0 { source?.job.progress.rowsCopied = rowCount }
    return row
  }

  func begin(_ columns: [ResultColumn]) {}
  func send(_ rows: ResultRows) {}
  func complete(tag: CommandTag?) {}
  func notify(_ notice: SQLError) {}
  func beginCopy(isInput: Bool, isBinary: Bool, columnCount: Int) {}
  func sendCopyData(_ data: [UInt8]) {}
  func endCopyOutput() {}
}
