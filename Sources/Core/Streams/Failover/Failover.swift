// Automatic failover (Docs/Decisions/0118).
//
// The primary acknowledges writes and serves linearizable reads only under a lease. Its system leader renews the lease in two
// independent ways (`LeaseRenewer`), and every other lane copies it from there (`LeaseFollower`).
//
//                 renew ─────────────► standby ── reads, and claims ──┐
//     primary ──┤                                                     ▼
//                 compare-and-set ──────────────────────────────► witness's record
//
// The witness is an ordinary cluster that stores one row (`WitnessRecord`). A successful compare-and-set is its grant, so a row
// whose etag has not changed for a whole lease proves that all its leases have expired. The witness therefore needs no clock, and
// forgets nothing in a restart.
//
// A standby that sees neither kind of renewal for that long becomes a candidate, which is durable and stops its grants. It then
// claims the next epoch in the row, which stops those of the witness (`PromotionCandidate`). The epoch is the link's term.
//
// # Invariants
//
// 1. Except after a switchover's fence, a cluster becomes the primary only after its claim, and after every lease of an earlier
//    epoch has expired.
// 2. When the primary requests a lease, either the lag is within `maxDataLoss`, or the grant itself marks the standby as behind.
// 3. A standby that is marked as behind never promotes itself. With 2, the lost writes span at most `maxDataLoss` and one lease.
// 4. A claim is undone only by its own cluster, after that cluster has durably abandoned the attempt.

import FSAPI
import FSEncoding
import FSPrimitives
import FSTables

/// Starts the work that the link's record calls for, and serves the calls about the lease.
package final class Failover {
  private let lane: Lane
  private let router: RequestRouter
  private let client: ShardClient
  private let witness: WitnessClient
  private let grantor: LeaseGrantor
  private let follower: LeaseFollower

  private var tenure: FailoverTenure?

  /// The pause between two renewals, and between two reads of the witness.
  static let interval = Nanoseconds.milliseconds(500)
  /// The pause while clients are waiting for a primary.
  static let urgentInterval = Nanoseconds.milliseconds(100)
  /// The time after which a grantor regards a lease as expired. It allows for 10 % of drift between two clocks, as Raft does.
  static let expiryWait = Nanoseconds(FailoverRecord.leaseTime.rawValue / 90 * 100)

  package init(lane: Lane, router: RequestRouter, runner: LinkRunner) {
    self.lane = lane
    self.router = router
    client = runner.client
    witness = runner.witness
    grantor = LeaseGrantor(lane: lane, runner: runner)
    follower = LeaseFollower(lane: lane, client: runner.client)
  }

  /// Why the standby could not take over now, or why the lease has only one grantor. Nil unless this lane leads the system shard.
  package var problem: String? { tenure.flatMap { $0.isCurrent ? $0.problem : nil } }

  /// Called at the end of each turn if the cluster has ever been linked.
  package func work(_ record: LinkRecord) {
    guard let settings = record.failover, let peer = record.peer else { return }
    follower.start()
    guard lane.leadsCatalog, tenure?.isCurrent != true else { return }
    let new = FailoverTenure(record, settings, peer, lane: lane, client: client, witness: witness)
    tenure = new
    grantor.assumeGrant(in: new.term)
    if let candidacy = settings.candidacy {
      lane.tasks.soon(PromotionCandidate(new, candidacy, grantor: grantor).step)
    } else if record.phase.holdsLease {
      lane.tasks.soon(LeaseRenewer(new).start)
    } else if record.phase != .promoting {
      lane.tasks.soon(PrimaryMonitor(new, grantor: grantor).step)
    }
  }

  /// Serves a call that has been routed to this leader of the system shard.
  package func handle(_ handle: RequestHandle, _ call: LeaseCall) {
    switch call {
    // A lease remains valid after a change of leader, so the leadership needs no confirmation.
    case .share: router.finish(handle, Reply(outcome: .result, body: lane.lease.encoded(at: lane.now)))
    case .status: router.finish(handle, Reply(outcome: .result, body: statusJSON()))
    case .renew(let term, let isEnforced):
      guard let request = router.detach(handle) else { return }
      grantor.renew(term: term, isEnforced: isEnforced, until: request.deadline) { [router] reply in
        router.finish(handle, reply)
      }
    }
  }

  private func statusJSON() -> [UInt8] {
    guard let settings = lane.catalog.link?.failover else { return Array("null".utf8) }
    let isChecked = tenure.map { $0.isCurrent && $0.hasCheckedWitness } ?? false
    let state =
      switch settings.stage {
      case .starting: "starting"
      case .stopping: "stopping"
      case .active: problem != nil ? "degraded" : isChecked ? "ready" : "starting"
      }
    var json = JSONObjectWriter()
    json.add("state", state)
    json.add("witness", settings.witness.clusterID)
    json.add("witness_endpoints", settings.witness.endpoints)
    json.add("max_data_loss_ms", UInt64(settings.maxDataLoss.wholeMilliseconds))
    if !lane.catalog.rejectsClientWrites {
      json.add("lease_ms", UInt64((lane.lease.expiry - lane.now).wholeMilliseconds))
    }
    json.add("problem", problem)
    return json.finish()
  }
}
