import FSSQLFunctions
import FSSQLSession
import FSSQLTypes

/// The functions for the IDs of transactions. Those that start with `txid_` have `bigint` in place of `xid8`.
enum TransactionFunctions {
  static func add(to table: inout FunctionTable) {
    table.add("txid_current", [], .int8, .stable) { .int(try current($0)) }
    table.add("pg_current_xact_id", [], .xid8, .stable) { TransactionTypes.xid8(UInt64(try current($0))) }
    table.add("txid_current_if_assigned", [], .int8, .stable) { try assigned($0).map(Datum.int) ?? .null }
    table.add("pg_current_xact_id_if_assigned", [], .xid8, .stable) { call in
      try assigned(call).map { TransactionTypes.xid8(UInt64($0)) } ?? .null
    }
    table.addNew { table in
      // The trait gives the statement a snapshot that covers all shards.
      for (name, type) in [("pg_current_snapshot", SQLType.snapshot), ("txid_current_snapshot", .txidSnapshot)] {
        table.add(name, [], type, [.stable, .runsStatements]) {
          try $0.session.transactionIDs.snapshot(of: $0.session.transaction).datum
        }
      }
      table.add("pg_xact_status", [.xid8], .text, .volatile) { try status(of: TransactionTypes.number($0[0]), $0) }
      table.add("txid_status", [.int8], .text, .volatile) { try status(of: UInt64(bitPattern: $0[0].int), $0) }
      table.add("age", [.xid], .int4, .stable) { .integer(try age(of: UInt32(truncatingIfNeeded: $0[0].int), $0)) }
      // There are no multixacts.
      table.add("mxid_age", [.xid], .int4, .stable) { .integer($0[0].int == 0 ? Int32.max : 0) }
    }
  }

  private static func current(_ call: Call) throws -> Int64 {
    try call.session.transactionIDs.current(of: call.session.transaction)
  }

  /// A transaction that has written counts as having an ID, as in PostgreSQL.
  private static func assigned(_ call: Call) throws -> Int64? {
    try call.session.transaction.storage.hasWritten ? current(call) : call.session.transactionIDs.assigned
  }

  private static func status(of id: UInt64, _ call: Call) throws -> Datum {
    let status = try call.session.transactionIDs.status(of: id, call.session.transaction)
    return status == .unknown ? .null : .text(status.rawValue)
  }

  /// Returns the number of IDs that were taken after one. The `xmin` of a committed row is almost never such an ID, and so gets
  /// the age that PostgreSQL gives to frozen rows.
  private static func age(of id: UInt32, _ call: Call) throws -> Int32 {
    guard id > TransactionTypes.frozenID else { return id == TransactionTypes.frozenID ? 0 : .max }
    let ids = call.session.transactionIDs
    let next = try ids.firstCounterValue(in: call.session.transaction)
    let distance = Int32(truncatingIfNeeded: (ids.assigned ?? next) - Int64(id))
    let number = (ids.assigned ?? next) - Int64(distance)
    return number > 0 && number <= max(next, ids.assigned ?? 0) ? distance : .max
  }
}
