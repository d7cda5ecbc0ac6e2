import FSPrimitives

// The failure modes of Docs/Internals/Testing.md, each with one or more scenarios.

extension Scenario {
  package static let all = (damage + identity + network + time + members + placement + resources).sorted {
    $0.mode < $1.mode
  }

  /// The outage allowed for detecting a failure and electing a new leader.
  private static let failover = Nanoseconds.seconds(2)
  /// The outage allowed when no election is needed. Clients may still wait for the affected node.
  private static let undisturbed = Nanoseconds.seconds(1)

  private static let damage: [Scenario] = [
    Scenario(1, "power-loss", shows: [.tornWrite]) {
      $0.every(3, .crashAllAtAcknowledgement)
      $0.every(2, .crash(.follower, .logWrites(1), restartAfter: .milliseconds(20)))
    },
    Scenario(
      2, "damaged-pages", shows: [.rotRewritten, .replicaRestored],
      traits: { ($0.keys, $0.readsHistory) = (300, false) }
    ) {
      $0.every(1, .rot(.leader), .rot(.follower))
      $0.every(9, .damage(.leaf, .leader), .damage(.leaf, .follower))
    },
    Scenario(2, "damaged-log", shows: [.logLost]) { $0.every(6, .damage(.log, .leader), .damage(.log, .follower)) },
    Scenario(2, "damaged-superblocks", shows: [.superblockRotted]) { $0.every(8, .damage(.superblock, nil)) },
    Scenario(
      2, "damaged-pages-everywhere", shows: [.stateReplayed],
      traits: {
        ($0.keys, $0.isSteady, $0.readsHistory, $0.historyRetention) = (300, true, false, .zero)
        ($0.checkpointLogBytes, $0.isLogShort) = (3 << 20, false)
      }, script: { $0.at(40, .damage(.leaf, nil)) }),
    Scenario(
      2, "damaged-logs-everywhere", shows: [.logLost],
      traits: { ($0.checkpointLogBytes, $0.isLogShort, $0.startsOnPartOfTheLog) = (1 << 30, false, false) },
      script: { $0.at(12, .damage(.log, nil)) }),
    Scenario(2, "damaged-snapshot", shows: [.snapshotDamaged, .snapshotInstalled], traits: { $0.isLogShort = true }) {
      $0.every(10, .crash(.follower, .atOnce, restartAfter: .seconds(6)))
      $0.every(10, .damageSnapshot)
    },
    Scenario(3, "damaged-tail-of-leader", shows: [.logLost, .leaderDeposed]) {
      $0.every(4, .damage(.logTail, .leader), .isolate(.leader, .seconds(1)))
    },
    Scenario(4, "flush-fails-once", shows: [.nodeFailed], outageMax: failover) {
      $0.every(5, .diskError(.leader), .diskError(.follower))
    },
    Scenario(39, "divergence", shows: [.divergenceFound, .replicaRestored], traits: { $0.hasBadMemory = true }) {
      for second: UInt64 in [6, 12, 18, 24, 30] { $0.at(second, .badMemory) }
    },
  ]

  private static let identity: [Scenario] = [
    Scenario(5, "wiped-disk-returns", shows: [.diskReplaced, .learnerAppended], traits: { $0.hasChurn = true }) {
      $0.at(10, .loseDisk(.leader))
      $0.at(14, .crash(.leader, .atOnce, restartAfter: .seconds(3)))
      for second: UInt64 in [22, 30] { $0.at(second, .readdWipedNodes) }
    },
    Scenario(6, "old-copy-returns", shows: [.oldCopyRejected]) {
      $0.every(9, .backUp(.leader, restoreAfter: .seconds(4)), .backUp(.follower, restoreAfter: .seconds(4)))
      $0.every(14, .isolate(.leader, .seconds(2)))
    },
    Scenario(6, "clones-start", shows: [.cloneRejected], outageMax: undisturbed) {
      $0.every(
        4, .clone(nil, startAfter: .zero), .clone(.leader, startAfter: .zero), .clone(nil, startAfter: .seconds(1)),
        .clone(.follower, startAfter: .zero))
    },
    // Simulates an expired certificate or one from another authority. Installing a new one requires a restart.
    Scenario(35, "certificate-rejected", shows: [.cleanStop], outageMax: failover) {
      $0.every(10, .partition(.leader, .refused, .seconds(7)), .stop(.follower, restartAfter: .milliseconds(200)))
    },
  ]

