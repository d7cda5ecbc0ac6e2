import FSNode
import FSPrimitives

/// The constants of a lane that tests can change. The simulator gives most of them similar values.
///
/// They make small requests take the paths of large ones. Timeouts and limits that reject requests are not among them. Neither is
/// `StoreLimits.missChance`: a command starts again after each miss, so one that reads many pages would be very slow.
enum NodeConstants {
  static var all: [TestConstant] { settings.map(\.constant) }
  static var settings: [BoundConstant<NodeSettings>] { transactions + commands + shards }

  private static let transactions: [BoundConstant<NodeSettings>] = [
    .init("write-buffer-bytes", .storage, [0, 500]) { $0.transactions.bufferBytes = $1 },
    .init("buffered-locks", .storage, [1, 3, 20]) { $0.transactions.bufferedLocksMax = $1 },
    .init("command-rows", .storage, [1, 4, 30]) { $0.transactions.commandRows = $1 },
    .init("parallel-commits", .storage, [0]) { $0.transactions.allowsParallelCommits = $1 != 0 },
    .init("last-agent-load", .storage, [0]) { $0.transactions.lastAgentLoad = ($1, $1) },
    .init("table-cache-quiet-ms", .storage, [5, 50]) { settings, milliseconds in
      let time = Nanoseconds.milliseconds(UInt64(milliseconds))
      settings.transactions.cacheQuietTime = time...Nanoseconds(4 * time.rawValue)
    },
  ]

  private static let commands: [BoundConstant<NodeSettings>] = [
    .init("turn-work", .storage, [32, 200]) { $0.limits.turnWork = Work(units: $1) },
    .init("proposal-window-bytes", .storage, [1, 400]) { $0.limits.windowBytes = $1 },
    .init("group-commits", .storage, [1, 2]) { $0.limits.groupCommitCountMax = $1 },
    .init("batch-part-operations", .storage, [1, 3, 30]) { $0.limits.partOperations = $1 },
    .init("forward-window-bytes", .storage, [150, 4_000]) { settings, bytes in
      settings.limits.forwardWindowBytes = bytes
      settings.limits.smallForwardBytes = bytes / 2
    },
    .init("stream-page-bytes", .storage, [100, 4_000]) { $0.limits.streamPageBytes = $1 },
    .init("feed-round-entries", .storage, [24, 200]) { $0.changes.roundEntries = $1 },
    .init("feed-page-bytes", .storage, [600, 4_000]) { $0.changes.pageBytes = $1 },
  ]

  private static let shards: [BoundConstant<NodeSettings>] = [
    .init("log-cache-bytes", .storage, [1 << 10, 64 << 10]) { $0.raft.cacheBytesMax = $1 },
    .init("append-bytes", .storage, [1 << 10]) { $0.raft.appendBytesMax = $1 },
    .init("checkpoint-log-bytes", .storage, [64 << 10, 1 << 20]) { settings, bytes in
      settings.limits.checkpointLogBytes = UInt64(bytes)
      settings.limits.checkpointLogBytesMax = 2 * UInt64(bytes)
    },
    .init("state-hash-entries", .storage, [4, 16]) { $0.limits.compareEvery = UInt64($1) },
    .init("snapshot-part-bytes", .storage, [2 << 10]) { $0.limits.snapshotPartBytes = $1 },
    .init("merge-entries", .storage, [8]) { $0.limits.mergeEntriesMax = $1 },
    .init("split-copy-bytes", .storage, [256, 4_000]) { $0.limits.splitCopyStepBytes = $1 },
  ]
}
