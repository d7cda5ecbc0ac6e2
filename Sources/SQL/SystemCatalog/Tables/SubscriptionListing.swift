import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema

/// The system tables about subscriptions. None shows a password, and only superusers see connection strings and the texts of errors.
struct SubscriptionListing {
  private typealias Row = SystemTable.Row

  /// The OID of `pg_subscription`.
  static let list: OID = 6_100

  static let tables: [SystemTable] = [
    SystemTable("pg_subscription") { try SubscriptionListing($0).definitions() },
    SystemTable("pg_subscription_rel") { try SubscriptionListing($0).relations() },
    SystemTable("pg_stat_subscription") { try SubscriptionListing($0).statistics() },
    SystemTable("pg_stat_subscription_stats") { try SubscriptionListing($0).statistics() },
    SystemTable("pg_replication_origin") { try SubscriptionListing($0).origins() },
    SystemTable("pg_replication_origin_status") { try SubscriptionListing($0).origins() },
    SystemTable(
      12_153, "fs_subscription_status",
      """
      name:name state:text node:text applied_lsn:pg_lsn lag_ms:int8 tables:int4 tables_ready:int4 copying_table:text
      rows_copied:int8 error_code:text error:text error_detail:text remedy:text error_lsn:pg_lsn
      """
    ) { try SubscriptionListing($0).overview() },
  ]

  private let view: SystemView
  private let all: [SubscriptionSummary]
  private var own: [SubscriptionSummary] { all.filter { $0.definition.database == view.transaction.database.oid } }

  init(_ view: SystemView) throws {
    self.view = view
    all = try SubscriptionStore(view.session)?.summaries() ?? []
  }

  var comments: [(object: OID, list: OID, column: UInt16, text: String)] {
    own.compactMap { summary in summary.definition.comment.map { (summary.definition.oid, Self.list, 0, $0) } }
  }

  private func lsn(_ position: UInt64?) -> Datum {
    guard let position, position > 0 else { return .null }
    return LogSequenceNumber(position: position).datum
  }

  private func text(_ text: String?) -> Datum { text.map { Datum.text($0) } ?? .null }
  private func number(_ value: (some BinaryInteger)?) -> Datum { value.map { Datum.int(Int64(clamping: $0)) } ?? .null }

  private func position(of definition: SubscriptionDescriptor) throws -> SubscriptionPosition? {
    guard let database = try view.node.databases().first(where: { $0.oid == definition.database }),
      let catalog = CatalogTable(database, in: view.node.directory),
      let row = try view.node.perform(.getLatest([catalog.key(.subscription(definition.oid))])).rows[0]
    else { return nil }
    return try SubscriptionPosition(json: Array(KeyValueTable.value(in: row)))
  }

  private func tables(of summary: SubscriptionSummary) throws -> [SubscribedTable] {
    var existing: [SubscribedTable] = []
    for var record in try SubscriptionStore(view.session)?.tables(of: summary.definition.oid) ?? [] {
      guard let table = record.table(in: view.catalog) else { continue }
      record.oid = table.oid
      existing.append(record)
    }
    return existing
  }

  private func definitions() throws -> [Row] {
    try all.map { (summary: SubscriptionSummary) -> Row in
      let definition = summary.definition
      var row: Row = ["oid": number(definition.oid), "subdbid": number(definition.database)]
      row["subname"] = text(definition.name)
      row["subskiplsn"] = LogSequenceNumber(position: definition.skipLSN ?? 0).datum
      row["subowner"] = SystemView.roleOID(definition.owner)
      row["subenabled"] = .bool(definition.isEnabled)
      row["subbinary"] = .bool(definition.isBinary)
      row["subtwophasestate"] = text("d")
      row["subdisableonerr"] = .bool(definition.disablesOnError)
      row["subslotname"] = text(definition.slot)
      row["subsynccommit"] = text(definition.synchronousCommit)
      row["subpublications"] = .list(definition.publications.map { text($0) }, of: .text)
      if try view.access.allows({ $0.isSuperuser }) { row["subconninfo"] = text(definition.shownConnection) }
      return row
    }
  }

  private func relations() throws -> [Row] {
    var rows: [Row] = []
    for summary in own {
      for table in try tables(of: summary) {
        let state: String = table.copiedAt != nil ? "r" : summary.progress?.copyingTable == table.oid ? "d" : "i"
        rows.append([
          "srsubid": number(summary.definition.oid), "srrelid": number(table.oid), "srsubstate": text(state),
          "srsublsn": lsn(table.copiedAt),
        ])
      }
    }
    return rows
  }

  private func statistics() throws -> [Row] {
    try all.map { (summary: SubscriptionSummary) -> Row in
      let position = try position(of: summary.definition)
      let progress = summary.progress
      var row: Row = ["subid": number(summary.definition.oid), "subname": text(summary.definition.name)]
      row["pid"] = number(progress?.processID)
      row["relid"] = number(progress?.copyingTable)
      row["received_lsn"] = lsn(progress?.receivedLSN.map { max($0, position?.lsn ?? 0) })
      row["last_msg_send_time"] = number(progress?.sentAt)
      row["last_msg_receipt_time"] = number(progress?.receivedAt)
      row["latest_end_lsn"] = lsn(position?.lsn)
      row["latest_end_time"] = number(position?.time)
      row["apply_error_count"] = number(summary.status.applyErrors)
      row["sync_error_count"] = number(summary.status.copyErrors)
      return row
    }
  }

  private func origins() throws -> [Row] {
    try all.map { (summary: SubscriptionSummary) -> Row in
      let id = number(summary.definition.oid)
      let name = text("pg_\(summary.definition.oid)")
      let applied = lsn(try position(of: summary.definition)?.lsn)
      return ["roident": id, "roname": name, "local_id": id, "external_id": name, "remote_lsn": applied]
    }
  }

  private func overview() throws -> [Row] {
    try own.map { (summary: SubscriptionSummary) -> Row in
      let tables = try tables(of: summary)
      let copying: TableDescriptor? = summary.progress?.copyingTable.flatMap { view.catalog.table($0) }
      let failure = summary.failure
      var row: Row = ["name": text(summary.definition.name), "state": text(summary.state.rawValue)]
      row["node"] = text(summary.shouldRun ? summary.status.node : nil)
      row["applied_lsn"] = lsn(try position(of: summary.definition)?.lsn)
      row["lag_ms"] = number(summary.state == .streaming ? summary.progress?.lagMilliseconds : nil)
      row["tables"] = number(tables.count)
      row["tables_ready"] = number(tables.count(where: { $0.copiedAt != nil }))
      row["copying_table"] = text(copying.map { view.names.displayName(.table($0), isQualified: true) })
      row["rows_copied"] = number(copying == nil ? nil : summary.progress?.rowsCopied)
      row["error_code"] = text(failure?.code)
      row["error_lsn"] = lsn(failure?.lsn)
      guard try view.access.allows({ $0.isSuperuser }) else { return row }
      row["error"] = text(failure?.message)
      row["error_detail"] = text(failure?.detail)
      row["remedy"] = text(failure?.remedy)
      return row
    }
  }
}
