import FSAPI
import FSPrimitives
import FSSchema
import FSTables

// Decides whether a fence covers a call of the row API (Docs/Decisions/0173).
//
//     the node that receives the call      checks the markers, and passes the call to a session
//     the replica that reads               checks its shard's fence, and replies `table-not-found`, which has the same result
//     the replica that applies a write     does likewise, in `RowOperations` and `TableFenceCommands`

extension Catalog {
  /// Whether the marked fence of any of the operation's tables covers it.
  @inline(never) func fenceCovers(_ operation: Operation) -> Bool {
    let markers = fenceMarkers
    switch operation {
    case .idempotent(_, let inner), .snapshot(_, let inner), .follower(let inner): return fenceCovers(inner)
    case .lookups(let lookups): return lookups.contains(where: fenceCovers)
    // Only the descriptor has the indexes and the defaults.
    case .describeTable(let name): return markers.level(of: name) != .open
    case _ where operation.isRowWrite: return tablesWritten(by: operation).contains { markers.level(of: $0) != .open }
    default: return operation.namesTables && table(of: operation).map { markers.level(of: $0.name) } == .all
    }
  }

  /// Returns no names for a write that will be rejected in any case.
  private func tablesWritten(by operation: Operation) -> [String] {
    guard let first = table(of: operation) else { return [] }
    switch operation {
    case .batch(let body) where body.withBytes({ BatchReader.namesOnly(first, in: $0) }) != true:
      return (try? body.withBytes(BatchReader.operations))?.map { $0.table } ?? []
    case .write(let write) where write.packed == nil: return write.changes.map { $0.table.name }
    default: return [first.name]
    }
  }
}

extension PendingRequest {
  /// Whether the request means stored tables rather than users' tables, as those of backups, sessions and the node itself do. Such a
  /// read ignores fences.
  @inline(__always) var readsStorage: Bool {
    if case .call = origin { true } else { rewrites.contains(.removedStorageScope) }
  }

  /// The form in which a request that `readsStorage` is forwarded, so that the leader knows it too.
  @inline(never) func storageOperation(at version: ClusterVersion) -> Operation {
    version >= .third && operation.isTableRead ? .scoped(.storage, operation) : operation
  }

  /// Returns the reply to a read that the executing replica knows to be behind a fence, although the node that has received it did not.
  @inline(never) func fenceRejection(by machine: ShardMachine, _ system: Catalog) -> Reply? {
    guard !readsStorage else { return nil }
    let table = operation.namesTables ? machine.catalog.table(of: operation) : nil
    guard table.map({ machine.fence(of: $0.id) }) == .all || system.hasFenceMarkers && system.fenceCovers(operation)
    else { return nil }
    return Reply(Problem(.tableNotFound, "The table's definition has changed, and nothing was read: retry."))
  }
}
