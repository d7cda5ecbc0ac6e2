import DequeModule
import FSPrimitives
import FSServer

/// The fibers of a lane that are ready to run, first in, first out, and the deadlines of those that wait. The fibers of large
/// statements have a queue of their own, which the lane serves within its `TurnBudget`.
///
/// A fiber has at most one entry and one deadline. Most deadlines are idle timeouts, which are removed long before they pass. They
/// are therefore kept unordered, which makes adding and removing one take constant time.
final class ReadyQueue {
  let lane: LaneID
  private var ready = Deque<(fiber: ScheduledFiber, since: Instant)>()
  private var background = Deque<ScheduledFiber>()
  private var timers: ContiguousArray<(fiber: ScheduledFiber, deadline: Instant)> = []
  /// The clock, the lengths of the queues and the earliest deadline, which the event loop shares.
  let work = PendingSQLWork()
  /// The time that each fiber of a small statement has waited for a slice.
  private(set) var delays = Histogram()

  init(lane: LaneID) { self.lane = lane }

  /// Returns how long the first ready fiber has waited.
  func delay(at now: Instant) -> Nanoseconds { now - (ready.first?.since ?? now) }

  func append(_ fiber: ScheduledFiber) {
    guard !fiber.isInBackground else {
      background.append(fiber)
      work.backgroundCount += 1
      return
    }
    ready.append((fiber, work.now))
    work.readyCount += 1
  }

  func popFirst(at time: Instant) -> ScheduledFiber? {
    guard let (fiber, since) = ready.popFirst() else { return nil }
    work.readyCount -= 1
    work.now = time
    delays.record(time - since)
    return fiber
  }

  func popFirstInBackground(at time: Instant) -> ScheduledFiber? {
    guard let fiber = background.popFirst() else { return nil }
    work.backgroundCount -= 1
    work.now = time
    return fiber
  }

  func addTimer(for fiber: ScheduledFiber, at deadline: Instant) {
    precondition(fiber.timerIndex == nil, "a fiber has one deadline")
    fiber.timerIndex = timers.count
    timers.append((fiber, deadline))
    work.nextDeadline = min(work.nextDeadline, deadline)
  }

  func removeTimer(of fiber: ScheduledFiber) {
    guard let index = fiber.timerIndex.take() else { return }
    let last = timers.removeLast()
    guard index < timers.count else { return }
    timers[index] = last
    last.fiber.timerIndex = index
  }

  /// Wakes the fibers whose deadlines have passed.
  func wakeDue() {
    work.nextDeadline = .never
    // Waking a fiber moves the last timer to its position, and that one has been examined already.
    for index in timers.indices.reversed() {
      let timer = timers[index]
      if timer.deadline <= work.now {
        timer.fiber.wake(in: lane)
      } else {
        work.nextDeadline = min(work.nextDeadline, timer.deadline)
      }
    }
  }
}
