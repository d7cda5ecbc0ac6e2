// Snapshots: what a group has to know of them. Who makes them, sends them and puts them in place of a state is the caller.
//
//     leader                                          follower
//     entriesGone ─► member awaits a snapshot    …    wantsSnapshot? ─► (the state is there, durably)
//                                                     snapshotInstalled ─► the log begins anew, persist order
//     match has moved ─► probe behind it         ◄──  persisted ─► acknowledges the snapshot's last entry
//
// A snapshot holds only what is committed, so it is right whoever sent it, and however late it comes. It may be of no use any
// more: when the log has its last entry, by that entry's term, the log has all before it too.

import Primitives

extension RaftGroup {
  /// The members that get no further without a snapshot, and through where they have the log; empty at anybody but the leader.
  package var membersAwaitingSnapshot: [(member: Member, match: LogIndex)] {
    progresses.filter(\.isToGetSnapshot).map { ($0.member, $0.match) }
  }

  /// At the leader: it is a member, or one that has left and is still needed.
  package func getsSnapshots(_ node: NodeID) -> Bool {
    progresses.contains { $0.member.node == node && $0.getsSnapshots }
  }

  package var isAnyoneAwaitingSnapshot: Bool {
    progresses.contains(where: \.isToGetSnapshot)
  }

  /// Those who answer are no quorum without somebody who awaits a snapshot: nothing is committed before it has that.
  package var needsSnapshotToCommit: Bool {
    guard isAnyoneAwaitingSnapshot else { return false }
    func isQuorum(_ counts: (Progress) -> Bool) -> Bool {
      let others = progresses.filter { $0.answeredSentAt + settings.quorumTimeout >= clock && counts($0) }.map(\.member)
      return configuration.outcome(granted: [me] + others, refused: []) == .won
    }
    return !isQuorum { !$0.awaitsSnapshot } && isQuorum { _ in true }
  }

  /// The smallest index through which a follower has the log that answered lately and needs no snapshot; nil without one.
  package var matchOfLive: LogIndex? {
    let since = settings.quorumTimeout
    return
      progresses
      .filter { !$0.awaitsSnapshot && $0.leftAt == nil }
      .filter { $0.answeredSentAt > .zero && $0.answeredSentAt + since >= clock }
      .map(\.match).min()
  }

  /// Whether this replica gets further by a snapshot that ends with this entry.
  package func wantsSnapshot(endingAt position: LogPosition) -> Bool {
    !isLeader && position.index > log.commitIndex && position.term <= term
      && (position.index > log.lastIndex || log.term(at: position.index) != position.term)
  }

  func handleGone(_ order: LoadOrder) {
    answering.removeAll { $0.order == order }
    guard let i = progresses.firstIndex(where: { $0.load == order }) else { return }
    progresses[i].load = nil
    // An acknowledgement may have come meanwhile: then something else comes next.
    let next = progresses[i].next
    guard order.from == next || order.from == next.previous else { return }
    progresses[i].needsSnapshot()
  }

  /// A log that has a committed entry, by its term, has all before it too, as every leader's log does: the leader did not know how much
  /// of it is here, and thought that only a snapshot would help.
  func handleKnownCommitted(_ position: LogPosition, into effects: inout RaftEffects) {
    guard case .follower(var following) = state, position.index > log.commitIndex, position.index <= log.lastIndex,
      log.term(at: position.index) == position.term
    else { return }
    following.verified = max(following.verified, position.index)
    following.owesAcknowledgement = true
    state = .follower(following)
    commit(through: position.index, into: &effects)
    maybeAcknowledge(into: &effects)
  }

  /// Entries behind the snapshot that the log may hold are of another history, as it lacks the snapshot's last one.
  func handleInstalled(_ mark: SnapshotMark, into effects: inout RaftEffects) {
    // Who had lost its log has heard of no election since.
    if mark.position.term > term { becomeFollower(in: mark.position.term, leader: nil, into: &effects) }
    precondition(wantsSnapshot(endingAt: mark.position), "a snapshot that is of use")
    precondition(mark.configurationIndex <= mark.position.index, "the configuration is of the snapshot")
    log.restart(at: mark.position, order: lastOrder + 1)
    adoptConfiguration(of: mark)
    (unsavedInstalled, beginsAnew, remains) = (mark.position, nil, [])
    noticeRemoval(into: &effects)
    guard case .follower(var following) = state else { return }
    following.verified = mark.position.index
    following.owesAcknowledgement = true
    state = .follower(following)
  }

  private func adoptConfiguration(of mark: SnapshotMark) {
    var adopted = ConfigurationAt(index: mark.configurationIndex, configuration: mark.configuration)
    #if PLANTED_BUGS
      if PlantedBug.snapshotWithoutConfiguration.isPlanted { adopted.configuration = configuration }
    #endif
    configurations = [adopted]
    configurationChanged()
  }
}
