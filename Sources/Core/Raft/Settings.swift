// A group's timeouts and limits, with their defaults and constraints.

import FSPrimitives

/// Settings that many groups share by reference.
package final class SharedRaftSettings: Sendable {
  let value: RaftSettings
  /// How long a leader may serve reads after sending a message that a quorum acknowledged; nil if leases are disabled.
  let lease: Nanoseconds?

  package init(_ value: RaftSettings) {
    value.check()
    self.value = value
    lease = value.leases ? value.leaseDuration : nil
  }
}

package struct RaftSettings: Equatable, Sendable {
  /// The maximum interval between messages to each follower, except as described at `pauseAfterEntries` and
  /// `idleHeartbeatInterval`. Candidates resend their requests at the same interval.
  package var heartbeatInterval = Nanoseconds.milliseconds(60)
  /// The range from which election timeouts are drawn uniformly. The minimum is also how long a voter withholds its
  /// vote after hearing from a leader.
  package var electionTimeoutMin = Nanoseconds.milliseconds(300)
  package var electionTimeoutMax = Nanoseconds.milliseconds(600)
  /// The CheckQuorum timeout. A leader steps down if no quorum has acknowledged a message sent within this time.
  package var quorumTimeout = Nanoseconds.milliseconds(600)
  /// The time after which a leadership transfer is aborted.
  package var transferTimeout = Nanoseconds.milliseconds(600)
  /// Whether only whole nodes vote. Their further lanes are then learners, which leave the group together with their node.
  package var hasLanesAsLearners = false
  /// Whether a change that removes the leader waits for `RaftEvent.ownRemovalAllowed` before its joint configuration.
  package var postponesOwnRemoval = false
  /// The idle time after which a group quiesces (Raft+Quiescence.swift); nil to disable quiescence. The caller must
  /// monitor the liveness of the members' nodes.
  package var quiesceAfter: Nanoseconds?
  /// Whether the leader serves reads under its lease. If false, every read waits for a ReadIndex round.
  package var leases = true
  /// The maximum drift between two clocks over an election timeout.
  package var clockDriftPercent: UInt64 = 10

  /// The largest payload of an entry, in bytes.
  package var entryBytesMax = 1_179_648
  /// The maximum cost of the entries in one append, unless it carries a single entry. It is small so that a leader that
  /// is catching up a follower has turns left for other work.
  package var appendBytesMax = 128 << 10
  /// The limits on in-flight appends per follower.
  package var inflightBytesMax = 4 << 20
  package var inflightMessagesMax = 64
  /// The lag in entries from which a returning follower is throttled by `.catchUpAllowed`; nil to disable throttling.
  package var pacedLagMin: UInt64?
  /// The bytes of applied and durable entries that are cached for followers that are slightly behind.
  package var cacheBytesMax = 32 << 20
  /// The bytes of unapplied entries at which a leader stops accepting proposals.
  package var unappliedBytesMax = 64 << 20
  /// The maximum number of reads waiting for a ReadIndex round.
  package var readsWaitingMax = 65_536
  /// The maximum number of term changes remembered for entries that are not in memory.
  package var termRunsMax = 4096

  package init() {}

  /// How long a leader may serve reads after sending a message that a quorum acknowledged: the minimum election timeout
  /// less the clock drift.
  package var leaseDuration: Nanoseconds {
    Nanoseconds(electionTimeoutMin.rawValue / 100 * (100 - clockDriftPercent))
  }

  /// How long an append with entries postpones the next heartbeat. There may be thousands of groups that can quiesce,
  /// and at ten writes per second each, every write would be followed by a round of heartbeats. Their appends therefore
  /// replace two heartbeats, provided that three more fit in an election timeout.
  var pauseAfterEntries: Nanoseconds {
    let isLong = quiesceAfter != nil && heartbeatInterval.rawValue * 5 <= electionTimeoutMin.rawValue
    return isLong ? heartbeatInterval + heartbeatInterval : heartbeatInterval
  }

  /// The heartbeat interval of an idle node, chosen so that three heartbeats fit in an election timeout.
  package var idleHeartbeatInterval: Nanoseconds {
    max(heartbeatInterval, Nanoseconds(electionTimeoutMin.rawValue / 3))
  }

  /// The maximum cost of the entries in one append.
  var messageCostMax: Int { max(appendBytesMax, entryBytesMax + 48) }

  func check() {
    precondition(heartbeatInterval > .zero, "the heartbeat interval must be positive")
    precondition(
      heartbeatInterval.rawValue * 2 <= electionTimeoutMin.rawValue, "two heartbeats must fit in an election timeout")
    precondition(electionTimeoutMin < electionTimeoutMax, "electionTimeoutMin < electionTimeoutMax")
    precondition(quorumTimeout >= electionTimeoutMin, "quorumTimeout >= electionTimeoutMin")
    precondition(transferTimeout > .zero, "the transfer timeout must be positive")
    precondition(clockDriftPercent < 100, "clock drift must be below 100 percent")
    precondition(entryBytesMax > 0 && appendBytesMax > 0, "entry and append limits must be positive")
    precondition(messageCostMax <= inflightBytesMax, "one append must fit in the in-flight limit")
    precondition(inflightMessagesMax > 0 && termRunsMax > 1 && readsWaitingMax > 0, "limits must be positive")
    precondition(cacheBytesMax >= 0 && unappliedBytesMax >= entryBytesMax, "one entry must fit in the unapplied limit")
  }
}
