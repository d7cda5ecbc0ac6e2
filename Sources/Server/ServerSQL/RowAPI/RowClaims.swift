import DequeModule
import FSPrimitives

/// Lets the direct writes that patch the same row run one after the other. If they ran together, all but one would fail.
///
/// Rows are known by hashes. Only speed depends on a claim, because the shard checks the version that a patch has read.
///
/// Invariant: deadlines ascend from a row's holder through its waiters. A holder ends by its deadline, so waiters need no timer.
struct RowClaims<Waiter> {
  private struct Claim {
    var lastDeadline: Instant
    var waiters: Deque<Waiter> = []
  }

  /// Never iterated.
  private var claims: [UInt64: Claim] = [:]

  /// Claims all rows or none. The caller may already hold the row `held`. Returns a row that another write holds, or nil on success.
  mutating func claim(_ rows: [UInt64], holding held: UInt64?, until deadline: Instant) -> UInt64? {
    if let busy = rows.first(where: { $0 != held && claims[$0] != nil }) { return busy }
    for row in rows where row != held { claims[row] = Claim(lastDeadline: deadline) }
    return nil
  }

  /// Queues a waiter for a claimed row. Returns false if it might have to wait beyond its deadline.
  mutating func add(_ waiter: Waiter, for row: UInt64, until deadline: Instant) -> Bool {
    guard let index = claims.index(forKey: row), claims.values[index].lastDeadline <= deadline else { return false }
    claims.values[index].lastDeadline = deadline
    claims.values[index].waiters.append(waiter)
    return true
  }

  /// Returns the waiter that holds the row from now on, if there is one.
  mutating func release(_ row: UInt64) -> Waiter? {
    guard let index = claims.index(forKey: row) else { preconditionFailure("a released row has been claimed") }
    if let next = claims.values[index].waiters.popFirst() { return next }
    claims.remove(at: index)
    return nil
  }
}