  private static let network: [Scenario] = [
    Scenario(8, "leader-cut-one-way", shows: [.leaderDeposed], outageMax: failover) {
      $0.every(7, .partition(.leader, .outgoing, .seconds(5)), .partition(.leader, .incoming, .seconds(5)))
    },
    Scenario(8, "leader-without-quorum", shows: [.leaderDeposed], outageMax: failover, traits: { $0.initialVoters = 5 })
    {
      $0.every(7, .isolate(.leader, .seconds(5)), .partition(.leader, .withAnother, .seconds(5)))
    },
    Scenario(8, "two-cut-from-each-other", shows: [.leadersDiffer], outageMax: failover) {
      $0.every(4, .transfer(to: 0), .partition(.leader, .oneLink, .seconds(5)), .transfer(to: 1))
    },
    Scenario(
      8, "one-link-cut", shows: [.payloadRelayed], outageMax: failover,
      traits: { $0.cutsSingleLinks = true }
    ) {
      $0.every(7, .partition(.leader, .oneLink, .seconds(5)), .partition(.follower, .oneLink, .seconds(5)))
    },
    Scenario(
      8, "lease-holder-cut-off", shows: [.leasedRead], traits: { $0.hasLeases = true }
    ) {
      $0.every(2, .cutOffLeaseHolder)
    },
    Scenario(9, "flapping-link", shows: [.leaderDeposed]) { $0.every(6, .flap(.leader, .seconds(5)), .swizzle) },
    Scenario(
      25, "lost-and-repeated-packets", shows: [.duplicate, .replyReplayed, .doubtResolved],
      traits: { ($0.hasIdempotencyKeys, $0.idempotencyTime) = (true, .seconds(15)) }
    ) {
      $0.every(4, .lossy(.seconds(3)))
      $0.every(3, .linkBreaks(0, 1), .linkBreaks(1, 2), .crash(.leader, .logWrites(2), restartAfter: .seconds(1)))
    },
    // A transaction's read can overtake the oracle's reply to the shard's leader, and parts of a commit can arrive late.
    Scenario(
      25, "late-timestamps", shows: [.parallelCommit], seeds: 3,
      traits: { ($0.hasTransactions, $0.historyRetention) = (true, .seconds(10)) }
    ) {
      $0.every(3, .lossy(.seconds(2)))
      $0.every(9, .transfer(to: 0), .transfer(to: 1), .transfer(to: 2))
    },
  ]

  private static let time: [Scenario] = [
    Scenario(10, "long-pause", shows: [.staleLeaderResumed]) {
      $0.at(5, .stall(.leader, .seconds(10), isolated: .seconds(12)))
      $0.at(20, .stall(.leader, .seconds(60), isolated: .seconds(62)))
      $0.at(85, .transfer(to: 0))
    },
    // The leader resumes with replies that arrived before the pause, and clients read the few keys from it at once.
    Scenario(
      10, "short-pauses", shows: [.staleLeaderResumed],
      traits: { ($0.keys, $0.isSteady, $0.hasLeases, $0.hasLulls) = (2, true, true, false) }
    ) {
      $0.every(3, .stall(.leader, .milliseconds(1200), isolated: .seconds(2)))
    },
    // Every run already has drifting clocks with large offsets, and nodes never read the wall clock.
    Scenario(11, "clock-stands-still", shows: [.staleLeaderResumed], traits: { $0.hasLeases = false }) {
      $0.every(4, .suspend(.leader, .seconds(2)))
    },
    Scenario(12, "read-during-transfer", shows: [.leadersDiffer], outageMax: undisturbed) {
      $0.every(1, .transfer(to: 0), .transfer(to: 1), .transfer(to: 2))
    },
  ]

