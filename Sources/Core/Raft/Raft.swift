// # Raft: consensus on a log of opaque commands
//
// A `RaftGroup` is one replica of one shard. It does not interpret commands, knows no disk format, performs no I/O and
// reads no clock. Events go in through `step` (and `propose`), effects come out as `RaftEffects`, and the caller
// performs them. The same events always produce the same effects, in production and in simulation.
//
// ## How it works
//
// *Election* (Raft+Election.swift). A replica campaigns only after a pre-vote has shown that a quorum would vote for
// it. A replica does not vote within `electionTimeoutMin` of hearing from a leader, or within `quarantine` of its own
// startup, because that leader may be serving reads under a lease based on the replica's reply. Election timeouts are
// randomized.
//
// *Replication* (Raft+Replication.swift, Raft+Follower.swift, Progress.swift). The leader pipelines appends, with a
// limit per follower. A follower that rejects an append returns a hint of where the logs may still match, and the
// leader backs off to that index in one or two steps. Old applied entries are evicted from memory, and startup need not
// load them all; when a follower needs such an entry, the leader requests it from the journal.
//
// *Durability is an event.* Votes, vote requests and acknowledgements are sent only after `.persisted` has covered the
// term, vote and entries that they refer to, so a driver cannot send them too early. The leader's own disk counts as
// one voter: the leader may commit an entry that a quorum of followers has stored before its own write completes.
//
// *Commit* (Raft+Commit.swift). Only an entry of the leader's current term is committed by counting replicas; earlier
// entries are committed with it. A leader starts its term by appending the configuration if the log has none yet, and
// otherwise a no-op.
//
// *Damaged logs* (Raft+LogRepair.swift). A replica that lost entries acts as a lagging follower and remembers how far
// its log reached.
//
// *Snapshots* (Raft+Snapshots.swift). A follower that needs entries which the journal has discarded waits for a
// snapshot of the state machine. The caller creates, sends and installs the snapshot; replication then resumes after
// it.
//
// *Reads* (Raft+Reads.swift). The leader's lease lasts for as long as a quorum has promised, from the *send* time of a
// message that this quorum acknowledged. It is valid only once an entry of the current term is committed. Without a
// lease, one ReadIndex round serves all reads that were waiting when it started.
//
// *Follower leases* (Raft+FollowerLeases.swift). While a group takes no writes, the leader lets its voters serve reads for a short
// time. It commits nothing that such a voter has not received.
//
// *Leadership transfer* (Raft+Transfer.swift). The leader stops accepting proposals, waits for the target to catch up,
// sends it TimeoutNow, and does not use its lease for the rest of the term.
//
// *Membership* (Raft+Membership.swift, Configuration.swift, Quorum.swift). A configuration is a log entry and takes
// effect when appended. Voters change by joint consensus, and new voters join as learners first. Replies count only
// from members with the incarnation that the configuration names. Appends and vote requests get a reply from any
// replica, because the sender's configuration may be newer.
//
// *Loss-of-quorum recovery* (Raft+Recovery.swift). After the majority is declared lost, the survivors unanimously elect
// a leader.
//
// *Quiescence* (Raft+Quiescence.swift). An idle group sends no messages and uses no CPU time.
//
// ## Invariants (checked by `checkInvariants`)
//
// 1. applied <= commit <= last index; heldByAll <= commit; durable <= last index.
// 2. The current term is at least the term of every entry; votes are cast only in terms above zero.
// 3. `leadership` is set if and only if the role is leader; a leader's term is durable and it voted for itself.
// 4. A candidate voted for itself and has every entry that it promised to hold.
// 5. For each follower, match < next <= last index + 1, and in-flight messages are within their limits.
// 6. A message is held only while the hard state that it refers to is not durable, and at most one of each kind is held
//    per member.
// 7. Reads wait only on a leader that is not quiescent. A quiescent replica's whole log is durable and committed. A
//    follower has no election deadline if and only if it is quiescent.
// 8. The active configuration is the last configuration entry in the log, and has voters if the log is not empty. A
//    leader has a `Progress` for every other member.
// 9. No term is recorded twice, there is no gap between the floor and the last index, and byte counts are exact.

