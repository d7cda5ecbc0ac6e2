// The interface of a group: events in, effects out.

import FSPrimitives

/// An input to a group.
package enum RaftEvent: Equatable, Sendable {
  /// Time has passed. Required at `nextDeadline` and harmless at any other time.
  case tick
  case received(RaftMessage)
  /// All persist requests through this id are durable.
  case persisted(PersistID)
  /// The state machine has applied all entries through this index.
  case applied(LogIndex)
  /// The reply to a load request; empty if the read failed.
  case entriesLoaded(LoadRequest, [Entry])
  /// The reply to a load request whose first entry has been compacted. The follower needs a snapshot.
  case entriesGone(LoadRequest)
  /// A snapshot has replaced the state machine's contents, and will survive a crash once the resulting persist request
  /// is durable. Valid only if `wantsSnapshot` returned true.
  case snapshotInstalled(SnapshotMark)
  /// A linearizable read needs a read index. The caller chooses the id.
  case readRequested(UInt64)
  /// Transfer leadership to this voter.
  case transferRequested(Member)
  /// Continue the membership change that removes this leader. It has no effect unless `RaftGroup.isReadyForOwnRemoval`.
  case ownRemovalAllowed
  /// The sender of a snapshot that ends with this entry knows that it is committed. The replica commits it if the log
  /// has the entry, and adopts its term if that is newer.
  case knownCommitted(LogPosition)
  /// The leader of the current term has reported this commit index outside an append. A follower commits as much of it as it has
  /// verified.
  case leaderCommitted(LogIndex)
  /// This replica's capacity has changed.
  case capacityChanged(CapacityLevel)
  /// The connection to this member broke, so in-flight messages are probably lost.
  case unreachable(Member)
  /// Node heartbeats from this member have stopped. This event and `reachable` apply only to groups that can quiesce.
  case silent(Member)
  /// Node heartbeats from this member have resumed, or the connection to it is new.
  case reachable(Member)
  /// Each follower counted by `throttledFollowerCount` may reduce its lag by one message.
  case catchUpAllowed
  /// Broadcast the commit index now instead of with the next heartbeat.
  case commitUrgent
  /// Keep sending the log, or a snapshot, to this former member for twice `quorumTimeout`. It counts toward no quorum.
  case stillNeeded(Member)
  /// The group has never had a leader, and this replica should campaign first.
  case leaderWanted
  /// All members other than the survivors are permanently lost. Every survivor receives the same event, and a
  /// generation has only one list of survivors.
  case majorityLost(Generation, survivors: [Member])
  /// This replica's terms belong to this generation from now on.
  case generationBegan(Generation)
}

/// The work that a group asks its caller to perform. `step` and `propose` append to it, and the caller empties it.
package struct RaftEffects: Equatable, Sendable {
  package enum Change: Equatable, Sendable {
    case becameLeader(Term)
    /// The leader or the term changed. The leader is nil if unknown.
    case leaderKnown(Member?, Term)
    /// This replica is no longer the leader of this term.
    case steppedDown(Term)
    /// A transfer to this member timed out, and proposals are accepted again.
    case transferAbandoned(Member)
    /// This replica was removed by the configuration committed at this index.
    case removed(LogIndex)
  }

  package struct ReadyRead: Equatable, Sendable {
    package var id: UInt64
    /// The read may run as soon as this index is applied.
    package var index: LogIndex
  }

  /// The persist requests, to be performed in order. Messages emitted with a request need not wait for it.
  package var persist: [PersistRequest] = []
  package var messages: [RaftMessage] = []
  /// Committed entries to apply, in order. Each appears once in the lifetime of the `RaftGroup`. Entries that were not
  /// in memory at startup are omitted: the caller reads unapplied committed entries through `cacheFloor` from its log.
  package var committed: [Entry] = []
  package var loads: [LoadRequest] = []
  package var readsReady: [ReadyRead] = []
  /// The reads that this replica cannot serve. Retry them on the leader.
  package var readsRejected: [UInt64] = []
  package var changes: [Change] = []

  package init() {}

  package var isEmpty: Bool {
    persist.isEmpty && messages.isEmpty && committed.isEmpty && loads.isEmpty && readsReady.isEmpty
      && readsRejected.isEmpty && changes.isEmpty
  }

  /// Empties all lists. Most are already empty, and checking is cheaper than clearing.
  package mutating func removeAll() {
    if !persist.isEmpty { persist.removeAll(keepingCapacity: true) }
    if !messages.isEmpty { messages.removeAll(keepingCapacity: true) }
    if !committed.isEmpty { committed.removeAll(keepingCapacity: true) }
    if !loads.isEmpty { loads.removeAll(keepingCapacity: true) }
    if !readsReady.isEmpty { readsReady.removeAll(keepingCapacity: true) }
    if !readsRejected.isEmpty { readsRejected.removeAll(keepingCapacity: true) }
    if !changes.isEmpty { changes.removeAll(keepingCapacity: true) }
  }
}

/// The log position of a proposal. The proposal takes effect if the entry committed at `index` has this `term`.
package struct Proposal: Equatable, Sendable {
  package var index: LogIndex
  package var term: Term
}

/// The reason why a proposal was not appended. The proposal had no effect.
package enum ProposalError: Error, Equatable, Sendable {
  /// This replica is not the leader. Carries the leader, if known.
  case notLeader(Member?)
  /// A leadership transfer is in progress. Retry shortly, possibly on the new leader.
  case transferring
  /// Too many bytes are waiting to be applied.
  case overloaded
  /// The payload exceeds `RaftSettings.entryBytesMax`.
  case tooLarge
}

/// A membership change as requested by an operator.
package enum MemberChange: Equatable, Sendable {
  /// Make these members the voters. New voters join as learners first, and voters that are not listed leave.
  case voters([Member])
  /// Add a member that receives the log but does not vote. An existing voter is not demoted.
  case addLearner(Member)
  case removeLearner(Member)
  /// Replace all learners at once.
  case learners([Member])
  /// Cancel the change in progress and keep the previous voters.
  case cancel
}

/// The reason why a membership change was rejected. Nothing was appended.
package enum MemberChangeError: Error, Equatable, Sendable {
  /// This replica is not the leader. Carries the leader, if known.
  case notLeader(Member?)
  /// A leadership transfer is in progress, or the leader has not committed an entry in its term. Retry shortly.
  case notReady
  /// Another change is in progress. It can be cancelled.
  case changing
  /// The configuration already matches the request.
  case unchanged
  /// A group needs at least one voter, and has a limited number of members (`Configuration.membersMax`).
  case outOfRange
  /// The new voters would have no quorum: only `heard` of them have the log and are responsive.
  case quorumAtRisk(heard: Int, of: Int)
}