  private static let members: [Scenario] = [
    Scenario(7, "removed-member-returns", shows: [.removalLearned], outageMax: failover, traits: { $0.hasChurn = true })
    {
      $0.at(5, .crash(.node(2), .atOnce, restartAfter: .seconds(20)))
      $0.at(8, .replace([.node(2)], by: [3]))
    },
    Scenario(14, "old-majority-dies-in-joint", shows: [.majorityDiedInJoint], traits: { $0.hasChurn = true }) {
      $0.at(5, .crashInJoint([0, 1]))
      $0.at(8, .replace([.node(0), .node(1)], by: [3, 4]))
    },
    Scenario(14, "new-majority-dies-in-joint", shows: [.majorityDiedInJoint], traits: { $0.hasChurn = true }) {
      $0.at(5, .crashInJoint([3, 4]))
      $0.at(8, .replace([.node(0), .node(1)], by: [3, 4]))
    },
    Scenario(
      15, "leader-removes-itself", shows: [.leaderLeft, .onlyVoter], outageMax: failover,
      traits: { $0.hasChurn = true },
      script: { $0.every(10, .replace([.leader], by: [])) }),
    Scenario(
      16, "removed-member-campaigns", shows: [.jointAppended], outageMax: failover, traits: { $0.hasChurn = true }
    ) {
      $0.at(5, .partition(.node(2), .incoming, $0.duration))
      $0.at(8, .replace([.node(2)], by: []))
    },
  ]

  private static let placement: [Scenario] = [
    Scenario(
      13, "everything-changes-at-once", shows: [.shardSplit, .shardsMerged, .shardMoved, .rowsVacated, .staleRoute],
      traits: {
        ($0.hasChurn, $0.hasPlacement, $0.hasIdempotencyKeys, $0.readsHistory, $0.historyRetention) = (
          true, true, true, false, .zero
        )
      },
      script: {
        $0.every(1, .shardCommand)
        $0.every(4, .changeMembers)
        $0.every(5, .isolate(.leader, .seconds(2)), .crash(.leader, .logWrites(2), restartAfter: .seconds(1)))
      }),
    Scenario(
      17, "split-during-snapshot", shows: [.shardSplit, .splitMissed, .snapshotInstalled],
      traits: { ($0.hasPlacement, $0.isLogShort, $0.hasTargetedCrashes, $0.keys) = (true, true, true, 150) },
      script: {
        $0.every(1, .shardCommand)
        $0.every(7, .isolate(.follower, .seconds(5)))
      }),
    Scenario(37, "placement-away", shows: [.jobResumed], traits: { ($0.hasPlacement, $0.initialVoters) = (true, 5) }) {
      $0.every(3, .shardCommandAndFailLeader(crashes: true), .shardCommandAndFailLeader(crashes: false))
    },
  ]

