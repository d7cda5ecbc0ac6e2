/// Coverage counters for one or more runs. A fault or state that never occurs is not tested.
package struct SimulationCounters: Sendable {
  package var operations: UInt64 = 0
  package var acknowledgedWrites: UInt64 = 0
  package var unknownOutcomes: UInt64 = 0
  package var elections: UInt64 = 0
  package var pageMisses: UInt64 = 0
  package var checkpoints: UInt64 = 0
  package var forwarded: UInt64 = 0
  package var readRounds: UInt64 = 0
  package var restarts: UInt64 = 0
  package var scrubbedPages: UInt64 = 0
  package var scrubPasses: UInt64 = 0
  /// In the order of `Fault.names`.
  var faults: [UInt64] = Array(repeating: 0, count: Fault.names.count)
  /// In the order of `InterestingState.allCases`.
  var states: [UInt64] = Array(repeating: 0, count: InterestingState.allCases.count)

  package init() {}
}

/// Rare states that have their own code paths.
enum InterestingState: Int, CaseIterable {
  case crashInCheckpoint, tornWrite, checkpointInEntry, applyWaits, applyContinues, entryInParts, startOnPartOfTheLog
  case leaderDeposed, logTruncated, logReadBack, segmentReused, followerHeldBack
  case olderSuperblockOpened, pageFileCompacted, reencrypted, cacheResized, compactLeafVerified
  case electionTimeoutChanged, longLeaseChecked
  case nodeFailed, cleanStop, duplicate, heldBack, batchStaged
  case replicaRowRead, replicaReadDeclined, replicaTransactionRead, leasedRead
  case followerRead, replyReplayed, doubtResolved, redirected
  case snapshotRead, snapshotTooOld, pinnedRead, pinnedReleased
  case segmentAllocationFailed, growthFailed, writesRejected
  case rotFound, rotRewritten, replicaCorrupt, replicaRestored, logLost, logDamageReported
  case snapshotMade, snapshotAbandoned, snapshotInstalled, crashDuringSnapshot, startWithSnapshot
  case transferRound, transferResumed, transferOfDifferences
  case groupQuiescent, quiescentLeaderDied
  case jointAppended, learnerAppended, leaderLeft, removalLearned, diskReplaced, onlyVoter
  case tableDetached, replicaCountChanged, leaderFollowedClients
  case movedBetweenLanes, laneDeleted, sessionChangedLane, diskLoanRefused
  case shardSplit, shardsMerged, shardMoved, splitOrMergeAborted, jobResumed, rowsVacated, staleRoute, splitMissed
  case countedPartsSplit
  case logDiscarded, payloadRelayed
  case oldCopyRejected, cloneRejected, leadersDiffer, staleLeaderResumed, slowLeaderTransferred
  case stateSalvaged, stateReplayed, superblockRotted, snapshotDamaged, divergenceFound, majorityDiedInJoint, overloaded
  case feedResumed, cursorTooOld, dropInFeed, watchedChange
  case sqlCommitted, indexChecked, cacheChecked, revocationChecked, sqlTableSplit, sqlStandbyChecked, tableConverted
  case rewriteDone, rewriteCancelled, rewriteSlotChecked
  case runCommitted, chunksChecked, largeValueInFeed, sqlQuery, advisoryLockHeld
  case unfencedWrite, unfencedRead, fencedWrite, fencedRead, fenceLowered, fenceRuleChecked, cutOffFollowerChecked
  case clientLeaseExpired, clientLeaseCheckedAcrossLeaders, fencingTokenChecked
  case linkedBatch, standbyRead, standbyCopiedAgain, switchedOver, promotionChecked, failedBack
  case failedOver, promotedThroughWitness, standbyLost, witnessLost
  case transactionCommitted, twoPhaseCommit, crossShardBatch, serializationFailure, deadlock, transactionAbandoned
  case lockReclaimed, reclaimRefused
  case cachedRead, cachedReference, cacheRevoked, lateCommit
  case parallelCommit, parallelCommitRecovered, parallelCommitPrevented, lastAgentCommit, commitTimestampChecked
  case deferredLock, predictedLock
  case statusFound, statusForgotten, readSkew, writeSkew

  /// States that only seeds with transactions reach. The two skews show that the checker can find anomalies.
  static let ofTransactions = allCases.filter { $0.rawValue >= transactionCommitted.rawValue }

  /// States that only seeds with a change feed reach.
  static let ofChanges: [InterestingState] = [.feedResumed, .cursorTooOld, .dropInFeed]

  /// States that runs with `--leases` must reach, and that no others do.
  static let ofClientLeases: [InterestingState] = [
    .clientLeaseExpired, .clientLeaseCheckedAcrossLeaders, .fencingTokenChecked,
  ]

