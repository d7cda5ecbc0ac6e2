// A table *arrives* on a standby when the link publishes it (Docs/Decisions/0053). Until then a copy commits its rows page by
// page, so the table's earlier versions are states that the primary never had.
//
// # Invariant
//
// A replicated table is never read at a timestamp before its arrival, also after the cluster has become the primary.
//
// - The router rejects such a read. It does so on the node that has resolved the table's name, which knows the arrival.
// - The last command of a quiet shard may precede the arrival. The shard does not offer that timestamp as a snapshot.

import FSAPI
import FSPrimitives
import FSSchema
import FSTables

extension Catalog {
  /// Returns the timestamp at which the link has published a table. Nil if this cluster has created it, or it is still hidden.
  @inline(never) func arrival(of table: TableID) -> Timestamp? {
    guard let placement = placement(table), placement.lineage != placement.createdAt, placement.state != .pending
    else { return nil }
    return placement.createdAt
  }

  /// Returns whether a replicated table was not yet visible at a timestamp.
  @inline(__always) func arrives(_ table: TableID, after timestamp: Timestamp) -> Bool {
    wasLinked && arrival(of: table) ?? .zero > timestamp
  }

  @inline(__always) func arrives(anyOf tables: [TableID], after timestamp: Timestamp) -> Bool {
    wasLinked && tables.contains { arrives($0, after: timestamp) }
  }

  /// Returns `snapshot-too-old` if an operation reads a table at a timestamp before its arrival.
  @inline(never) func arrivalRejection(of operation: Operation) -> Problem? {
    guard let table = lateTable(of: operation).flatMap({ self.table($0) }) else { return nil }
    var problem = Problem(
      .snapshotTooOld,
      "The snapshot was taken before table \(table.name) was replicated to this cluster. Start again with a new snapshot."
    )
    problem.table = table.name
    return problem
  }

  private func lateTable(of operation: Operation) -> TableID? {
    switch operation {
    case .snapshot(let timestamp, _):
      guard let id = table(of: operation)?.id else { return nil }
      return arrives(id, after: timestamp) ? id : nil
    case .shard(let request):
      switch request.action {
      case .get(let keys, let timestamp?):
        return keys.lazy.map { StateKey.table(of: $0) }.first { arrives($0, after: timestamp) }
      case .scan(_, _, let timestamp), .scanRanges(_, _, let timestamp), .evaluate(_, _, _, let timestamp),
        .checkTable(_, let timestamp, _), .listChanges(_, let timestamp, _), .survey(_, _, let timestamp):
        return arrives(request.table, after: timestamp) ? request.table : nil
      default: return nil
      }
    default: return nil
    }
  }
}
