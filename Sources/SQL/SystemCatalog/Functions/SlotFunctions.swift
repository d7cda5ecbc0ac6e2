import FSAPI
import FSSQLCatalog
import FSSQLExecutor
import FSSQLFunctions
import FSSQLSession
import FSSQLStorage
import FSSQLTypes

/// `pg_replication_slots`, `fs_replication_slots`, and the functions for slots and LSNs.
enum SlotFunctions {
  static let tables: [SystemTable] = [
    SystemTable("pg_replication_slots") { try rows($0) },
    SystemTable(
      12_241, "fs_replication_slots",
      "slot_name:name plugin:name database:name active:bool wal_status:text lag_bytes:int8 safe_wal_size:int8"
    ) { try rows($0) },
  ]

  /// The columns for which the shards have to be asked.
  private static let measuredColumns = [
    "wal_status", "restart_lsn", "invalidation_reason", "safe_wal_size", "lag_bytes",
  ]

  private static func rows(_ view: SystemView) throws -> [SystemTable.Row] {
    let checksRetention = view.wantedColumns.contains(where: measuredColumns.contains)
    let slots = try view.session.node.engine.decoding.slots(for: view.session).list(checksRetention: checksRetention)
    return slots.map { slot -> SystemTable.Row in
      var row: SystemTable.Row = [
        "slot_name": .text(slot.name), "plugin": .text(slot.plugin.rawValue), "slot_type": .text("logical"),
        "datoid": .integer(slot.database.oid), "database": .text(slot.database.name),
        "temporary": .bool(slot.isTemporary), "xmin": .null, "catalog_xmin": .null,
      ]
      row["active"] = .bool(slot.processID != nil)
      row["active_pid"] = slot.processID.map { Datum.integer($0) } ?? .null
      row["restart_lsn"] = slot.isLost ? nil : slot.positions?.restart.datum
      row["confirmed_flush_lsn"] = slot.positions?.confirmed.datum
      let isOverLimit = slot.backlog.map { $0.safeBytes < 0 } ?? false
      row["wal_status"] = .text(slot.isLost ? "lost" : isOverLimit ? "unreserved" : "reserved")
      row["safe_wal_size"] = slot.backlog.map { Datum.int($0.safeBytes) } ?? .null
      row["lag_bytes"] = slot.backlog.map { Datum.int(Int64(clamping: $0.bytes)) } ?? .null
      return row
    }
  }

  static func add(to table: inout FunctionTable) {
    table.add("pg_current_wal_lsn pg_current_wal_insert_lsn pg_current_wal_flush_lsn", [], .lsn, .volatile) {
      try $0.slots.currentLSN().datum
    }
    // A standby's progress is not measured in LSNs.
    table.add("pg_last_wal_receive_lsn pg_last_wal_replay_lsn", [], .lsn, .volatile) { _ in .null }
    table.addNew { table in
      for (type, function) in zip([SQLType.text, .bytea], RevocableFunctions.emitMessage) {
        // Every message is durable when its commit returns, whatever `flush` says.
        table.add(function.name, [.bool, .text, type, .bool], .lsn, .volatile, optional: 1) { call in
          let object = Securable(builtIn: function, in: call.session.transaction.database)
          try call.session.access.require(anyOf: .execute, on: object)
          return try emit(call)
        }
      }
    }
    table.add("pg_drop_replication_slot", [.name], .void, .volatile) { call in
      try call.slots.drop(call[0].string, waits: false)
      return .bytes([])
    }
    let creation = nameAndLSN("lsn") { call in
      guard call.optional(3) != .bool(true) else { throw SQLError.unsupported("decoding of prepared transactions") }
      return try call.slots.create(
        call[0].string, plugin: call[1].string, isTemporary: call.optional(2) == .bool(true),
        atTransactionSnapshot: false)
    }
    table.add(
      "pg_create_logical_replication_slot", [.name, .name, .bool, .bool], .record, .volatile, optional: 2,
      body: creation)
    let advance = nameAndLSN("end_lsn") { call in
      try call.slots.advance(call[0].string, to: LogSequenceNumber(call[1]))
    }
    table.add("pg_replication_slot_advance", [.name, .lsn], .record, .volatile, body: advance)
    for (verb, type) in [("get", SQLType.text), ("peek", .text), ("get", .bytea), ("peek", .bytea)] {
      let name = "pg_logical_slot_\(verb)_\(type == .text ? "changes" : "binary_changes")"
      let fields: [Field] = [Field("lsn", .lsn), PostgresTables.field("xid:xid"), Field("data", type)]
      let body = Function.Body.rows(fields: fields) { try changes($0, asText: type == .text, confirms: verb == "get") }
      table.add(name, [.name, .lsn, .int4], .record, [.volatile, .acceptsNull], body: body)
      table.add(name, [.name, .lsn, .int4, .text], .record, [.volatile, .acceptsNull, .variadic], body: body)
    }
  }

  /// A transactional message gets its LSN only with the commit, so its result is a lower bound.
  private static func emit(_ call: Call) throws -> Datum {
    let message = ChangeRecord.Message(
      isTransactional: call[0] == .bool(true), prefix: call[1].string, content: call[2].bytes)
    try RecordedChanges(call.session.openTransaction()).emit(message)
    return try (message.isTransactional ? call.slots.announcedLSN() : call.slots.currentLSN()).datum
  }

  /// Returns the body of a function whose one row has its first argument and an LSN.
  private static func nameAndLSN(_ column: String, _ run: @escaping @Sendable (Call) throws -> LogSequenceNumber)
    -> Function.Body
  {
    .rows(fields: [Field("slot_name", .name), Field(column, .lsn)]) { call in
      var row: [Datum]? = [call[0], try run(call).datum]
      return { row.take() }
    }
  }

  /// All messages are collected before the first is returned, so that no cursor keeps the slot locked.
  private static func changes(_ call: Call, asText: Bool, confirms: Bool) throws -> Function.RowIterator {
    try call.session.access.requireReplication()
    guard !call[0].isNull else { throw SQLError(.nullValueNotAllowed, "slot name must not be null") }
    let words = Array(call.values.dropFirst(3))
    guard words.count % 2 == 0, !words.contains(where: { $0.isNull }) else {
      throw SQLError.invalidParameter("the options must be pairs of a name and a value")
    }
    let options: [(name: String, value: String?)] = stride(from: 0, to: words.count, by: 2).map {
      (words[$0].string, words[$0 + 1].string)
    }
    let end: LogSequenceNumber = call[1].isNull ? .zero : LogSequenceNumber(call[1])
    let countMax: Int = call[2].isNull || call[2].int == 0 ? .max : Int(call[2].int)
    let messages = try call.slots.messages(
      of: call[0].string, upTo: end == .zero ? nil : end, countMax: countMax, options: options, asText: asText,
      confirms: confirms)
    var positions = (0..<messages.count).makeIterator()
    return { try positions.next().map(messages.row) }
  }
}

extension Call {
  fileprivate var slots: any SlotCommands { session.node.engine.decoding.slots(for: session) }
}
