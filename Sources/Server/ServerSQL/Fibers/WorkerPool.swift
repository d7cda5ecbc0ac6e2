import FSPrimitives
import FSRing
import FSServer

/// The threads on which the fibers of a lane do long work.
///
/// A fiber gets a thread at once: the pool grows if none is idle. The kernel thus shares the processors between long statements, even
/// if some never end, and the number of sessions bounds the number of threads. One thread always exists, so fibers make progress
/// even if the process cannot start another.
///
/// Only the lane uses the pool. A worker returns itself together with its fiber, through a queue without a lock, so the lane does
/// not contend for a lock with the workers, whose priority is lower.
final class WorkerPool {
  private final class Worker: @unchecked Sendable {
    /// Protects the properties below.
    private let condition = Condition()
    private var fiber: ScheduledFiber?
    private var isStopped = false

    func assign(_ next: ScheduledFiber) { condition.signal { fiber = next } }
    func stop() { condition.signal { isStopped = true } }

    /// Returns nil if the thread has to exit.
    func nextFiber() -> ScheduledFiber? { condition.wait(until: { fiber != nil || isStopped }, then: { fiber.take() }) }
  }

  private let returns: MessageQueue<(worker: Worker, fiber: ScheduledFiber)>
  /// The most recently used one is last.
  private var idle: [(worker: Worker, since: Instant)] = []
  private(set) var threadCount = 0

  /// Long statements must not take the processor from the lanes.
  private static let niceness: Int32 = 10

  /// Throws if the process cannot have another descriptor or thread.
  init(ring: Ring) throws(SystemError) {
    returns = try MessageQueue(ring: ring, token: Token(.sessions).rawValue)
    let first = try startWorker()
    idle.append((first, .zero))
    returns.poll()
  }

  /// Resumes a fiber on another thread. Returns false if none is idle and none can be started.
  func run(_ fiber: ScheduledFiber) -> Bool {
    guard let worker = idle.popLast()?.worker ?? (try? startWorker()) else { return false }
    worker.assign(fiber)
    return true
  }

  private func startWorker() throws(SystemError) -> Worker {
    let worker = Worker()
    try DetachedThread.start(name: "sql-worker", niceness: Self.niceness) { [sender = returns.sender] in
      while let fiber = worker.nextFiber() {
        fiber.resumeOnWorker()
        sender.send((worker, fiber))
      }
    }
    threadCount += 1
    return worker
  }

  /// Handles a completion with the token `sessions`, and adds the fibers that have returned to `queue`.
  func complete(_ result: Int32, at now: Instant, into queue: ReadyQueue) {
    for (worker, fiber) in returns.take(result) {
      idle.append((worker, now))
      queue.append(fiber)
    }
    returns.poll()
  }

  /// Ends the threads that have been idle for `duration` or longer, but never the last one.
  func stopIdle(for duration: Nanoseconds, at now: Instant) {
    stopOldest(min(idle.prefix { now - $0.since >= duration }.count, threadCount - 1))
  }

  func stopAllIdle() { stopOldest(idle.count) }

  private func stopOldest(_ count: Int) {
    for (worker, _) in idle.prefix(count) { worker.stop() }
    idle.removeFirst(count)
    threadCount -= count
  }
}
