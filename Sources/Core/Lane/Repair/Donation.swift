import FSPrimitives
import FSRaft

// After a loss of quorum, the survivor with the longest log is elected. That can be a former member, which has no rows. Usually
// it sends its entries to a survivor that has the rows, and transfers leadership. If it has released those entries, the rows
// take precedence over the log (Docs/Decisions/0111):
//
//     the leader requests snapshots from its followers ─► it picks the most advanced offer ─► it installs those rows as the
//       state at its own applied index ─► it sends ordinary snapshots to all followers, including the donor
//
// The entries between the donor's state and the leader's applied index are lost, like those that only the lost nodes had. Raft
// is not involved: no log is truncated, and no commit index moves back.

/// A follower's applied index, as its offer to donate a snapshot shows it.
struct DonorOffer {
  let node: NodeID
  let appliedIndex: LogIndex
}

/// The conditions under which a leader takes its rows from a follower.
enum Donation {
  /// Returns the followers that have rows, or none unless the shard can continue only from the rows of one of them.
  ///
  /// - No command may follow the applied index, which must precede the recovery. So no write since the recovery is lost, and no
  ///   command is applied to a state that lacks its predecessors.
  /// - Every other member must need a snapshot. So none has the log from which it could derive another state as the next leader.
  static func donors(for replica: Replica) -> [NodeID] {
    let raft = replica.raft
    guard replica.isLeader, replica.isPlaceholder, Generation(of: replica.appliedTerm) < Generation(of: raft.term)
    else {
      return []
    }
    let unapplied = replica.appliedIndex.next.rawValue..<raft.lastIndex.next.rawValue
    let kinds = unapplied.lazy.map { raft.entry(at: LogIndex($0))?.kind }
    guard kinds.allSatisfy({ $0 == .noop || $0 == .configuration }) else { return [] }
    let members = raft.followers.filter { raft.configuration.contains($0.member) }
    guard members.allSatisfy(\.awaitsSnapshot) else { return [] }
    let holders = members.filter { follower in
      follower.capacity != .restoring || !replica.sending.needs.contains { $0.node == follower.member.node }
    }
    return holders.map(\.member.node)
  }

  /// Returns whether a follower may send its rows to `node`, which has applied the log through `position`. A follower whose log
  /// has that position would not install the leader's snapshot afterwards.
  static func mayDonate(_ replica: Replica, to node: NodeID, at position: LogPosition) -> Bool {
    replica.raft.leader?.node == node && Generation(of: position.term) < Generation(of: replica.raft.term)
      && replica.raft.wantsSnapshot(endingAt: position) && !replica.receiving.hasIncoming
  }

  /// Records an offer. Once all donors have made one, returns the most advanced offer with the leader's position in the log.
  static func accept(_ offer: SnapshotOffer, from node: NodeID, for replica: Replica) -> SnapshotOffer? {
    let donors = donors(for: replica)
    guard donors.contains(node), !replica.receiving.hasIncoming else { return nil }
    replica.receiving.donorOffers.removeAll { $0.node == node || !donors.contains($0.node) }
    replica.receiving.donorOffers.append(DonorOffer(node: node, appliedIndex: offer.record.appliedIndex))
    let offers = replica.receiving.donorOffers
    guard offers.count == donors.count, offers.allSatisfy({ $0.appliedIndex <= offer.record.appliedIndex }) else {
      return nil
    }
    let own = replica.record
    var accepted = offer
    accepted.record.appliedIndex = own.appliedIndex
    accepted.record.appliedTerm = own.appliedTerm
    accepted.record.configurationIndex = own.configurationIndex
    accepted.record.configuration = own.configuration
    return accepted
  }
}
