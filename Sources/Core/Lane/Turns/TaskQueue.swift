import DequeModule
import FSPrimitives

/// Runs closures at the end of a turn, in order of their time and then of their submission.
///
/// A flow with several steps continues from here and never from within a reply, so it cannot re-enter the component that
/// replied, and its stack does not grow. Background tasks have a queue of their own, and each is a step that `TurnBudget` admits.
package final class TaskQueue {
  private var ready: Deque<() -> Void> = []
  private var background: Deque<() -> Void> = []
  /// Sorted by time.
  private var timers: Deque<(at: Instant, task: () -> Void)> = []
  /// When `run` has work to do next.
  package private(set) var dueAt = Instant.never

  var hasBackgroundTasks: Bool { !background.isEmpty }

  /// Bounds a turn, so that heartbeats are not late.
  private static let tasksPerTurn = 1024

  package func soon(_ task: @escaping () -> Void) {
    ready.append(task)
    dueAt = .zero
  }

  func inBackground(_ task: @escaping () -> Void) {
    background.append(task)
    dueAt = .zero
  }

  package func at(_ time: Instant, _ task: @escaping () -> Void) {
    timers.insert((time, task), at: timers.lastIndex { $0.at <= time }.map { $0 + 1 } ?? 0)
    dueAt = min(dueAt, time)
  }

  /// Runs the tasks that are due, including those that they submit, for as long as the budget allows.
  ///
  /// An ordinary task can turn out to be large. Once such tasks have done the work of two steps, the rest waits for the next turn.
  package func run(at now: Instant, budget: TurnBudget) {
    while let first = timers.first, first.at <= now { ready.append(timers.removeFirst().task) }
    if !background.isEmpty { runBackgroundTasks(budget) }
    let (totalMax, backgroundMax) = (budget.spent + budget.limit, budget.spentInBackground + budget.stepWork * 2)
    for _ in 0..<Self.tasksPerTurn {
      guard budget.spent < totalMax, budget.spentInBackground < backgroundMax, let task = ready.popFirst() else {
        break
      }
      task()
    }
    dueAt = ready.isEmpty && background.isEmpty ? timers.first?.at ?? .never : .zero
  }

  @inline(never) private func runBackgroundTasks(_ budget: TurnBudget) {
    for _ in 0..<Self.tasksPerTurn {
      guard !background.isEmpty, budget.admits(.tasks) else { return }
      let task = background.removeFirst()
      budget.beginStep()
      task()
      budget.endStep()
    }
  }

  /// Drops all tasks, which hold references to the components that submitted them.
  package func cancelAll() { (ready, background, timers, dueAt) = ([], [], [], .never) }
}