  /// States that only runs with SQL reach.
  static let ofSQL: [InterestingState] = [
    .sqlCommitted, .indexChecked, .cacheChecked, .revocationChecked, .sqlTableSplit, .tableConverted,
    .runCommitted, .chunksChecked, .largeValueInFeed, .sqlQuery, .advisoryLockHeld,
    .unfencedWrite, .unfencedRead, .fencedWrite, .fencedRead, .fenceLowered, .fenceRuleChecked,
  ]

  /// States that runs with a standby must reach, and that no others do.
  static let ofStandby: [InterestingState] = [
    .linkedBatch, .standbyRead, .standbyCopiedAgain, .switchedOver, .promotionChecked, .failedBack,
  ]

  /// The same for runs with a witness.
  static let ofWitness: [InterestingState] = [.failedOver, .promotedThroughWitness, .standbyLost, .witnessLost]

  /// States that random fault plans rarely or never reach.
  static let ofScenarios: [InterestingState] = [
    .stateSalvaged, .stateReplayed, .superblockRotted, .snapshotDamaged, .divergenceFound, .majorityDiedInJoint,
    .overloaded, .cloneRejected,
  ]

  /// States that only seeds with placement reach.
  static let ofPlacement: [InterestingState] = [
    .shardSplit, .shardsMerged, .splitOrMergeAborted, .staleRoute, .splitMissed, .batchStaged, .tableDetached,
    .replicaCountChanged, .leaderFollowedClients, .countedPartsSplit,
  ]