  private static let resources: [Scenario] = [
    Scenario(
      18, "crash-during-snapshot", shows: [.crashDuringSnapshot, .startWithSnapshot],
      traits: { ($0.isLogShort, $0.hasTargetedCrashes) = (true, true) },
      script: { $0.every(5, .isolate(.follower, .seconds(3))) }),
    Scenario(
      18, "catch-up-in-rounds", shows: [.transferRound, .transferResumed, .transferOfDifferences, .snapshotInstalled],
      traits: { ($0.isLogShort, $0.hasTargetedCrashes, $0.isSteady, $0.keys) = (true, true, true, 150) },
      script: {
        // Every other time, the sender dies just after the follower has returned.
        for second in stride(from: 3, to: $0.duration.rawValue / 1_000_000_000 - 5, by: 5) {
          $0.at(second, .isolate(.follower, .seconds(3)))
          if second % 2 == 0 { $0.at(second + 3, .crash(.leader, .atOnce, restartAfter: .milliseconds(200))) }
        }
      }),
    Scenario(19, "log-is-gone", shows: [.snapshotInstalled], outageMax: failover, traits: { $0.isLogShort = true }) {
      $0.every(8, .crash(.node(2), .atOnce, restartAfter: .seconds(4)))
    },
    Scenario(
      20, "restart-storm", shows: [.startOnPartOfTheLog, .segmentReused, .crashInCheckpoint],
      traits: { ($0.checkpointLogBytes, $0.logBytesMax, $0.isSteady) = (1 << 30, 8 << 20, true) },
      script: {
        $0.every(2, .crashAll(restartAfter: .milliseconds(20)))
        $0.every(1, .crash(.follower, .checkpointEffects(3), restartAfter: .milliseconds(20)))
      }),
    Scenario(
      21, "full-disks", shows: [.segmentAllocationFailed, .growthFailed, .writesRejected],
      traits: { $0.isSteady = true }
    ) {
      $0.at(1, .fullDisks([0, 1, 2], .seconds(10)))
      $0.at(14, .fullDisks([0, 1], .seconds(15)))
      $0.at(32, .fullDisks([2], .seconds(20)))
      $0.every(15, .isolate(.node(2), .seconds(5)))
    },
    Scenario(
      21, "full-disk-during-snapshot", shows: [.snapshotInstalled, .segmentAllocationFailed, .growthFailed],
      traits: { $0.isLogShort = true }
    ) {
      // Fill the receiver's disk, the others' disks and then all disks, each just before the node returns.
      for (second, full): (UInt64, [Int]) in [(3, [2]), (21, [0, 1]), (39, [0, 1, 2])] {
        $0.at(second, .isolate(.node(2), .seconds(6)))
        $0.at(second + 5, .fullDisks(full, .seconds(8)))
      }
    },
    Scenario(22, "slow-disk", shows: [.slowLeaderTransferred], outageMax: failover) {
      for (second, delay): (UInt64, UInt64) in [(5, 10), (19, 100), (33, 10_000), (47, 3_600_000)] {
        $0.at(second, .delayDisk(.leader, by: .milliseconds(delay), .seconds(12)))
      }
    },
    Scenario(23, "starved-cpu", shows: [.leaderDeposed]) {
      $0.every(10, .starve(.leader, .seconds(8)), .starve(.follower, .seconds(8)))
    },
    Scenario(23, "memory-limit", shows: [.overloaded], traits: { $0.requestsMax = 8 }) {
      $0.every(5, .slowDisk(.leader, .seconds(3)), .isolate(.leader, .seconds(3)))
      $0.every(2, .flood(.leader, requests: 20))
    },
    // The delay lasts for the whole run. Use `--seconds 7200` to simulate hours.
    Scenario(24, "slow-follower", shows: [.segmentReused], outageMax: undisturbed) {
      $0.at(5, .delayDisk(.follower, by: .milliseconds(700), $0.duration))
    },
    // The part of a flood that gets past HTTP/2, which is not simulated.
    Scenario(36, "flood", shows: [.overloaded], outageMax: undisturbed, traits: { $0.requestsMax = 64 }) {
      $0.every(10, .flood(.leader, requests: 300), .flood(.follower, requests: 300))
    },
    Scenario(
      38, "thousands-of-idle-groups", shows: [.groupQuiescent], seeds: 1,
      traits: {
        ($0.pagesMax, $0.readsHistory, $0.historyRetention, $0.missChance) = (16_384, false, .zero, 0)
        ($0.isLogShort, $0.checkpointLogBytes) = (false, 4 << 20)
      },
      script: {
        $0.at(3, .createTables(2000))
        $0.at(35, .crash(.leader, .atOnce, restartAfter: .seconds(5)))
      }),
  ]
}
