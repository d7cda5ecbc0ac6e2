// The one door: facts that go in, orders that come out.

import Primitives

/// What happened to a group.
package enum RaftEvent: Equatable, Sendable {
  /// Time has passed; due at `nextDeadline`, harmless at any time.
  case tick
  case received(RaftMessage)
  /// All persist orders up to this one are durable.
  case persisted(PersistID)
  /// The state machine holds everything up to this index.
  case applied(LogIndex)
  /// The answer to a load order; empty when reading failed.
  case entriesLoaded(LoadOrder, [Entry])
  /// The other answer: the log begins behind the first entry of the order. Only a snapshot helps the follower.
  case entriesGone(LoadOrder)
  /// The state machine holds a snapshot instead of what it held, and will after every crash, as soon as the order that
  /// follows is durable. Only if `wantsSnapshot`.
  case snapshotInstalled(SnapshotMark)
  /// A linearizable read wants to know when and at what index it may run. Ids are the caller's.
  case readRequested(UInt64)
  /// Hand leadership to this voter.
  case transferRequested(Member)
  /// This entry is committed, as who offers a snapshot that ends with it knows. Of use if the log has it.
  case knownCommitted(LogPosition)
  /// How much room this replica has from now on.
  case roomChanged(RoomLevel)
  /// The link to this member broke; what was in flight is probably lost.
  case unreachable(Member)
  /// The node of this member gives no sign of life. Only for groups that may be quiescent, as the next one.
  case silent(Member)
  /// It gives some again, or the link to it is new.
  case reachable(Member)
  /// Each of `followersHeldBack` may gain on the leader by one message.
  case catchUpAllowed
  /// All members are to learn now what is committed, and not with the next heartbeat.
  case commitUrgent
  /// This former member is to get the log, or a snapshot, for twice `quorumTimeout` from now on. It counts for nothing.
  case stillNeeded(Member)
  /// Nobody has led this group yet, and this replica is the one to begin.
  case leaderWanted
  /// No other members than these will ever be heard again. Each of them is told the same, and a generation has one such list.
  case majorityLost(Generation, survivors: [Member])
  /// This replica's terms are of that generation from now on.
  case generationBegan(Generation)
}

/// What a group wants done. Filled by `step` and `propose`, emptied by the caller.
package struct RaftEffects: Equatable, Sendable {
  package enum Change: Equatable, Sendable {
    case becameLeader(Term)
    /// Who leads, as far as is known; nil when nobody is known to.
    case leaderKnown(Member?, Term)
    /// This replica was the leader of this term.
    case steppedDown(Term)
    /// A transfer to this member did not succeed in time; proposals are accepted again.
    case transferAbandoned(Member)
    /// This replica is no member any more; the configuration that says so is committed at this index.
    case removed(LogIndex)
  }

  package struct ReadyRead: Equatable, Sendable {
    package var id: UInt64
    /// The read may run as soon as this index is applied.
    package var index: LogIndex
  }

  /// Perform in this order. Messages given out together with an order do not wait for it.
  package var persist: [PersistOrder] = []
  package var messages: [RaftMessage] = []
  /// To be applied, in order, each once in the life of this `RaftGroup`. Without those that were not in memory when it began:
  /// the caller reads what it has not applied up to `cacheFloor` from its log, as far as it is committed.
  package var committed: [Entry] = []
  package var loads: [LoadOrder] = []
  package var readsReady: [ReadyRead] = []
  /// This replica cannot answer: ask the leader.
  package var readsRefused: [UInt64] = []
  package var changes: [Change] = []

  package init() {}

  package var isEmpty: Bool {
    persist.isEmpty && messages.isEmpty && committed.isEmpty && loads.isEmpty && readsReady.isEmpty
      && readsRefused.isEmpty && changes.isEmpty
  }

  /// Mostly there is little to remove, and asking is cheaper.
  package mutating func removeAll() {
    if !persist.isEmpty { persist.removeAll(keepingCapacity: true) }
    if !messages.isEmpty { messages.removeAll(keepingCapacity: true) }
    if !committed.isEmpty { committed.removeAll(keepingCapacity: true) }
    if !loads.isEmpty { loads.removeAll(keepingCapacity: true) }
    if !readsReady.isEmpty { readsReady.removeAll(keepingCapacity: true) }
    if !readsRefused.isEmpty { readsRefused.removeAll(keepingCapacity: true) }
    if !changes.isEmpty { changes.removeAll(keepingCapacity: true) }
  }
}

/// Where a proposal stands in the log. It takes effect if the entry that commits at `index` has this `term`.
package struct Proposal: Equatable, Sendable {
  package var index: LogIndex
  package var term: Term
}

/// Why a proposal was not appended. It had no effect.
package enum ProposeRefusal: Error, Equatable, Sendable {
  /// Another replica may know better; the leader as far as known.
  case notLeader(Member?)
  /// Leadership is being handed over; ask again in a moment, or the new leader.
  case transferring
  /// Too many bytes are not applied yet.
  case overloaded
  /// The payload is over `RaftSettings.entryBytesMax`.
  case tooLarge
}

/// A change of the members of a group, as an operator asks for it.
package enum MemberChange: Equatable, Sendable {
  /// These are to be the voters. Who is none yet learns first; who is none any more leaves.
  case voters([Member])
  /// This one gets the log and does not vote. A voter stays what it is.
  case addLearner(Member)
  case removeLearner(Member)
  /// The change that is under way is given up: the voters stay those before it.
  case cancel
}

/// Why the members are not changed. Nothing was appended.
package enum MemberRefusal: Error, Equatable, Sendable {
  /// Another replica may know better; the leader as far as known.
  case notLeader(Member?)
  /// Leadership is being handed over, or this leader has committed nothing yet: ask again in a moment.
  case notReady
  /// Another change is under way. It can be cancelled.
  case changing
  /// Things are as they were asked to be.
  case unchanged
  /// A group has voters, no more than `Configuration.membersMax` of any kind.
  case outOfRange
  /// With these voters there would be no quorum: only so many of them that have the log are heard from.
  case quorumAtRisk(heard: Int, of: Int)
}
