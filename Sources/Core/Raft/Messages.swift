// The messages between the replicas of a group.

import FSPrimitives

/// A Raft message, addressed to one incarnation of a node. Appends and vote requests get a reply even from a replica
/// that does not know the sender, whose configuration may be newer. Replies count only from members of the receiver's
/// configuration.
///
/// `term` is the sender's term, except in a pre-vote request and a granted pre-vote reply, where it is the term in
/// which the candidate would campaign.
package struct RaftMessage: Equatable, Sendable {
  package enum Body: Equatable, Sendable {
    /// Asks whether the receiver would grant a vote. It changes no state and binds the receiver to nothing.
    case preVote(VoteRequest)
    case preVoteReply(granted: Bool)
    case vote(VoteRequest)
    case voteReply(granted: Bool)
    /// Entries to append. An append without entries is a heartbeat.
    case append(Append)
    case appendReply(AppendReply)
    /// The leader of `term` asks `target` to campaign immediately.
    case timeoutNow(target: Member)
    /// The reply to a pre-vote from a removed member: the configuration committed at this index is newer than the
    /// member's own and excludes it.
    case removed(LogIndex, by: Configuration)
    /// Requests the entries in this range, which the sender lost, while the group has no leader (Raft+LogRepair.swift).
    indirect case wanted(from: LogIndex, through: LogPosition)
    /// The reply to a request for lost entries ending at `through`, with the last of them that the sender has. Only the
    /// entries and the previous term of the append are meaningful.
    indirect case found(Append, through: LogPosition)
  }

  package var shard: ShardID
  package var from: Member
  package var to: Member
  package var term: Term
  package var body: Body

  /// Whether the message carries entries, for which the receiver needs capacity.
  package var carriesEntries: Bool {
    if case .append(let append) = body { !append.entries.isEmpty } else { false }
  }

  package var reportsLowCapacity: Bool {
    if case .appendReply(let reply) = body { !reply.capacity.isEnough } else { false }
  }

  package init(shard: ShardID, from: Member, to: Member, term: Term, body: Body) {
    self.shard = shard
    self.from = from
    self.to = to
    self.term = term
    self.body = body
  }
}

package struct VoteRequest: Equatable, Sendable {
  /// The end of the candidate's log.
  package var lastIndex: LogIndex
  package var lastTerm: Term
  /// Whether the leader requested this election, which overrides leader stickiness.
  package var transfer: Bool
  /// The index of the configuration that the candidate uses to count votes.
  package var configurationIndex: LogIndex

  package init(lastIndex: LogIndex, lastTerm: Term, transfer: Bool, configurationIndex: LogIndex) {
    self.lastIndex = lastIndex
    self.lastTerm = lastTerm
    self.transfer = transfer
    self.configurationIndex = configurationIndex
  }
}

package struct Append: Equatable, Sendable {
  /// The entry before `entries`, which the follower must hold. Index zero precedes every log and always matches.
  package var previousIndex: LogIndex
  package var previousTerm: Term
  package var entries: [Entry]
  package var commit: LogIndex
  /// The index through which the log was durable on every member.
  package var heldByAll: LogIndex
  /// The send time on the leader's clock. The follower echoes it without interpreting it.
  package var sentAt: Instant
  /// The latest ReadIndex round. The follower echoes it.
  package var readRound: UInt64
  /// Whether a follower whose log is complete and committed may quiesce.
  package var quiesces: Bool

  package init(
    previousIndex: LogIndex, previousTerm: Term, entries: [Entry], commit: LogIndex, heldByAll: LogIndex,
    sentAt: Instant, readRound: UInt64, quiesces: Bool = false
  ) {
    self.previousIndex = previousIndex
    self.previousTerm = previousTerm
    self.entries = entries
    self.commit = commit
    self.heldByAll = heldByAll
    self.sentAt = sentAt
    self.readRound = readRound
    self.quiesces = quiesces
  }
}

/// A replica's capacity to accept entries from the leader. Being full is a temporary state that is reported, not a
/// failure.
package enum CapacityLevel: UInt8, Equatable, Sendable {
  case ample = 0
  /// There is space only for entries that are already in the log and for commands that free space.
  case scarce
  /// There is no space for any entry. Heartbeats still get a reply.
  case exhausted
  /// There is space, but the replica accepts no entries until it has worked off its backlog.
  case busy
  /// There is space, but the replica is still restoring the state or log that it needs to lead.
  case restoring
  /// There is space, but the replica has so much log to apply that it would pause the shard as its leader. It is reported only
  /// at cluster version 3.
  case applying

  package var takesEntries: Bool { self != .exhausted && self != .busy }
  /// Whether this level allows client writes.
  package var isEnough: Bool { self != .scarce && self != .exhausted }
}

package struct AppendReply: Equatable, Sendable {
  package enum Outcome: Equatable, Sendable {
    /// The follower's log matches the leader's through `received` and is durable through `match`.
    case accepted(match: LogIndex, received: LogIndex)
    /// The follower has no entry at `previousIndex` with the leader's term. The logs can match at most through
    /// `hintIndex`, which has `hintTerm` on the follower.
    case rejected(previousIndex: LogIndex, hintIndex: LogIndex, hintTerm: Term)
  }

  package var outcome: Outcome
  /// Echoed from the newest append received in this term.
  package var sentAt: Instant
  package var readRound: UInt64
  /// The follower's capacity. After `exhausted` or `busy`, the leader sends no entries until it receives another level.
  package var capacity: CapacityLevel
  /// Whether the sender has quiesced and expects no more heartbeats.
  package var quiesces: Bool
  /// For how long after receiving the append of `sentAt` the sender grants no vote, even if it restarts.
  package var promiseMilliseconds: UInt16

  /// The promise of a follower with the standard election timeout.
  package static var standardPromiseMilliseconds: UInt16 { 300 }

  package init(
    outcome: Outcome, sentAt: Instant, readRound: UInt64, capacity: CapacityLevel = .ample, quiesces: Bool = false,
    promiseMilliseconds: UInt16 = AppendReply.standardPromiseMilliseconds
  ) {
    self.promiseMilliseconds = promiseMilliseconds
    self.outcome = outcome
    self.sentAt = sentAt
    self.readRound = readRound
    self.capacity = capacity
    self.quiesces = quiesces
  }
}
