import FSSQLFunctions
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Computes the system columns with the session's `RowHandles` and `TransactionIDs`.
enum SessionSystemColumns {
  static let functions = SystemColumnFunctions(
    ctid: function("ctid", [.bytea, .bytea], .tid) {
      try $0.session.rowHandles.handle(key: $0[0].bytes, row: $0[1].bytes, in: $0.session.transaction)
    },
    xmin: function("xmin", [.int8], .xid) { call in
      switch RowVersion(call[0]).writer {
      case .committed(let hash): return committedID(hash, at: call.session.node.directory.clusterVersion)
      case .own: return try ownID(call)
      case .unknown: throw SQLError.unsupported("reading xmin from a temporary table")
      }
    },
    xmax: function("xmax", [.int8], .xid) { try RowVersion($0[0]).isReplaced ? ownID($0) : .int(0) },
    storedKey: function("stored_key", [.tid], .bytea) {
      $0.session.rowHandles.key(of: $0[0]).map(Datum.bytes) ?? .null
    },
    storedKeys: function("stored_keys", [.tidArray], .byteaArray) { call in
      let handles = call[0].array.elements
      call.context.charge(work: 4 * handles.count)
      let keys = handles.compactMap { $0.isNull ? nil : call.session.rowHandles.key(of: $0) }
      return .list(keys.map(Datum.bytes), of: .bytea)
    },
    orders: [
      .less: order("tidlt", .less), .lessOrEqual: order("tidle", .lessOrEqual), .greater: order("tidgt", .greater),
      .greaterOrEqual: order("tidge", .greaterOrEqual),
    ])

  private static func function(
    _ name: String, _ parameters: [SQLType], _ result: SQLType, _ body: @escaping Function.Scalar
  ) -> Function {
    Function(name, parameters, result, .stable, .scalar(body), countsOwnWork: true)
  }

  /// From cluster version 4, the value fits a signed 32-bit integer, as in a PostgreSQL that has run under 2³¹ transactions. Before that,
  /// it has to equal the value on nodes of release 1.2.
  private static func committedID(_ hash: UInt32, at version: ClusterVersion) -> Datum {
    version >= .fourth ? TransactionTypes.id(fromHash: UInt64(hash)) : .integer(hash)
  }

  private static func ownID(_ call: Call) throws -> Datum {
    .integer(UInt32(truncatingIfNeeded: try call.session.transactionIDs.current(of: call.session.transaction)))
  }

  private static func order(_ name: String, _ comparison: Comparison) -> Function {
    function(name, [.tid, .tid], .bool) { call in
      var (left, right) = (call[0], call[1])
      switch (call.session.rowHandles.contains(left), call.session.rowHandles.contains(right)) {
      case (true, true), (false, false): break
      case (true, false) where TupleIDs.isPageBound(right): left = TupleIDs.inFirstPage
      case (false, true) where TupleIDs.isPageBound(left): right = TupleIDs.inFirstPage
      default:
        throw SQLError.unsupported(
          "a range of ctid whose bound is neither the bound of a page nor a ctid of the current transaction",
          hint: "Rows have no position in a file. Divide the table by ranges of its primary key instead.")
      }
      return .bool(comparison.holds(for: left.compare(right)))
    }
  }
}