import DequeModule
import FSPrimitives

package final class RaftGroup {
  package enum Role: Equatable, Sendable {
    case follower
    case preCandidate
    case candidate
    case leader
  }

  /// The role, with the state that exists only in that role.
  enum State: Sendable {
    /// Becomes a pre-candidate after an election timeout without a leader, or a candidate on TimeoutNow.
    case follower(FollowerState)
    /// Becomes a candidate on winning the pre-vote, or a follower on losing it or on seeing a leader or a higher term.
    case preCandidate(Candidacy)
    /// Becomes the leader on winning the vote; becomes a follower in the same cases as a pre-candidate.
    case candidate(Candidacy)
    /// Steps down on a higher term or on losing its quorum. Its state is stored in `leadership` so that it can be
    /// mutated in place.
    case leader
  }

  struct ConfigurationAt: Equatable, Sendable {
    var index: LogIndex
    var configuration: Configuration
  }

  package let shard: ShardID
  package let me: Member
  let sharedSettings: SharedRaftSettings

  package internal(set) var hardState: HardState
  var log: RaftLog
  /// The configurations in the log, starting with the last applied one. The last element is the active configuration.
  var configurations: [ConfigurationAt]
  /// Whether a leader has membership work to do: a change is in progress, or this replica is not a voter.
  var isMembershipChanging = false
  /// Whether any configuration adopted since startup contained this replica.
  var wasMember = false
  /// The index of the committed configuration that removed this replica. Cleared if a later configuration adds it back.
  package internal(set) var removedAt: LogIndex?
  /// The voters of the configuration at `removedAt`.
  package internal(set) var successors: [Member] = []
  var state: State
  var leadership: Leadership?
  /// Caches `leadership != nil`, which is checked on hot paths.
  package internal(set) var isLeader = false
  /// The progress of every other member, sorted by member; empty on a non-leader. Stored outside `leadership` because
  /// it is updated several times per entry.
  var progresses: [Progress] = []
  /// Nil unless this replica is a leader, and has been asked for a lease since it was last quiescent.
  var followerLeases: FollowerLeases?
  /// The highest index that a leader saw durable on all members at the time. Members that joined later, or whose
  /// removal was cancelled, may lack some of these entries. It guides log retention and is never used to commit.
  package internal(set) var heldByAll: LogIndex
  /// Whether the caller has served a lease read since the last heartbeat.
  package var isInUse = false
  /// Set by the caller when a group that never quiesces is idle. The leader then sends heartbeats less often.
  package var usesIdleHeartbeats = false
  /// The position after which the log lost its entries, while the journal has not yet recorded the restart. Until new
  /// entries are written, every startup finds the same damage.
  var pendingRestart: LogPosition?
  /// The readable entries of the damaged log that ended at the promised position, plus those fetched from peers. Sorted
  /// by index, with gaps; kept until the log is complete.
  var salvagedEntries: [Entry] = []
  /// Whether the state applied at startup belongs to the same history as the lost log.
  var checkpointMatchesLostLog = false
  /// Replicas outside the known configuration that may have the missing entries.
  var repairPeers: [Member] = []
  /// Loads in progress for other replicas that are repairing their logs.
  var repairLoads: [RepairLoad] = []
  /// The members that are to start `survivorsGeneration`.
  var survivors: [Member] = []
  var survivorsGeneration = Generation.zero
  /// This replica's own capacity, as last reported by the caller.
  package internal(set) var capacity = CapacityLevel.ample

  // Persistence and message ordering.
  var lastPersistID: PersistID = 0
  package internal(set) var durablePersistID: PersistID = 0
  /// The persist request that makes the current hard state durable.
  package internal(set) var hardStatePersistID: PersistID = 0
  var hardStateChanged = false
  /// The entries that this step appended to the end of the log. The persist request and the messages share this array.
  var unsaved: [Entry] = []
  /// The position at which this step restarted the log.
  var unsavedInstalled: LogPosition?
  /// Messages that refer to a hard state that is not durable yet.
  var held: [RaftMessage] = []
  var lastLoad: UInt64 = 0
  var announcedLeader: Member?
  var announcedTerm: Term

  // Time and randomness.
  /// The latest time passed in by the caller.
  var clock: Instant
  var random: SeededRandom
  /// The replica neither votes nor campaigns before this time, which honors any lease that it supported before
  /// restarting. A replica that has been the only voter throughout its log supported no lease and need not wait.
  let quarantineUntil: Instant
  /// The end of the most recent leader's lease protection. Until then the replica grants no vote, except for a
  /// leadership transfer.
  var stickyUntil: Instant
  var electionTimeout: Nanoseconds
  /// The value of `electionTimeoutMin` with which `electionTimeout` was drawn.
  var electionTimeoutBase = Nanoseconds.zero
  var electionDeadline: Instant
  /// The number of elections that this replica has started or voted in since it last knew a leader.
  var elections = 0

  package init(
    shard: ShardID, me: Member, settings: SharedRaftSettings, restored: RestoredGroup, random: SeededRandom,
    now: Instant
  ) {
    self.shard = shard
    self.me = me
    sharedSettings = settings
    let settings = settings.value
    hardState = restored.hardState
    capacity = restored.capacity
    log = RaftLog(
      appliedIndex: restored.appliedIndex, appliedTerm: restored.appliedTerm,
      committedIndex: restored.committedIndex, lastIndex: restored.lastIndex, terms: restored.terms,
      entries: restored.entries)
    precondition(hardState.term >= log.lastTerm, "a term must be durable before its entries")
    precondition(restored.configurationIndex <= restored.appliedIndex, "the configuration must be from the checkpoint")
    configurations = [ConfigurationAt(index: restored.configurationIndex, configuration: restored.configuration)]
    heldByAll = .zero
    announcedTerm = restored.hardState.term
    clock = now
    self.random = random
    // A damaged log may have lost the configuration that added other voters or that added this replica back.
    let isIntact = restored.lostThrough == nil && hardState.promised == nil
    let isAlone = isIntact && restored.hasOnlyVoter(me)
    quarantineUntil = isAlone || restored.isNew ? now : now + settings.quarantine
    stickyUntil = .zero
    electionTimeout = settings.electionTimeoutMin
    electionDeadline = .never
    state = .follower(FollowerState(leader: nil, verified: restored.committedIndex))
    configurationChanged()
    for entry in restored.configurations { install(entry) }
    forgetConfigurations(appliedThrough: restored.committedIndex)
    if isIntact { markRemovedIfExcluded() }
    if let lost = restored.lostThrough { restartDamagedLog(lacking: lost, salvagedEntries: restored.salvagedEntries) }
    resetElectionTimer()
    if isAlone { electionDeadline = now }
  }
}

