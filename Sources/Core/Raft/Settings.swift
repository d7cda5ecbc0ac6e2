// A group's timeouts and limits, with their defaults and constraints.

import FSPrimitives

/// Settings that many groups share by reference. Only the thread that steps those groups may replace them.
package final class SharedRaftSettings: @unchecked Sendable {
  @exclusivity(unchecked) private(set) var value: RaftSettings
  /// How long a follower promises to withhold its vote. It is cached because every append needs it.
  @exclusivity(unchecked) private(set) var promiseMilliseconds: UInt16

  package init(_ value: RaftSettings) {
    value.check()
    self.value = value
    promiseMilliseconds = UInt16(clamping: min(value.electionTimeoutMin, value.quarantine).wholeMilliseconds)
  }

  /// Changes the settings of running groups. Timers that are already set expire as planned.
  package func replace(by other: SharedRaftSettings) {
    value = other.value
    promiseMilliseconds = other.promiseMilliseconds
  }
}

package struct RaftSettings: Equatable, Sendable {
  /// The election timeout unless a cluster setting changes it, and the only one of release 1.1.
  package static var standardElectionTimeout: Nanoseconds { .milliseconds(300) }

  /// The maximum interval between messages to each follower, except as described at `pauseAfterEntries` and
  /// `idleHeartbeatInterval`. Candidates resend their requests at the same interval.
  package var heartbeatInterval = Nanoseconds.milliseconds(60)
  /// The range from which election timeouts are drawn uniformly. The minimum is also how long a voter withholds its
  /// vote after hearing from a leader.
  package var electionTimeoutMin = RaftSettings.standardElectionTimeout
  package var electionTimeoutMax = Nanoseconds.milliseconds(600)
  /// How long a restarted replica withholds its vote. A follower promises no more than this, so the caller must restart
  /// it with a quarantine that is at least as long as any promise that has yet to expire.
  package var quarantine = RaftSettings.standardElectionTimeout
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
  /// Whether this node relies on leases. If false, every read at its leaders waits for a ReadIndex round.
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

  /// Sets the minimum election timeout, and the timers that follow from it. A longer timeout than the standard one does
  /// not slow the heartbeats down, because followers that still use the old timeout would depose their leader.
  package mutating func setElectionTimeout(_ timeout: Nanoseconds) {
    let standard = Self.standardElectionTimeout
    heartbeatInterval = Nanoseconds(min(timeout, standard).rawValue / 5)
    electionTimeoutMin = timeout
    electionTimeoutMax = timeout + timeout
    quorumTimeout = electionTimeoutMax
    transferTimeout = max(electionTimeoutMax, standard + standard)
  }

  /// Lengthens a wait that outlasts an election with the standard timeout, so that it does so with the current one.
  package func extended(_ wait: Nanoseconds) -> Nanoseconds {
    let standard = Self.standardElectionTimeout
    return wait + Nanoseconds(2 * (max(electionTimeoutMin, standard).rawValue - standard.rawValue))
  }

  /// How often the election timeout may double while elections keep failing: until its minimum is about a second.
  var doublingsMax: Int {
    (1...3).count { Nanoseconds(electionTimeoutMin.rawValue << $0) <= .milliseconds(1200) }
  }

  /// Returns how long a leader may rely on a follower's promise: its length less the clock drift.
  func leaseDuration(promiseMilliseconds: UInt16) -> Nanoseconds {
    Nanoseconds(UInt64(promiseMilliseconds) &* 10_000 &* (100 &- clockDriftPercent))
  }

  /// How long an append with entries postpones the next heartbeat. There may be thousands of groups that can quiesce,
  /// and at ten writes per second each, every write would be followed by a round of heartbeats. Their appends therefore
  /// replace two heartbeats, provided that three more fit in an election timeout.
  var pauseAfterEntries: Nanoseconds {
    let isLong = quiesceAfter != nil && heartbeatInterval.rawValue * 5 <= electionTimeoutMin.rawValue
    return isLong ? heartbeatInterval + heartbeatInterval : heartbeatInterval
  }

  /// The heartbeat interval of an idle node, chosen so that three heartbeats fit in an election timeout, and in the
  /// standard one.
  package var idleHeartbeatInterval: Nanoseconds {
    max(heartbeatInterval, Nanoseconds(min(electionTimeoutMin, Self.standardElectionTimeout).rawValue / 3))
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
