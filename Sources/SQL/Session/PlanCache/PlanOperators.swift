import FSSQLExecutor
import FSSQLPlanner
import FSSQLTypes
import Synchronization

/// The compiled operators of one plan, and its copies for the leaves that executions have selected (Docs/Decisions/0372).
///
/// While the plan is in the `PlanCache`, all its statements use the same object, and the cache pays for it. Otherwise the object belongs
/// to one statement, whose session pays. It only grows until it is closed, and each statement then continues with a new one of its own.
final class PlanOperators: Sendable {
  /// The pools of the plan's copies (Docs/Decisions/0205).
  private struct Leaves {
    /// Nil where the original plan is used after all.
    var pools: [OperatorPool?] = []
    /// For each of `pools`, the result of `LeafRoutes.findPartitions`. The lists have equal lengths, and ascend. A binary search
    /// takes a fraction of the time that hashing one does.
    var selectors: [OID] = []

    /// Returns the position that the pool for `partitions` has, or would have.
    func locate(_ partitions: [OID]) -> (position: Int, isFound: Bool) {
      var low = 0
      var high = pools.count
      while low < high {
        let middle = (low + high) / 2
        let start = middle * partitions.count
        guard let first = partitions.indices.first(where: { selectors[start + $0] != partitions[$0] }) else {
          return (middle, true)
        }
        if selectors[start + first] < partitions[first] { low = middle + 1 } else { high = middle }
      }
      return (low, false)
    }
  }

  /// The pool of the plan itself.
  let root: OperatorPool
  let group = OperatorPool.Group()
  private let leaves = SessionMutex(Leaves())
  private let used = Atomic(false)

  /// An estimate of a copy without its operators, in bytes.
  private static var copyBytes: Int { 2_048 }
  /// The copies are discarded when there are this many, or when all operators take this many bytes.
  private static var copiesMax: Int { 2_048 }
  private static var bytesMax: Int { 8 << 20 }

  init(_ plan: StatementPlan) { root = OperatorPool(plan, in: group) }

  /// The approximate memory apart from the plan, in bytes.
  var byteCount: Int { group.byteCount }
  var isClosed: Bool { group.isClosed }

  func noteUse() { used.store(true, ordering: .relaxed) }
  /// Returns whether a statement has started since the last call.
  func resetUse() -> Bool { used.exchange(false, ordering: .relaxed) }

  /// Returns the pool of the copy for some partitions, or nil if the plan itself is better. `copy` makes that copy if necessary.
  func pool(for partitions: [OID], copy: () throws -> StatementPlan?) rethrows -> OperatorPool? {
    let known = leaves.withLock { leaves -> OperatorPool?? in
      let place = leaves.locate(partitions)
      return place.isFound ? .some(leaves.pools[place.position]) : nil
    }
    return try known ?? add(copy().map { OperatorPool($0, in: group) }, for: partitions)
  }

  /// Another session may have added the same copy meanwhile.
  @inline(never) private func add(_ new: OperatorPool?, for partitions: [OID]) -> OperatorPool? {
    let (pool, count) = leaves.withLock { leaves -> (OperatorPool?, Int) in
      let place = leaves.locate(partitions)
      guard !place.isFound else { return (leaves.pools[place.position], leaves.pools.count) }
      guard !group.isClosed else { return (new, 0) }
      leaves.selectors.insert(contentsOf: partitions, at: place.position * partitions.count)
      leaves.pools.insert(new, at: place.position)
      return (new, leaves.pools.count)
    }
    if count > Self.copiesMax || byteCount > Self.bytesMax { close() }
    if pool === new { group.add(bytes: Self.copyBytes) }
    return pool
  }

  /// Frees the copies and all idle instances. Those that are running are freed when their executions end.
  func close() {
    group.close()
    root.removeIdle()
    let removed = leaves.withLock { exchange(&$0, with: Leaves()).pools }
    for pool in removed { pool?.removeIdle() }
  }
}
