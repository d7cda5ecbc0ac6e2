import FSAPI
import FSTables

// Decides whether a fence covers a call of the row API (Docs/Decisions/0173).
//
//     the node that receives the call      checks the markers (`CallPath`), and passes the call to a session
//     the replica that reads               checks its shard's fence, and replies `Problem.behindFence`, which has the same result
//     the replica that applies a write     does likewise, in `RowOperations` and `TableFenceCommands`

extension RoutedRequest {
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
    return Reply(.behindFence(nothingWas: "read"))
  }
}
