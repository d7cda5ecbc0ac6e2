/// Counters that only grow, for `/metrics`.
package struct NodeStatistics: Sendable {
  package var requests: UInt64 = 0
  package var replies: UInt64 = 0
  package var forwarded: UInt64 = 0
  package var redirected: UInt64 = 0
  /// Requests that came to a shard that did not have their rows any more, or not yet.
  package var staleRoutes: UInt64 = 0
  /// Commands of clients, and those that the leader itself proposes in the background.
  package var commandsApplied: UInt64 = 0
  package var ownCommandsApplied: UInt64 = 0
  /// Answered from the record of their idempotency key.
  package var writesReplayed: UInt64 = 0
  package var entriesApplied: UInt64 = 0
  package var reads: UInt64 = 0
  package var readRounds: UInt64 = 0
  package var overloaded: UInt64 = 0
  /// Times that writes of a shard began to wait for room in its window.
  package var writesHeldBack: UInt64 = 0
  /// Batches that went into the log in parts.
  package var batchesStaged: UInt64 = 0
  package var deadlinesMissed: UInt64 = 0
  package var leaderChanges: UInt64 = 0
  package var checkpoints: UInt64 = 0
  package var pageMisses: UInt64 = 0
  package var payloadsUndecodable: UInt64 = 0
  /// Of the entries of snapshots.
  package var snapshotBytesSent: UInt64 = 0
  package var snapshotBytesReceived: UInt64 = 0
  package var snapshotsInstalled: UInt64 = 0
  package var snapshotsRefused: UInt64 = 0
  /// Of shards, for a page that could not be had.
  package var statesLost: UInt64 = 0
  package var scrubbedPages: UInt64 = 0
  /// Of pages and of the log.
  package var scrubbedBytes: UInt64 = 0
  /// Pages that need not be read, as they are to be written anew.
  package var scrubSkippedPages: UInt64 = 0
  package var scrubPasses: UInt64 = 0
  package var scrubDamage: UInt64 = 0
  package var scrubRewritten: UInt64 = 0
}
