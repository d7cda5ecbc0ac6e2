import DequeModule
import FSPrimitives

/// The fibers of a lane that are ready to run, first in, first out, and the deadlines of those that wait.
///
/// A fiber has at most one entry and one deadline. Most deadlines are idle timeouts, which are removed long before they pass. They
/// are therefore kept unordered, which makes adding and removing one take constant time.
final class RunQueue {
  private var ready = Deque<(fiber: ScheduledFiber, since: Instant)>()
  private var timers: ContiguousArray<(fiber: ScheduledFiber, deadline: Instant)> = []
  private var now = Instant.zero
  /// No deadline is earlier. It may be one that has been removed.
  private(set) var nextDeadline = Instant.never
  /// The time that each fiber has waited for a slice.
  private(set) var delays = Histogram()

  var isEmpty: Bool { ready.isEmpty }

  /// Returns how long the first ready fiber has waited.
  func delay(at now: Instant) -> Nanoseconds { now - (ready.first?.since ?? now) }

  /// Sets the time, and wakes the fibers whose deadlines have passed.
  func advance(to time: Instant) {
    now = time
    if time >= nextDeadline { wakeDue() }
  }

  func append(_ fiber: ScheduledFiber) { ready.append((fiber, now)) }

  func popFirst(at time: Instant) -> ScheduledFiber? {
    guard let (fiber, since) = ready.popFirst() else { return nil }
    now = time
    delays.record(time - since)
    return fiber
  }

  func addTimer(for fiber: ScheduledFiber, at deadline: Instant) {
    precondition(fiber.timerIndex == nil, "a fiber has one deadline")
    fiber.timerIndex = timers.count
    timers.append((fiber, deadline))
    nextDeadline = min(nextDeadline, deadline)
  }

  func removeTimer(of fiber: ScheduledFiber) {
    guard let index = fiber.timerIndex.take() else { return }
    let last = timers.removeLast()
    guard index < timers.count else { return }
    timers[index] = last
    last.fiber.timerIndex = index
  }

  @inline(never) private func wakeDue() {
    nextDeadline = .never
    // Waking a fiber moves the last timer to its position, and that one has been examined already.
    for index in timers.indices.reversed() {
      let timer = timers[index]
      if timer.deadline <= now { timer.fiber.wake() } else { nextDeadline = min(nextDeadline, timer.deadline) }
    }
  }
}