// MARK: Accessors

extension RaftGroup {
  package var settings: RaftSettings { _read { yield sharedSettings.value } }

  package var role: Role {
    switch state {
    case .follower: .follower
    case .preCandidate: .preCandidate
    case .candidate: .candidate
    case .leader: .leader
    }
  }

  package var term: Term { hardState.term }
  package var vote: Member? { hardState.vote }

  /// The leader of the current term, if known.
  package var leader: Member? {
    switch state {
    case .follower(let following): following.leader
    case .preCandidate, .candidate: nil
    case .leader: me
    }
  }

  package var lastIndex: LogIndex { log.lastIndex }
  package var lastTerm: Term { log.lastTerm }
  package var commitIndex: LogIndex { log.commitIndex }
  package var commitTerm: Term? { log.term(at: log.commitIndex) }
  package var appliedIndex: LogIndex { log.appliedIndex }
  package var durableIndex: LogIndex { log.durableIndex }
  /// The last index that is not in memory.
  package var cacheFloor: LogIndex { log.floor }
  package var cachedBytes: Int { log.cachedBytes }
  /// Evicts the oldest applied and durable entries from memory until at most `bytes` remain.
  package func trimCache(to bytes: Int) { log.evict(cacheBytesMax: bytes) }
  /// Evicts applied and durable entries that every member has. No follower needs them, and the next entry reuses memory
  /// that is still in the CPU cache.
  package func evictHeldByAll() { log.evict(cacheBytesMax: 0, through: heldByAll) }
  package var unappliedBytes: Int { log.unappliedBytes }
  /// The oldest entry that a voter may need: the last one held by all members, whose term is needed for the consistency
  /// check. It is 1 while nothing is known. A caller that discards later entries must be ready to send a snapshot.
  package var retainedFrom: LogIndex { heldByAll == .zero ? LogIndex(1) : heldByAll }

