import FSRaft
import FSTables

// Every node has a `Replica` of every shard, with its term and vote, for as long as the shard exists. Only members have
// the rows (Docs/Decisions/0028). A replica without rows is a *placeholder*: Raft treats it like any other replica, but
// it applies nothing.
//
//     created for a split ─► placeholder ── its parent applies the split locally ────────► has the rows
//                              ▲  └─── as a member, it requests and installs a snapshot ──►   │
//                              └────── a leader reports that it is no longer a member ◄───────┘
//
// A removed replica may be left with entries that it does not know to be committed. No leader replicates to it any
// more, so they would pin the lane's log forever. It cannot simply discard them, because its votes must still account
// for what it has acknowledged. Instead, it requests a snapshot, and the leader offers a former member an *empty
// snapshot*: a committed position without rows. If the replica's log leads up to that position, its entries are
// committed and skipped. Otherwise the empty snapshot is installed like any other, and the log restarts there.

extension SnapshotOffer {
  /// Creates the offer of an empty snapshot that ends at `mark`.
  init(emptyAt mark: SnapshotMark, isHeldByAll: Bool) {
    var record = ReplicaRecord(
      appliedIndex: mark.position.index, appliedTerm: mark.position.term, totals: ShardTotals(),
      configurationIndex: mark.configurationIndex, configuration: mark.configuration, hardState: HardState())
    record.isPlaceholder = true
    self.init(id: isHeldByAll ? 0 : 1, record: record, entries: 0, bytes: 0)
  }

  /// Whether the snapshot is only a log position, for a former member.
  package var isEmpty: Bool { record.isPlaceholder }
  /// Whether all members have the last entry of an empty snapshot. Its ID says so, because it identifies no transfer.
  var isHeldByAll: Bool { id == 0 }
}

extension RaftGroup.FollowerStatus {
  /// Whether the follower has confirmed that it has the state in a checkpoint. The capacity levels that reject entries
  /// carry no such information.
  package var hasState: Bool {
    ackedSentAt > .zero && (capacity == .ample || capacity == .scarce || capacity == .applying)
  }
}

extension Member {
  package init(_ initialVoter: InitialPlacement.InitialVoter) {
    self.init(node: initialVoter.node, incarnation: initialVoter.incarnation)
  }

  package var initialVoter: InitialPlacement.InitialVoter {
    InitialPlacement.InitialVoter(node: node, incarnation: incarnation)
  }
}