  var name: String {
    switch self {
    case .transactionCommitted: "transaction committed"
    case .revocationChecked: "revocation checked in an open session"
    case .cacheChecked: "cached result compared with a new one"
    case .tableConverted: "typed storage converted or rewritten"
    case .unfencedWrite: "typed storage written by the node"
    case .unfencedRead: "typed storage read by the node"
    case .fencedWrite: "typed storage written by a session"
    case .fencedRead: "typed storage read by a session"
    case .fenceLowered: "write by the node after a fence was lowered"
    case .fenceRuleChecked: "schema change of typed storage checked"
    case .cutOffFollowerChecked: "new policy checked on a follower that was cut off"
    case .chunksChecked: "chunks of large values counted"
    case .largeValueInFeed: "row of SQL checked in a feed"
    case .sqlTableSplit: "split SQL table checked"
    case .sqlStandbyChecked: "SQL tables checked on a standby"
    case .runCommitted: "load of runs committed"
    case .advisoryLockHeld: "advisory lock verified by a commit"
    case .rewriteDone: "online rewrite done"
    case .rewriteCancelled: "online rewrite cancelled"
    case .rewriteSlotChecked: "slot transaction checked beside rewrites"
    case .sqlQuery: "SQL query succeeded"
    case .sqlCommitted: "SQL transfer committed"
    case .indexChecked: "new index compared with its table"
    case .twoPhaseCommit: "two-phase commit"
    case .parallelCommit: "parallel commit"
    case .parallelCommitRecovered: "parallel commit completed by recovery"
    case .parallelCommitPrevented: "parallel commit aborted by recovery"
    case .lastAgentCommit: "commit by a last agent"
    case .commitTimestampChecked: "row's version compared with its commit timestamp"
    case .crossShardBatch: "batch across tables"
    case .serializationFailure: "serialization failure"
    case .deadlock: "deadlock"
    case .feedResumed: "change feed resumed from a checkpoint"
    case .watchedChange: "change delivered to a watcher"
    case .cursorTooOld: "change feed restarted from a snapshot"
    case .linkedBatch: "batch over two tables of a linked cluster"
    case .standbyRead: "standby compared with its primary"
    case .standbyCopiedAgain: "standby copied again from a snapshot"
    case .switchedOver: "switchover"
    case .promotionChecked: "promoted standby compared with the old primary"
    case .failedBack: "failback"
    case .failedOver: "automatic failover"
    case .promotedThroughWitness: "manual promotion through the witness"
    case .standbyLost: "all writes accepted without the standby"
    case .witnessLost: "all writes accepted without the witness"
    case .dropInFeed: "dropped table in a change feed"
    case .transactionAbandoned: "intents of a silent coordinator discarded"
    case .clientLeaseExpired: "client's lease expired"
    case .clientLeaseCheckedAcrossLeaders: "life of a client's lease checked across leaders"
    case .fencingTokenChecked: "fencing token compared"
    case .cachedRead: "read of a cached table"
    case .cachedReference: "foreign key checked in a cached table"
    case .cacheRevoked: "cached table revoked"
    case .lateCommit: "commit declined after its deadline"
    case .deferredLock: "lock left to the commit"
    case .predictedLock: "table lock taken ahead of its insert"
    case .lockReclaimed: "lock reclaimed at a new leader"
    case .reclaimRefused: "reclaim of locks refused"
    case .statusFound: "transaction status queried"
    case .statusForgotten: "transaction status no longer known"
    case .readSkew: "G-single at read committed"
    case .writeSkew: "G2-item at repeatable read"
    case .olderSuperblockOpened: "start from the older superblock"
    case .compactLeafVerified: "compact leaf in a checkpoint"
    case .pageFileCompacted: "page file compacted"
    case .diskLoanRefused: "disk pool empty"
    case .cacheResized: "page cache resized"
    case .reencrypted: "re-encryption finished"
    case .electionTimeoutChanged: "election timeout changed"
    case .longLeaseChecked: "lease beyond the standard timeout checked"
    case .shardSplit: "shard split"
    case .countedPartsSplit: "shard split between counted parts"
    case .tableDetached: "table detached"
    case .shardsMerged: "shards merged"
    case .shardMoved: "replicas moved"
    case .replicaCountChanged: "number of replicas changed"
    case .leaderFollowedClients: "leader moved to its clients"
    case .movedBetweenLanes: "replica moved between lanes"
    case .laneDeleted: "lane deleted"
    case .sessionChangedLane: "SQL session changed its storage lane"
    case .splitOrMergeAborted: "split or merge aborted"
    case .jobResumed: "job finished by a different leader"
    case .rowsVacated: "rows deleted by a former member"
    case .logDiscarded: "log discarded by a former member"
    case .staleRoute: "request routed to the wrong shard"
    case .splitMissed: "initial voter missed the split of its shard"
    case .crashInCheckpoint: "crash in a checkpoint"
    case .tornWrite: "write torn by a crash"
    case .checkpointInEntry: "checkpoint in the middle of an entry"
    case .applyWaits: "committed entry waits for a page"
    case .applyContinues: "committed entry waits for the next turn"
    case .followerHeldBack: "follower catch-up throttled"
    case .entryInParts: "entry partially applied"
    case .startOnPartOfTheLog: "start with entries left on disk"
    case .leaderDeposed: "leader deposed with uncommitted entries"
    case .logTruncated: "log truncated"
    case .logReadBack: "entries read back from the log"
    case .segmentReused: "log segment reused"
    case .nodeFailed: "node stopped by a disk error"
    case .cleanStop: "node shut down cleanly"
    case .duplicate: "payload delivered twice"
    case .heldBack: "writes waiting for flow-control credit"
    case .batchStaged: "batch logged in parts"
    case .segmentAllocationFailed: "no disk space for a log segment"
    case .growthFailed: "no disk space to grow the page file"
    case .writesRejected: "writes rejected for lack of space"
    case .rotFound: "corruption found by scrubbing"
    case .rotRewritten: "corrupt page rewritten from memory"
    case .replicaCorrupt: "replica corrupted by a bad page"
    case .replicaRestored: "corrupt replica rebuilt"
    case .logLost: "start with part of the log lost"
    case .logDamageReported: "start rejected because of a damaged log"
    case .snapshotMade: "snapshot sent to a lagging node"
    case .snapshotAbandoned: "snapshot transfer aborted"
    case .snapshotInstalled: "snapshot installed"
    case .crashDuringSnapshot: "crash before a received snapshot is installed"
    case .startWithSnapshot: "received snapshot installed at startup"
    case .transferRound: "further round of a snapshot transfer"
    case .transferResumed: "interrupted snapshot transfer resumed"
    case .transferOfDifferences: "returning replica compared with a snapshot"
    case .groupQuiescent: "leader of a quiescent group"
    case .quiescentLeaderDied: "crash of the leader of a quiescent group"
    case .jointAppended: "joint configuration"
    case .learnerAppended: "learners added"
    case .leaderLeft: "leader is no longer a voter"
    case .removalLearned: "replica learns that it was removed"
    case .diskReplaced: "machine with an empty disk"
    case .onlyVoter: "group of one voter"
    case .oldCopyRejected: "old disk copy rejected"
    case .cloneRejected: "clone of a running node rejected"
    case .payloadRelayed: "payload relayed around a cut link"
    case .leadersDiffer: "table and catalog have different leaders"
    case .staleLeaderResumed: "deposed leader resumes after a pause"
    case .slowLeaderTransferred: "leader with a slow disk transfers leadership"
    case .stateSalvaged: "state salvaged from ranges"
    case .stateReplayed: "state salvaged from ranges and the log"
    case .superblockRotted: "start on one superblock"
    case .snapshotDamaged: "snapshot corrupted in transit"
    case .divergenceFound: "diverged replica detected"
    case .majorityDiedInJoint: "majority dies in a joint configuration"
    case .overloaded: "request rejected because of overload"
    case .replyReplayed: "reply replayed by idempotency key"
    case .doubtResolved: "unknown outcome resolved by idempotency key"
    case .redirected: "client redirected to the leader"
    case .followerRead: "follower read"
    case .replicaRowRead: "replica read of the row API"
    case .leasedRead: "read under a follower's lease"
    case .replicaTransactionRead: "replica read of SQL or a transaction"
    case .replicaReadDeclined: "replica read left to the leader"
    case .snapshotRead: "historical read repeated"
    case .snapshotTooOld: "read timestamp too old"
    case .pinnedRead: "pinned snapshot read"
    case .pinnedReleased: "pinned snapshot released for lack of space"
    }
  }
}

