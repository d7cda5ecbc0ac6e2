// Leadership transfer.
//
//     requested ── target durable through the last entry ── timeoutNow ── vote request in the next term: step down
//         │                                                     │
//         └───────────────── transferTimeout ───────────────────┴── accept proposals again
//
// After a timeout, the lease remains valid only if TimeoutNow was not sent.

import FSPrimitives

struct Transfer: Equatable, Sendable {
  let target: Member
  let deadline: Instant
  var isSent = false
}

extension RaftGroup {
  /// Starts a transfer if this replica is the leader, the target is another voter, and no transfer is in progress.
  func handleTransferRequested(_ target: Member, into effects: inout RaftEffects) {
    guard let leadership, leadership.transfer == nil, target != me, configuration.voters.contains(target) else {
      return
    }
    wakeLeader()
    self.leadership?.transfer = Transfer(target: target, deadline: clock + settings.transferTimeout)
    if isCatchingUp(target), let i = progresses.position(of: target) { sendAppends(i, into: &effects) }
    endLeases()
    maybeSendTimeoutNow(into: &effects)
  }

  /// Sends TimeoutNow once the target has the whole log, and no follower has a lease. From then on, another leader may be elected at any time.
  func maybeSendTimeoutNow(into effects: inout RaftEffects) {
    guard let leadership, let transfer = leadership.transfer, !transfer.isSent, !hasLeaseHolders,
      progress(of: transfer.target)?.match == log.lastIndex
    else { return }
    self.leadership?.transfer?.isSent = true
    self.leadership?.leaseEnded = true
    send(.timeoutNow(target: transfer.target), to: transfer.target, into: &effects)
  }

  func abandonTransfer(into effects: inout RaftEffects) {
    guard let transfer = leadership?.transfer else { return }
    leadership?.transfer = nil
    effects.changes.append(.transferAbandoned(transfer.target))
    if isExcluded { becomeFollower(in: term, leader: nil, into: &effects) }
  }
}
