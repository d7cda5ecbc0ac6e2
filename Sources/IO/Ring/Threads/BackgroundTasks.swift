/// Runs blocking work that the ring has no operation for, and returns the outcomes to the ring's thread.
///
///     tasks.start(name: "resolver", { … }, orElse: { reason in … })
///     … for outcome in tasks.complete(completion.result) …    // when the ring returns `token`
///
/// Each task runs on its own detached thread and cannot be cancelled. A stuck task delays neither other tasks, nor the
/// disk threads of an emulated ring, nor the exit of the process. The caller must limit `count`.
///
/// **Invariants.** Each task has exactly one outcome. Only the ring's thread calls the methods.
package final class BackgroundTasks<Outcome: Sendable> {
  private let queue: MessageQueue<Outcome>
  private var isPolling = false
  /// The number of tasks whose outcome has not been taken.
  package private(set) var count = 0

  /// Reports finished tasks as a completion with `token`. Throws if no descriptor is free.
  package init(ring: Ring, token: UInt64) throws(SystemError) { queue = try MessageQueue(ring: ring, token: token) }

  /// Starts `work` on a thread with this name. If no thread can be created, `failure` turns the reason into the task's outcome.
  package func start(name: String, _ work: @escaping @Sendable () -> Outcome, orElse failure: (String) -> Outcome) {
    let finish = expect()
    do throws(SystemError) { try DetachedThread.start(name: name) { finish(work()) } } catch {
      finish(failure("\(error)"))
    }
  }

  /// Counts a task that runs on the caller's own thread, which must call the result exactly once.
  package func expect() -> @Sendable (Outcome) -> Void {
    count += 1
    poll()
    return { [sender = queue.sender] in sender.send($0) }
  }

  /// Takes the outcomes of the finished tasks. There may be none.
  package func complete(_ result: Int32) -> [Outcome] {
    isPolling = false
    let outcomes = queue.take(result)
    count -= outcomes.count
    poll()
    return outcomes
  }

  private func poll() {
    guard count > 0, !isPolling else { return }
    isPolling = true
    queue.poll()
  }
}
