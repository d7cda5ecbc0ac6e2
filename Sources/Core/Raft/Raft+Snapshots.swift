// Raft's part of snapshot transfer. The caller creates, sends and installs the snapshots.
//
//     leader                                          follower
//     entriesGone ─► member awaits a snapshot    …    wantsSnapshot? ─► (the state is stored durably)
//                                                     snapshotInstalled ─► log restarts, persist request
//     match advanced ─► probe after it           ◄──  persisted ─► acknowledges the snapshot's last entry
//
// A snapshot holds only committed state, so it is valid regardless of who sent it or how late it arrives. It may no
// longer be needed: a log that has the snapshot's last index and term also has all earlier entries.

import FSPrimitives

extension RaftGroup {
  /// The members that need a snapshot, with their match indexes; empty on a non-leader.
  package var membersAwaitingSnapshot: [(member: Member, match: LogIndex)] {
    progresses.filter(\.shouldSendSnapshot).map { ($0.member, $0.match) }
  }

  /// On the leader, returns whether `node` is a member, or a former member that is still needed.
  package func getsSnapshots(_ node: NodeID) -> Bool {
    progresses.contains { $0.member.node == node && $0.getsSnapshots }
  }

  package var hasFollowerAwaitingSnapshot: Bool {
    progresses.contains(where: \.shouldSendSnapshot)
  }

  /// Whether the responsive members form a quorum only with one that awaits a snapshot, so that commits are blocked
  /// until it is installed.
  package var needsSnapshotToCommit: Bool {
    guard hasFollowerAwaitingSnapshot else { return false }
    func isQuorum(_ counts: (Progress) -> Bool) -> Bool {
      let others = progresses.filter { $0.ackedSentAt + settings.quorumTimeout >= clock && counts($0) }.map(\.member)
      return configuration.outcome(granted: [me] + others, rejected: []) == .won
    }
    return !isQuorum { !$0.awaitsSnapshot } && isQuorum { _ in true }
  }

  /// The minimum match index of the followers that replied recently and need no snapshot; nil if there are none.
  package var minLiveMatchIndex: LogIndex? {
    let since = settings.quorumTimeout
    return
      progresses
      .filter { !$0.awaitsSnapshot && $0.removedSince == nil }
      .filter { $0.ackedSentAt > .zero && $0.ackedSentAt + since >= clock }
      .map(\.match).min()
  }

  /// Returns whether a snapshot ending at `position` would advance this replica.
  package func wantsSnapshot(endingAt position: LogPosition) -> Bool {
    !isLeader && position.index > log.commitIndex && position.term <= term
      && (position.index > log.lastIndex || log.term(at: position.index) != position.term)
  }

  func handleGone(_ request: LoadRequest) {
    repairLoads.removeAll { $0.request == request }
    guard let i = progresses.firstIndex(where: { $0.load == request }) else { return }
    progresses[i].load = nil
    // An acknowledgement may have changed the next index in the meantime.
    let next = progresses[i].next
    guard request.from == next || request.from == next.previous else { return }
    progresses[i].needsSnapshot()
  }

  /// Commits through `position` if the log has that entry, and therefore all earlier ones. The leader offered a
  /// snapshot only because it did not know how much of the log this follower has.
  func handleKnownCommitted(_ position: LogPosition, into effects: inout RaftEffects) {
    // A former member does not hear of later elections in any other way.
    if position.term > term { becomeFollower(in: position.term, leader: nil, into: &effects) }
    guard case .follower(var following) = state, position.index > log.commitIndex, position.index <= log.lastIndex,
      log.term(at: position.index) == position.term
    else { return }
    following.verified = max(following.verified, position.index)
    following.owesAcknowledgement = true
    state = .follower(following)
    commit(through: position.index, into: &effects)
    maybeAcknowledge(into: &effects)
  }

  /// Restarts the log after an installed snapshot. The log lacks the snapshot's last entry, so any later entries belong
  /// to another history.
  func handleInstalled(_ mark: SnapshotMark, into effects: inout RaftEffects) {
    // A replica that lost its log may have missed later elections.
    if mark.position.term > term { becomeFollower(in: mark.position.term, leader: nil, into: &effects) }
    precondition(wantsSnapshot(endingAt: mark.position), "an installed snapshot must advance the log")
    precondition(mark.configurationIndex <= mark.position.index, "the configuration must be from the snapshot")
    // The snapshot's configuration may not allow this replica to campaign.
    if role != .follower { becomeFollower(in: term, leader: nil, into: &effects) }
    log.restart(at: mark.position, request: lastPersistID + 1)
    installConfiguration(of: mark)
    (unsavedInstalled, pendingRestart, salvagedEntries) = (mark.position, nil, [])
    noticeRemoval(into: &effects)
    guard case .follower(var following) = state else { return }
    following.verified = mark.position.index
    following.owesAcknowledgement = true
    state = .follower(following)
  }

  private func installConfiguration(of mark: SnapshotMark) {
    var adopted = ConfigurationAt(index: mark.configurationIndex, configuration: mark.configuration)
    #if PLANTED_BUGS
      if PlantedBug.snapshotWithoutConfiguration.isPlanted { adopted.configuration = configuration }
    #endif
    configurations = [adopted]
    configurationChanged()
  }
}
