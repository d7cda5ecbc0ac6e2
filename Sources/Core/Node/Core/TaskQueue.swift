import DequeModule
import FSPrimitives

/// Runs closures at the end of a turn, in order of their time and then of their submission.
///
/// A flow with several steps continues from here and never from within a reply, so it cannot re-enter the component that
/// replied, and its stack does not grow.
final class TaskQueue {
  private var ready: Deque<() -> Void> = []
  /// Sorted by time.
  private var timers: Deque<(at: Instant, task: () -> Void)> = []
  /// When `run` has work to do next.
  private(set) var dueAt = Instant.never

  /// Bounds a turn, so that heartbeats are not late.
  private static let tasksPerTurn = 1024

  func soon(_ task: @escaping () -> Void) {
    ready.append(task)
    dueAt = .zero
  }

  func at(_ time: Instant, _ task: @escaping () -> Void) {
    timers.insert((time, task), at: timers.lastIndex { $0.at <= time }.map { $0 + 1 } ?? 0)
    dueAt = min(dueAt, time)
  }

  /// Runs the tasks that are due, including those that they submit, until they have spent a whole budget.
  func run(at now: Instant, budget: TurnBudget) {
    while let first = timers.first, first.at <= now { ready.append(timers.removeFirst().task) }
    budget.reset()
    for _ in 0..<Self.tasksPerTurn {
      guard !budget.isExhausted, let task = ready.popFirst() else { break }
      task()
    }
    dueAt = ready.isEmpty ? timers.first?.at ?? .never : .zero
  }

  /// Drops all tasks, which hold references to the components that submitted them.
  func cancelAll() { (ready, timers, dueAt) = ([], [], .never) }
}
