import FSSQLPlanner
import FSSQLTypes
import Synchronization

/// The idle instances of one plan. Any session may borrow one for an `Execution`, which returns it (Docs/Decisions/0372).
///
/// A plan thus has as many instances as have run at the same time, however many sessions have prepared it.
package final class OperatorPool: @unchecked Sendable {
  /// What the pools of one statement have in common.
  package final class Group: @unchecked Sendable {
    /// Called on any thread after `byteCount` has changed. It must be set before the group is shared.
    package var onChange: (@Sendable () -> Void)?
    private let bytes = Atomic(0)
    private let closed = Atomic(false)

    package init() {}

    /// An estimate of the memory of all instances, whether idle or borrowed, in bytes.
    package var byteCount: Int { bytes.load(ordering: .relaxed) }
    /// Whether nothing pays for that memory any more. The pools then keep no instance that is returned.
    package var isClosed: Bool { closed.load(ordering: .sequentiallyConsistent) }

    package func add(bytes more: Int) {
      bytes.add(more, ordering: .relaxed)
      onChange?()
    }

    /// The caller then empties each pool with `removeIdle`.
    package func close() { closed.store(true, ordering: .sequentiallyConsistent) }
  }

  package let statement: StatementPlan
  private let group: Group
  /// The instance that was returned last, retained. Most executions need only this one, and so take no lock.
  private let latest = Atomic<Unmanaged<CompiledPlan>?>(nil)
  private let others = SessionMutex([Idle]())

  /// An idle instance refers to no session, so it may move to another thread.
  private struct Idle: @unchecked Sendable {
    let instance: CompiledPlan
  }

  private static var idleMax: Int { 64 }

  package init(_ statement: StatementPlan, in group: Group) {
    self.statement = statement
    self.group = group
  }

  deinit { latest.load(ordering: .acquiring)?.release() }

  /// Returns an idle instance, or compiles one. The caller passes it to `Execution.init` or to `keep`.
  package func take(_ environment: any ExecutionEnvironment) throws -> CompiledPlan {
    try latest.exchange(nil, ordering: .acquiring)?.takeRetainedValue() ?? takeAnother(environment)
  }

  @inline(never) private func takeAnother(_ environment: any ExecutionEnvironment) throws -> CompiledPlan {
    if let idle = others.withLock({ $0.popLast() }) { return idle.instance }
    let instance = try CompiledPlan(statement, environment)
    recount(instance)
    return instance
  }

  /// Takes back an instance that `take` has returned.
  package func keep(_ instance: CompiledPlan) {
    precondition(instance.isIdle, "a pool has only idle instances")
    if instance.countedBytes != instance.byteCount { recount(instance) }
    let earlier = latest.exchange(.passRetained(instance), ordering: .sequentiallyConsistent)
    if let earlier { keepAnother(earlier.takeRetainedValue()) }
    if group.isClosed { removeIdle() }
  }

  @inline(never) private func keepAnother(_ instance: CompiledPlan) {
    let idle = Idle(instance: instance)
    let isKept = others.withLock { others in
      guard others.count < Self.idleMax else { return false }
      others.append(idle)
      return true
    }
    if !isKept { group.add(bytes: -instance.countedBytes) }
  }

  private func recount(_ instance: CompiledPlan) {
    group.add(bytes: instance.byteCount - instance.countedBytes)
    instance.countedBytes = instance.byteCount
  }

  /// Frees the idle instances of a closed group.
  @inline(never) package func removeIdle() {
    latest.exchange(nil, ordering: .sequentiallyConsistent)?.release()
    _ = others.withLock { exchange(&$0, with: []) }
  }
}
