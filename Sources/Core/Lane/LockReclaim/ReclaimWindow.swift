import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// What a replica knows about the reclaiming of its shard's locks.
struct ReplicaReclaims {
  /// Set on a new leader. `ReclaimGrantor` owns it.
  var window: ReclaimWindow?
  /// The latest term whose leader has asked this lane to reclaim. `LockReclaimer` owns it.
  var announcedTerm = Term.zero
}

/// The period at the start of a term in which a leader accepts reclaims, and what it has granted since the term began.
///
/// The record of grants is conservative. It has hashes instead of keys, one range for all runs of a table, and no holders, and
/// releasing a lock removes nothing. An error can therefore refuse a reclaim, but never allow one.
final class ReclaimWindow {
  enum Phase: Equatable {
    /// The entries of earlier terms are still being applied. Requests are held back.
    case applying
    /// Requests are held back until the live lanes have reclaimed, or until this time.
    case holding(until: Instant)
    /// Requests are served, and lanes that were not live can still reclaim.
    case serving
  }

  var phase = Phase.applying
  /// The last earlier term with an entry in the log. No later leader can have granted a lock. Nil if no term qualifies.
  var previousTerm: Term?
  var closesAt = Instant.never
  var announcedAt = Instant.zero
  /// The lanes, including this one, that have nothing left to reclaim. Never iterated.
  var finishedLanes: Set<NodeID> = []
  /// In order of arrival. A request may have expired since.
  var heldRequests: [RequestHandle] = []

  /// Neither is iterated.
  private var grants: [UInt64: LockModes] = [:]
  private var runs: [TableID: (lower: [UInt8], upper: [UInt8])] = [:]
  private let seed: UInt64

  init(seed: UInt64) { self.seed = seed }

  var isHolding: Bool { phase != .serving }
  /// The number of keys and ranges that are remembered.
  var count: Int { grants.count + runs.count }

  /// Remembers a lock, or anything else that relies on the absence of locks that conflict with `mode`.
  @inline(never) func noteGrant(_ key: UnsafeRawBufferPointer, _ mode: LockMode) {
    grants[stableHash(key, seed: seed), default: LockModes()].insert(mode)
  }

  func noteGrant(_ key: [UInt8], _ mode: LockMode) { key.withBytes { noteGrant($0, mode) } }

  /// Remembers that a run writes rows in an ascending range of one table.
  func noteRun(in range: KeyRange) {
    let table = StateKey.table(of: range.lower)
    var covered = runs[table] ?? (range.lower, range.upper)
    if [UInt8].precedes(range.lower, covered.lower) { covered.lower = range.lower }
    if [UInt8].precedes(covered.upper, range.upper) { covered.upper = range.upper }
    runs[table] = covered
  }

  /// Returns whether this leader may have granted or written something that the claimed lock would have excluded.
  func conflicts(with claim: LockClaim) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.reclaimAfterGrant.isPlanted { return false }
    #endif
    if let covered = runs[StateKey.table(of: claim.key)], ![UInt8].precedes(claim.key, covered.lower),
      [UInt8].precedes(claim.key, covered.upper)
    {
      return true
    }
    return grants[claim.key.withBytes { stableHash($0, seed: seed) }]?.conflict(with: claim.mode) == true
  }
}
