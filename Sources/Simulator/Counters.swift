/// What happened in a run, or in many: a fault or a state that never occurs is not tested.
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

/// States that are rare and have code of their own.
enum InterestingState: Int, CaseIterable {
  case crashInCheckpoint, tornWrite, checkpointInEntry, applyWaits, applyGoesOn, entryInParts, startOnPartOfTheLog
  case leaderDeposed, logCutOff, logReadBack, segmentReused, followerHeldBack
  case olderSuperblockOpened, pageFileCompacted
  case nodeFailed, cleanStop, duplicate, heldBack, batchStaged
  case followerRead, answerReplayed, doubtResolved, redirected
  case snapshotRead, snapshotTooOld, keptRead, keptGivenUp
  case segmentRefused, growthRefused, writesRefused
  case rotFound, rotRewritten, stateLost, stateRestored, logLost, logDamageTold
  case snapshotMade, snapshotGivenUp, snapshotInstalled, crashBesideSnapshot, startWithSnapshot
  case groupQuiescent, quiescentLeaderDied
  case jointAppended, learnerAppended, leaderLeft, removedTold, diskReplaced, onlyVoter
  case shardSplit, shardsMerged, shardMoved, reshapeGivenUp, jobResumed, rowsVacated, staleRoute, splitMissed
  case oldCopyRefused, ledApart, staleLeaderResumed, slowLeaderHandedOver
  case stateSalvaged, stateReplayed, superblockRotted, snapshotDamaged, divergenceFound, majorityDiedInJoint, overloaded

  /// Drawn plans do not lead there, or seldom.
  static let ofScenarios: [InterestingState] = [
    .stateSalvaged, .stateReplayed, .superblockRotted, .snapshotDamaged, .divergenceFound, .majorityDiedInJoint,
    .overloaded,
  ]

  /// Only seeds with placement lead there.
  static let ofPlacement: [InterestingState] = [
    .shardSplit, .shardsMerged, .reshapeGivenUp, .staleRoute, .splitMissed, .batchStaged,
  ]

  var name: String {
    switch self {
    case .olderSuperblockOpened: "start from the older superblock"
    case .pageFileCompacted: "page file compacted"
    case .shardSplit: "shard split"
    case .shardsMerged: "shards merged"
    case .shardMoved: "replicas moved"
    case .reshapeGivenUp: "split or merge given up"
    case .jobResumed: "job ended by another leader than began it"
    case .rowsVacated: "rows given up by a former member"
    case .staleRoute: "request that came to the wrong shard"
    case .splitMissed: "founder of a shard that missed its split"
    case .crashInCheckpoint: "crash in a checkpoint"
    case .tornWrite: "write torn by a crash"
    case .checkpointInEntry: "checkpoint in the middle of an entry"
    case .applyWaits: "committed entry waits for a page"
    case .applyGoesOn: "committed entry waits for the next turn"
    case .followerHeldBack: "follower that waits for its turn to catch up"
    case .entryInParts: "entry applied in part"
    case .startOnPartOfTheLog: "start with entries left on disk"
    case .leaderDeposed: "leader deposed with uncommitted entries"
    case .logCutOff: "entries of a log cut off"
    case .logReadBack: "entries read back from the log"
    case .segmentReused: "log segment used again"
    case .nodeFailed: "node stopped by its disk"
    case .cleanStop: "node closed in order"
    case .duplicate: "payload delivered twice"
    case .heldBack: "writes that wait for room in their shard's window"
    case .batchStaged: "batch that goes into the log in parts"
    case .segmentRefused: "no room for a log segment"
    case .growthRefused: "no room for a longer page file"
    case .writesRefused: "writes refused for want of room"
    case .rotFound: "rot found by scrubbing"
    case .rotRewritten: "rotten page rewritten from memory"
    case .stateLost: "state lost by a rotten page"
    case .stateRestored: "lost state that came anew"
    case .logLost: "start that does without part of its log"
    case .logDamageTold: "start refused for a damaged log"
    case .snapshotMade: "state sent to a node that lags"
    case .snapshotGivenUp: "sending of a state given up"
    case .snapshotInstalled: "received state installed"
    case .crashBesideSnapshot: "crash with a received state not installed"
    case .startWithSnapshot: "start that puts a received state in place"
    case .groupQuiescent: "leader of a quiescent group"
    case .quiescentLeaderDied: "crash of the leader of a quiescent group"
    case .jointAppended: "joint configuration"
    case .learnerAppended: "members that learn first"
    case .leaderLeft: "leader that is no voter any more"
    case .removedTold: "replica learns that it was removed"
    case .diskReplaced: "machine with an empty disk"
    case .onlyVoter: "group of one voter"
    case .oldCopyRefused: "old copy of a disk refused"
    case .ledApart: "table led elsewhere than the catalog"
    case .staleLeaderResumed: "replaced leader that goes on after a pause"
    case .slowLeaderHandedOver: "leader with a slow disk hands over"
    case .stateSalvaged: "state put together of ranges"
    case .stateReplayed: "state put together of ranges and the log"
    case .superblockRotted: "start on one superblock"
    case .snapshotDamaged: "rows of a snapshot changed on their way"
    case .divergenceFound: "replica found with other rows"
    case .majorityDiedInJoint: "majority dies in a joint configuration"
    case .overloaded: "request refused as one too many"
    case .answerReplayed: "answer given again by its idempotency key"
    case .doubtResolved: "unknown outcome learnt by its idempotency key"
    case .redirected: "client sent to the leader"
    case .followerRead: "a row read from a follower"
    case .snapshotRead: "a moment of the past read again"
    case .snapshotTooOld: "a moment too old to be read again"
    case .keptRead: "a kept snapshot read again"
    case .keptGivenUp: "a kept snapshot given up for want of room"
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
      ("passes of scrubbing", scrubPasses),
    ]
    let faultCounts = zip(Fault.names, faults).map { (name: "fault: \($0)", count: $1) }
    let stateCounts = zip(InterestingState.allCases, states).map { (name: "state: \($0.name)", count: $1) }
    return counts + faultCounts + stateCounts
  }

  /// A line each, for people.
  package var lines: [String] { named.map { "\($0.name): \($0.count)" } }

  /// What never happened, of what the scenario is to show; without one, of all that drawn plans lead to.
  package func missing(in scenario: Scenario?, hasPlacement: Bool = true) -> [String] {
    if let scenario { return scenario.shows.filter { states[$0.rawValue] == 0 }.map(\.name) }
    let excused = (InterestingState.ofScenarios + (hasPlacement ? [] : InterestingState.ofPlacement)).map {
      "state: \($0.name)"
    }
    return named.filter { $0.count == 0 && !excused.contains($0.name) }.map(\.name)
  }
}
