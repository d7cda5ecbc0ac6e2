// Follower leases: while a group takes no writes, its followers serve linearizable reads without asking the leader.
//
// A lease is the leader's promise to one voter: "for the next 20 ms, nothing is committed that you have not received". The holder's
// lease ends with the first entry that it receives, so its applied state is the latest one for as long as the lease is valid.
//
//     follower ── request ──►  leader     the whole log is committed, and has not grown for a while
//     follower ◄── lease ────  leader     the follower counts from when it sent the request, less the clock drift
//     follower ◄── entry ────  leader     the lease ends
//     follower ── received ─►  leader     sent at once, before the entry is durable; the entry may now commit
//
// No later leader may commit during a lease either. So a leader grants one only within its own lease, withholds its own vote as long,
// and sends TimeoutNow only after all leases have ended.
//
// A holder that has failed delays one commit until its lease expires. The leader then grants no leases for a while, so that a slow
// follower cannot keep delaying commits.

import FSPrimitives

/// A leader's record of the leases that it has granted.
final class FollowerLeases {
  static let promiseMilliseconds: UInt16 = 20
  /// How long the log must have had its present length. In a busier group, the next write would end a lease before it is of use.
  static let quietPeriod = Nanoseconds.milliseconds(5)
  /// How long no lease is granted after a commit has waited for one to expire.
  static let penalty = Nanoseconds.seconds(5)

  /// The last index of the log at the last request, and the time of the first request that saw it.
  var index: LogIndex
  var since: Instant
  /// The voters that may have a lease at `index`, each at most once.
  var holders: [(member: Member, expiry: Instant)] = []
  var grantsAllowedAt = Instant.zero

  init(index: LogIndex, since: Instant) {
    self.index = index
    self.since = since
  }
}

// MARK: Leader

extension RaftGroup {
  /// Promises a voter that nothing after the commit index is committed before that voter has received it, or has lost its lease.
  /// Returns false, without a promise, unless this replica is the leader of a group that takes no writes.
  package func grantLease(to member: Member, at now: Instant) -> Bool {
    guard isLeader else { return false }
    clock = max(clock, now)
    let leases = followerLeases ?? FollowerLeases(index: log.lastIndex, since: clock)
    followerLeases = leases
    guard log.commitIndex == log.lastIndex else { return false }
    if leases.index != log.lastIndex { (leases.index, leases.since, leases.holders) = (log.lastIndex, clock, []) }
    let expiry = clock + .milliseconds(UInt64(FollowerLeases.promiseMilliseconds))
    guard clock >= leases.since + FollowerLeases.quietPeriod, clock >= leases.grantsAllowedAt, canServeRead(at: expiry),
      !isTransferring, !isMembershipChanging, configuration.isVoter(member), let follower = progress(of: member),
      follower.match == log.lastIndex, follower.capacity.takesEntries
    else { return false }
    leases.holders.removeAll { $0.member == member }
    leases.holders.append((member, expiry))
    // The leader is part of the quorum behind its own lease.
    stickyUntil = max(stickyUntil, expiry)
    return true
  }

  /// Whether a follower may still be reading under a lease. Neither this leader nor another one may then commit an entry.
  @inline(__always) var hasLeaseHolders: Bool {
    #if PLANTED_BUGS
      if PlantedBug.commitIgnoresFollowerLease.isPlanted { return false }
    #endif
    return followerLeases?.holders.isEmpty == false
  }

  /// When the first lease expires, if an entry or a transfer waits for that.
  @inline(__always) var followerLeaseDeadline: Instant {
    guard let leases = followerLeases, log.lastIndex > leases.index || isTransferring else { return .never }
    return leases.holders.reduce(Instant.never) { min($0, $1.expiry) }
  }

  /// Forgets the leases that have expired, and that of a follower whose log now reaches `received`.
  func endLeases(of follower: (member: Member, received: LogIndex)? = nil) {
    guard let leases = followerLeases, !leases.holders.isEmpty else { return }
    if let follower, follower.received > leases.index { leases.holders.removeAll { $0.member == follower.member } }
    leases.holders.removeAll { $0.expiry <= clock }
  }

  /// Lets a commit or a transfer proceed that has waited for leases to expire.
  func expireLeases(into effects: inout RaftEffects) {
    guard clock >= followerLeaseDeadline, let leases = followerLeases else { return }
    // A lease can also expire just after an entry was sent. The holder is slow only if the entry is ready to commit.
    if quorumMatch > log.commitIndex { leases.grantsAllowedAt = clock + FollowerLeases.penalty }
    endLeases()
    maybeCommit(into: &effects)
    maybeSendTimeoutNow(into: &effects)
  }
}

// MARK: Follower

extension RaftGroup {
  /// The time for which a follower relies on a lease.
  package var followerLeaseDuration: Nanoseconds {
    settings.leaseDuration(promiseMilliseconds: FollowerLeases.promiseMilliseconds)
  }

  /// Takes a lease that the leader of `term` has granted at `index`. It has no effect if the log has grown since.
  package func acceptLease(at index: LogIndex, in term: Term, requestedAt: Instant) {
    guard case .follower(var following) = state, self.term == term, log.lastIndex == index, log.commitIndex == index
    else { return }
    following.leaseExpiry = max(following.leaseExpiry, requestedAt + followerLeaseDuration)
    state = .follower(following)
  }

  /// Returns whether this follower's commit index is known to be the group's latest.
  package func hasFollowerLease(at now: Instant) -> Bool {
    guard case .follower(let following) = state else { return false }
    return max(now, clock) < following.leaseExpiry
  }
}
