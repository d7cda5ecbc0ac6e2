import FSSQLTypes

/// The operators and the immutable functions of `TransactionTypes`. `SpecialScalarFunctions` has the order of `tid` and `xid8`.
enum TransactionTypeFunctions {
  static func add(to table: inout FunctionTable) {
    // Half of all values of `xmin` exceed `integer`, so an `xid` can also be compared with a `bigint`.
    for other in [SQLType.xid, .int2, .int4, .int8] {
      table.add("=", [.xid, other], .bool) { .bool($0[0] == $0[1]) }
      table.add("<>", [.xid, other], .bool) { .bool($0[0] != $0[1]) }
    }
    table.add("=", [.cid, .cid], .bool) { .bool($0[0] == $0[1]) }
    table.add("xid", [.xid8], .xid) { .integer(UInt32(truncatingIfNeeded: TransactionTypes.number($0[0]))) }

    addSnapshotFunctions(prefix: "pg_", of: .snapshot, to: &table)
    addSnapshotFunctions(prefix: "txid_", of: .txidSnapshot, to: &table)
  }

  /// The two families differ only in their types. The older one has `bigint` in place of `xid8`.
  private static func addSnapshotFunctions(prefix: String, of type: SQLType, to table: inout FunctionTable) {
    let id: SQLType = type == .snapshot ? .xid8 : .int8
    @Sendable func datum(_ number: UInt64) -> Datum {
      id == .xid8 ? TransactionTypes.xid8(number) : .int(Int64(bitPattern: number))
    }
    table.add(prefix + "snapshot_xmin", [type], id) { datum(try TransactionSnapshot($0[0]).xmin) }
    table.add(prefix + "snapshot_xmax", [type], id) { datum(try TransactionSnapshot($0[0]).xmax) }
    table.addRows(prefix + "snapshot_xip", [type], id) { try TransactionSnapshot($0[0]).running.map { [datum($0)] } }
    table.add(prefix + "visible_in_snapshot", [id, type], .bool) { call in
      let number = id == .xid8 ? TransactionTypes.number(call[0]) : UInt64(bitPattern: call[0].int)
      return .bool(try TransactionSnapshot(call[1]).hasEnded(number))
    }
  }
}