  package var configuration: Configuration { configurations[configurations.count - 1].configuration }
  package var configurationIndex: LogIndex { configurations[configurations.count - 1].index }

  /// The configuration as of `appliedIndex`, with its index. A checkpoint must record this one, because a later one may
  /// still be truncated.
  package var appliedConfiguration: (index: LogIndex, configuration: Configuration) {
    (configurations[0].index, configurations[0].configuration)
  }
  package var appliedConfigurationIndex: LogIndex { configurations[0].index }

  package var isTransferring: Bool { leadership?.transfer != nil }

  /// Returns the term of an entry if it is known without reading the journal.
  package func term(at index: LogIndex) -> Term? { log.term(at: index) }

  /// Returns an entry if it is still in memory.
  package func entry(at index: LogIndex) -> Entry? {
    index > log.floor && index <= log.lastIndex ? log[index] : nil
  }

  /// The leader's view of a follower, for status pages.
  package struct FollowerStatus: Equatable, Sendable {
    package var member: Member
    package var match: LogIndex
    package var next: LogIndex
    package var isProbing: Bool
    package var awaitsSnapshot: Bool
    package var inflightBytes: Int
    /// The send time of the newest acknowledged message, on the leader's clock; zero before the first reply in the
    /// term.
    package var ackedSentAt: Instant
    package var capacity: CapacityLevel
  }

  /// The followers, sorted by member; empty on a non-leader.
  package var followers: [FollowerStatus] {
    progresses.map {
      FollowerStatus(
        member: $0.member, match: $0.match, next: $0.next, isProbing: $0.isProbing,
        awaitsSnapshot: $0.awaitsSnapshot, inflightBytes: $0.inflightBytes, ackedSentAt: $0.ackedSentAt,
        capacity: $0.capacity)
    }
  }

  /// On the leader, calls `body` with the reported capacity of every other voter that replied within `quorumTimeout`.
  package func forEachResponsiveVoter(_ body: (Member, CapacityLevel) -> Void) {
    for follower in progresses {
      guard configuration.isVoter(follower.member), follower.ackedSentAt > .zero,
        follower.ackedSentAt + settings.quorumTimeout >= clock
      else { continue }
      body(follower.member, follower.capacity)
    }
  }
}

extension RaftGroup {
  /// Prefetches the lists that a step reads in addition to the group object.
  package func prefetchLists() {
    log.prefetchLists()
    prefetch(list: &configurations)
    if isLeader { prefetch(list: &progresses, bytes: 448) }
  }

  /// Prefetches the in-flight queues. Call it after the loads of `prefetchLists` have had time to complete.
  package func prefetchInflight() {
    for i in progresses.indices { progresses[i].prefetchInflight() }
  }
}
