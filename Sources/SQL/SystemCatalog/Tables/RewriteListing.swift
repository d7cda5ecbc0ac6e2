import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// `fs_rewrites` and `fs_all_rewrites`, which list the online rewrites that the current role may manage (Docs/Operating/Rewrites.md).
enum RewriteListing {
  private static let columns = """
    id:int8 database:name kind:text tables:_text description:text owner:name state:text phase:text pause_reason:text \
    waiting_for:text rows_copied:int8 bytes_copied:int8 rows_compared:int8 bytes_total:int8 started_at:timestamptz \
    updated_at:timestamptz finished_at:timestamptz error_code:text error:text
    """

  static let tables: [SystemTable] = [
    SystemTable(12_260, "fs_rewrites", columns) { view in try rows(in: [view.transaction.database], view) },
    SystemTable(12_261, "fs_all_rewrites", columns) { view in
      try rows(in: RewriteRegistry(view.node)?.databases() ?? [], view)
    },
  ]

  private static func rows(in databases: [DatabaseDescriptor], _ view: SystemView) throws -> [SystemTable.Row] {
    var rows: [SystemTable.Row] = []
    for database in databases {
      for job in try RewriteStore(database, view.node).jobs() {
        if try view.access.allows({ job.isManaged(by: $0, in: database) }) { rows.append(row(of: job, in: database)) }
      }
    }
    return rows
  }

  private static func row(of job: RewriteJob, in database: DatabaseDescriptor) -> SystemTable.Row {
    func text(_ value: String?) -> Datum { value.map { Datum.text($0) } ?? .null }
    func time(_ value: Int64?) -> Datum { value.map { Datum.int($0 - Microseconds.unixEpoch) } ?? .null }
    let order = job.order
    let error: String? = job.failure.map { failure in
      [failure.message, failure.detail, failure.hint].compactMap { $0 }.joined(separator: "\n")
    }
    return [
      "id": .integer(job.id), "database": text(database.name), "kind": text(order.request.kind),
      "tables": .list(order.tableNames.map(text), of: .text), "description": text(order.summary),
      "owner": text(order.role), "state": text(job.state.rawValue), "phase": text(job.phase.rawValue),
      "pause_reason": text(job.pauseReason), "waiting_for": text(job.isHeld ? nil : job.delay?.subject),
      "rows_copied": .int(job.rowsCopied), "bytes_copied": .int(job.bytesCopied),
      "rows_compared": .int(job.rowsCompared), "bytes_total": .int(order.estimatedBytes),
      "started_at": time(job.startedAt), "updated_at": time(job.updatedAt), "finished_at": time(job.finishedAt),
      "error_code": text(job.failure?.code), "error": text(error),
    ]
  }
}
