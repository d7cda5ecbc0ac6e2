import FSSchema
import FSTables

/// A session's handle on its node, through which it calls the node without a message.
///
/// It may be used only on the lane's thread and within `Node.runLocalSessions`. A session on a worker thread
/// returns to the lane for each request.
///
/// A *direct call* does its work at once, or declines without any effect. The session then sends a request.
package protocol LocalSession: LocalReads, LocalWrites {
  /// Starts a request. The session must have no other request in progress.
  ///
  /// - Returns: The reply, or nil if it will be among the node's effects later.
  func start(_ request: SessionRequest) -> SessionReply?
  /// Ends the current request if it is reading or waiting for a lock. A commit is never interrupted.
  func cancel()
  func rollBack(_ slot: SessionRequest.Slot)
  /// Returns the node's tables, unless this function has already returned the same ones.
  func takeNewDirectory() -> TableDirectory?
  /// Returns true if `SessionCall.refreshDirectory` would find nothing new, because this lane leads the system shard.
  func hasLatestDirectory() -> Bool
  /// The direct call for `SessionCall.sequence`. It declines unless this lane has a reserve that suffices.
  func execute(_ operation: SequenceOperation, onCounter key: [UInt8]) -> SequenceValues?
  /// Returns where a client should send a call on a stored table. `key` is the state key of its first row, if that is known.
  func route(to table: TableID, at key: [UInt8]?) -> ShardRoute
  /// Returns whether a table is split at a key of its rows, and not only between hashes.
  func isSplitAtKey(_ table: Table) -> Bool
}
