import FSEncoding
import FSSQLTypes

/// Version 2 of the format of `wal2json`: one document for each event, with an object for each column.
///
///     {"action":"B"}
///     {"action":"I","schema":"public","table":"t","columns":[{"name":"k","type":"integer","value":1}]}
///     {"action":"C"}
struct Wal2JSONVersion2: Wal2JSONFormat {
  let options: Wal2JSONOptions
  let tables: PrintedTables<Wal2JSONTable>

  func begin(_ emit: Emit) throws { try boundary("B", at: tables.transaction.beginLSN, emit) }

  func commit(_ emit: Emit) throws { try boundary("C", at: tables.transaction.endLSN, emit) }

  private func boundary(_ action: String, at lsn: LogSequenceNumber, _ emit: Emit) throws {
    guard options[.transaction] else { return }
    var json = start(action, lsn: tables.transaction.commitLSN)
    if options[.lsn] { json.add("nextlsn", tables.transaction.endLSN.text) }
    try emit(lsn, json.finish())
  }

  func change(of table: Wal2JSONTable, from old: [Datum]?, to new: [Datum]?, at lsn: LogSequenceNumber, _ emit: Emit)
    throws
  {
    var json = start(old == nil ? "I" : new == nil ? "D" : "U", of: table, lsn: lsn)
    if let new {
      let fields = try table.fields(of: new, at: new.indices)
      json.add("columns", fields.map { object(table.columns[$0.position], value: $0.value, isDetailed: true) })
    }
    if let old {
      let fields = try table.fields(of: old, at: table.identity)
      json.add("identity", fields.map { object(table.columns[$0.position], value: $0.value) })
    }
    if options[.primaryKey] { json.add("pk", table.primaryKey.map { object(table.columns[$0], value: nil) }) }
    try emit(lsn, json.finish())
  }

  func truncate(_ table: Wal2JSONTable, at lsn: LogSequenceNumber, _ emit: Emit) throws {
    var json = start("T", of: table, lsn: lsn)
    try emit(lsn, json.finish())
  }

  func message(_ message: DecodedMessage, _ emit: Emit) throws {
    var json = start("M", lsn: message.lsn, isInTransaction: message.isTransactional)
    json.add("transactional", json: JSONFragment(jsonLiteral: message.isTransactional))
    json.add("prefix", message.prefix)
    json.add("content", json: message.jsonContent)
    try emit(message.lsn, json.finish())
  }

  private func start(
    _ action: String, of table: Wal2JSONTable? = nil, lsn: LogSequenceNumber, isInTransaction: Bool = true
  )
    -> JSONObjectWriter
  {
    var json = JSONObjectWriter()
    json.add("action", action)
    if options[.xids] {
      json.add("xid", json: JSONFragment(jsonLiteral: isInTransaction ? "\(tables.transaction.xid)" : "null"))
    }
    if options[.timestamp] { json.add("timestamp", isInTransaction ? tables.commitTime : nil) }
    if options[.lsn] { json.add("lsn", lsn.text) }
    guard let table else { return json }
    if options[.schemas] { json.add("schema", json: table.schema) }
    json.add("table", json: table.name)
    return json
  }

  private func object(_ column: Wal2JSONTable.Column, value: JSONFragment?, isDetailed: Bool = false) -> JSONFragment {
    var json = JSONObjectWriter()
    json.add("name", json: column.name)
    if options[.types] { json.add("type", json: column.type) }
    if options[.typeOIDs] { json.add("typeoid", json: column.typeOID) }
    if let value { json.add("value", json: value) }
    if isDetailed, options[.nullability] { json.add("optional", json: column.isOptional) }
    if isDetailed, options[.positions] { json.add("position", json: column.number) }
    if isDetailed, options[.defaults] { json.add("default", json: column.defaultValue) }
    return json.finish()
  }
}
