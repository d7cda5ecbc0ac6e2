import Glibc

/// Runs blocking work that the ring has no operation for, and returns the outcomes to the ring's thread.
///
///     tasks.start({ … }, orElse: { reason in … })
///     … for outcome in tasks.complete(completion.result) …    // when the ring returns `token`
///
/// Each task runs on its own detached thread and cannot be cancelled. A stuck task delays neither other tasks, nor the
/// disk threads of an emulated ring, nor the exit of the process. The caller must limit `count`.
///
/// **Invariants.** Each task has exactly one outcome. Only the ring's thread calls the methods.
package final class BackgroundTasks<Outcome: Sendable> {
  private let ring: Ring
  private let token: UInt64
  private let mailbox: Mailbox<Outcome>
  private var isPolling = false
  /// The number of tasks whose outcome has not been taken.
  package private(set) var count = 0

  /// Reports finished tasks as a completion with `token`. Throws if no descriptor is free.
  package init(ring: Ring, token: UInt64) throws(SystemError) {
    self.ring = ring
    self.token = token
    mailbox = Mailbox<Outcome>(try WakeUp())
  }

  /// Starts `work`. If no thread can be created, `failure` turns the reason into the task's outcome.
  package func start(_ work: @escaping @Sendable () -> Outcome, orElse failure: (String) -> Outcome) {
    let mailbox = self.mailbox
    let code = DetachedThread({ mailbox.put(work()) }).start()
    if code != 0 { mailbox.put(failure("cannot start a thread: \(systemText(code))")) }
    count += 1
    poll()
  }

  /// Counts a task that runs on the caller's own thread, which must call the result exactly once.
  package func expect() -> @Sendable (Outcome) -> Void {
    count += 1
    poll()
    return { [mailbox] in mailbox.put($0) }
  }

  /// Takes the outcomes of the finished tasks. There may be none.
  package func complete(_ result: Int32) -> [Outcome] {
    isPolling = false
    if result > 0 { mailbox.wakeUp.reset() }
    let outcomes = mailbox.take()
    count -= outcomes.count
    poll()
    return outcomes
  }

  private func poll() {
    guard count > 0, !isPolling else { return }
    isPolling = true
    ring.pollReadable(mailbox.wakeUp.descriptor, token: token)
  }
}

/// Carries outcomes from the tasks' threads to the ring's thread. A running task keeps it alive.
private final class Mailbox<Outcome: Sendable>: @unchecked Sendable {
  let wakeUp: WakeUp
  /// Protects `outcomes`. The thread sanitizer reports false races with Swift's `Mutex`.
  private let lock: UnsafeMutablePointer<pthread_mutex_t>
  private var outcomes: [Outcome] = []

  init(_ wakeUp: consuming WakeUp) {
    self.wakeUp = wakeUp
    lock = .allocate(capacity: 1)
    lock.initialize(to: pthread_mutex_t())
    pthread_mutex_init(lock, nil)
  }

  deinit {
    pthread_mutex_destroy(lock)
    lock.deallocate()
  }

  func put(_ outcome: Outcome) {
    pthread_mutex_lock(lock)
    outcomes.append(outcome)
    pthread_mutex_unlock(lock)
    wakeUp.wake()
  }

  func take() -> [Outcome] {
    pthread_mutex_lock(lock)
    defer { pthread_mutex_unlock(lock) }
    return exchange(&outcomes, with: [])
  }
}

/// A thread that is never joined.
private final class DetachedThread: Sendable {
  private let body: @Sendable () -> Void

  init(_ body: @escaping @Sendable () -> Void) { self.body = body }

  /// Returns 0, or the error code of `pthread_create`.
  func start() -> Int32 {
    var thread = pthread_t()
    let retained = Unmanaged.passRetained(self)
    let code = pthread_create(
      &thread, nil,
      { argument in
        if let argument { Unmanaged<DetachedThread>.fromOpaque(argument).takeRetainedValue().body() }
        return nil
      }, retained.toOpaque())
    if code == 0 { pthread_detach(thread) } else { retained.release() }
    return code
  }
}