extension SimulationCounters {
  mutating func count(_ state: InterestingState) { states[state.rawValue] += 1 }

  package mutating func add(_ other: SimulationCounters) {
    operations += other.operations
    acknowledgedWrites += other.acknowledgedWrites
    unknownOutcomes += other.unknownOutcomes
    elections += other.elections
    pageMisses += other.pageMisses
    checkpoints += other.checkpoints
    forwarded += other.forwarded
    readRounds += other.readRounds
    restarts += other.restarts
    scrubbedPages += other.scrubbedPages
    scrubPasses += other.scrubPasses
    for index in faults.indices { faults[index] += other.faults[index] }
    for index in states.indices { states[index] += other.states[index] }
  }

  private var named: [(name: String, count: UInt64)] {
    let counts: [(name: String, count: UInt64)] = [
      ("operations", operations), ("acknowledged writes", acknowledgedWrites), ("unknown outcomes", unknownOutcomes),
      ("elections won", elections), ("restarts", restarts), ("checkpoints", checkpoints), ("page misses", pageMisses),
      ("requests forwarded", forwarded), ("read rounds", readRounds), ("pages scrubbed", scrubbedPages),
      ("scrub passes", scrubPasses),
    ]
    let faultCounts = zip(Fault.names, faults).map { (name: "fault: \($0)", count: $1) }
    let stateCounts = zip(InterestingState.allCases, states).map { (name: "state: \($0.name)", count: $1) }
    return counts + faultCounts + stateCounts
  }

  /// One human-readable line per counter.
  package var lines: [String] { named.map { "\($0.name): \($0.count)" } }

  /// Returns what never occurred, out of the scenario's required states or, without a scenario, everything that random
  /// plans reach.
  package func missing(
    in scenario: Scenario?, hasPlacement: Bool = true, hasTransactions: Bool = true, hasFeed: Bool = true,
    hasStandby: Bool = false, hasWitness: Bool = false, hasSQL: Bool = false, hasLanes: Bool = true,
    hasElectionTimeouts: Bool = false,
    hasSpreadSessions: Bool = false, hasClientLeases: Bool = false
  ) -> [String] {
    if hasClientLeases {
      let required = InterestingState.ofClientLeases + [.tableDetached, .shardSplit, .staleLeaderResumed]
      return required.filter { states[$0.rawValue] == 0 }.map(\.name)
    }
    var linked = InterestingState.ofStandby + (hasSQL ? InterestingState.ofSQL + [.sqlStandbyChecked] : [])
    linked += [.parallelCommit, .parallelCommitRecovered, .parallelCommitPrevented]
    if let required = hasWitness ? InterestingState.ofWitness : hasStandby ? linked : scenario?.shows {
      return required.filter { states[$0.rawValue] == 0 }.map(\.name)
    }
    var excluded =
      (hasPlacement ? [] : InterestingState.ofPlacement) + (hasTransactions ? [] : InterestingState.ofTransactions)
      + (hasFeed ? [] : InterestingState.ofChanges) + (hasSQL ? [] : InterestingState.ofSQL)
      + (hasLanes ? [] : [.movedBetweenLanes, .laneDeleted])
    if !hasSQL, !hasTransactions { excluded.append(.replicaTransactionRead) }
    if !hasSpreadSessions { excluded.append(.sessionChangedLane) }
    if !hasElectionTimeouts { excluded += [.electionTimeoutChanged, .longLeaseChecked] }
    let ofOneFocus: [InterestingState] = [
      .cutOffFollowerChecked, .cachedRead, .cachedReference, .cacheRevoked, .lateCommit, .deferredLock, .predictedLock,
      .watchedChange, .rewriteDone, .rewriteCancelled, .rewriteSlotChecked,
    ]
    let ofLinks = InterestingState.ofStandby + InterestingState.ofWitness + [.sqlStandbyChecked]
    let excused = (InterestingState.ofScenarios + ofLinks + excluded + ofOneFocus + InterestingState.ofClientLeases).map
    {
      "state: \($0.name)"
    }
    return named.filter { $0.count == 0 && !excused.contains($0.name) }.map(\.name)
  }
}
