import FSSchema
import FSServer
import FSTables

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

extension Node {
  /// The replica of the first table, or of the system shard until that table exists.
  var rows: Replica { replicaSet.replica(Harness.rows) ?? lane.system }
}

extension Replica { var totals: ShardTotals { machine.totals } }

extension Harness {
  /// The shard of the first table.
  static let rows = TableID.firstUserTable.shard
}

extension NodeReply {
  /// The transaction that the request began.
  var transaction: TransactionID? { if case .transaction(let id)? = resource { id } else { nil } }
}
