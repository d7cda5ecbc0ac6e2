import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Divides the pinned snapshots and the bookmarks between roles, on the leader of the system shard.
///
/// Both are replicated, but the shares are tested before a command is proposed. Applying a command therefore needs no access policy,
/// and enforces only the capacity, as every release does.
///
/// Invariant: an admitted command is in `proposed` until it has been applied or dropped, even if its request has ended.
package final class RetentionAdmission {
  private enum Resource { case pins, bookmarks }

  private struct Claim {
    let resource: Resource
    let claimant: Claimant
    var barrier: WriteBarrier
  }

  private let lane: Lane
  private var proposed: [Claim] = []
  /// The term in which those commands were admitted.
  private var term: Term?

  private static let pinLimit = PoolLimit(
    "pinned-snapshots", unit: "pinned snapshots", shared: TableLimits.pinsMax - 2 * 6, reserved: 6)
  /// The system's reserve has space for all replication slots, and for backups.
  private static let bookmarkLimit = PoolLimit(
    "subscriptions", unit: "bookmarks", shared: Subscription.countMax - 2 * 96, reserved: 96)

  package init(lane: Lane) { self.lane = lane }

  package var pins: FairPool { FairPool(Self.pinLimit, holders: lane.catalog.pins.map { claimant(owner: $0.owner) }) }

  package var bookmarks: FairPool {
    FairPool(Self.bookmarkLimit, holders: lane.catalog.subscriptions.map { claimant(of: $0.name, owner: $0.owner) })
  }

  /// Admits a pin that is about to be proposed. Throws `too-large` at the owner's share, or `overloaded` if a retry may succeed.
  package func admitPin(owner: String) throws(Rejection) {
    try admit(
      .pins, to: pins, for: claimant(owner: owner),
      remedy: "Release one, or read the feeds with `snapshot=true` that are open.")
  }

  /// Like `admitPin`, for a command that may create a bookmark.
  package func admit(_ command: SubscriptionCommand) throws(Rejection) {
    let name: String
    let owner: String
    switch command {
    case .create(let created, _, let user, _):
      name = created
      owner = user
    case .renew(let table, _, _, let user, let coversDatabase):
      name = Subscription.temporaryName(for: table, coversDatabase: coversDatabase)
      owner = user ?? ""
    case .acknowledge, .drop, .move, .redirect, .narrow, .retain, .release, .replace, .retire, .recordBackup: return
    }
    guard lane.catalog.subscription(named: name) == nil else { return }
    try admit(
      .bookmarks, to: bookmarks, for: claimant(of: name, owner: owner),
      remedy:
        "Drop one, or watch fewer tables. The bookmark of a feed or a watch ends a few minutes after its last use.")
  }

  private func admit(_ resource: Resource, to applied: FairPool, for claimant: Claimant, remedy: String)
    throws(Rejection)
  {
    guard applied.allows(claimant) else {
      // This lane may have yet to learn that the role can use a reserve, so a role that holds nothing should retry.
      let code: Rejection.Code = applied.held(by: claimant) == 0 ? .overloaded : .tooLarge
      throw Rejection(code, applied.rejection(of: claimant, ErrorCode(code), remedy: remedy).detail)
    }
    removeAppliedClaims()
    var pool = applied
    for claim in proposed where claim.resource == resource { pool.add(1, for: claim.claimant) }
    // Some of these claims may fail, or be counted twice, so this rejection is not final.
    guard pool.allows(claimant) else {
      throw Rejection(.overloaded, "Too many \(pool.limit.unit) are being created at once. Retry.")
    }
    let barrier = WriteBarrier(batch: lane.system.proposals.finishedBatches + 1)
    proposed.append(Claim(resource: resource, claimant: claimant, barrier: barrier))
  }

  private func removeAppliedClaims() {
    let system = lane.system
    var allWrites = system.proposals.unlockedWrites
    if term != system.raft.term || system.hasPassed(&allWrites) { proposed = [] }
    term = system.raft.term
    for var claim in exchange(&proposed, with: []) {
      if !system.hasPassed(&claim.barrier) { proposed.append(claim) }
    }
  }

  private func claimant(owner: String) -> Claimant {
    owner == LinkRecord.subscription ? .system : lane.roles.backupClaimant(owner)
  }

  private func claimant(of bookmark: String, owner: String) -> Claimant {
    if Subscription.isSlotName(bookmark) { return .slots }
    // A backup needs the temporary bookmark of all tables, of which there is only one.
    if bookmark == LinkRecord.subscription || bookmark == Subscription.temporaryName(for: nil) { return .system }
    return owner.isEmpty ? .unownedFeeds : claimant(owner: owner)
  }
}
