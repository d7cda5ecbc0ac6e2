import FSFiber
import FSPrimitives
import FSRing
import FSSQLTypes

/// A fiber that runs on its lane's thread, and on a worker thread for long work (Docs/Decisions/0087).
///
///                 wake, deadline             move(to: .worker)
///     waiting ────────────────► ready ─► running ────────────► on a worker
///        ▲                        ▲ ▲  yield │ │                    │
///        │                        │ └────────┘ │                    │ move(to: .lane)
///        └──────────wait──────────┼────────────┘                    │
///                                 └─────────────────────────────────┘
///
/// A worker only computes. To wait, or to use anything that belongs to the lane, the fiber first moves back (`onLane`). So the lane
/// and its fibers share state without a lock, and a fiber that waits occupies no thread.
///
/// Nothing preempts a fiber on the lane. It counts its work instead, and leaves once one *slice*, the time from a resume to the
/// next suspension, has used its budget. The count does not depend on a clock, so neither the machine's load nor a profiler changes
/// where a statement runs.
///
/// A slice with several short calls of the node is an exception. On a worker, each of them would cost two switches of threads, so
/// the fiber waits for the next turn of the event loop instead (Docs/Decisions/0185).
final class ScheduledFiber: @unchecked Sendable {
  enum Place {
    case lane, worker
  }

  /// Why the body has given the lane's thread back.
  enum Suspension {
    case waits, yields, needsWorker, finished
    /// It is assumed before each slice, because a body that traps cannot report it.
    case trapped
  }

  /// The units of work in a slice, which take about 200 µs. `WorkCounter` defines the unit.
  static let sliceWork = 8_192
  /// With this many short calls in a slice, the fiber stays on the lane.
  private static let shortCallsMin = 3

  private var queue: RunQueue
  /// Set for the whole time in which the body can run.
  private var fiber: Fiber?

  // Only the thread that runs the body uses these.
  private(set) var place = Place.lane
  private var suspension = Suspension.finished
  private var work = 0
  private var shortCalls = 0
  /// Whether a test has caused the trap, if there is one.
  var isTrapInjected = false

  // Only the lane uses these.
  private var isWaiting = false
  /// The position of the fiber's deadline in `RunQueue`.
  var timerIndex: Int?
  /// Called on the lane if the body traps within `containingTraps`.
  var onTrap: ((ContainedTrap) -> Void)?

  init(queue: RunQueue) { self.queue = queue }

  // MARK: - Called by the lane

  /// Makes the fiber ready to run `body`. Throws if the process cannot have another stack.
  func start(stacks: StackPool, _ body: @escaping () -> Void) throws(SystemError) {
    fiber = try Fiber(stacks: stacks) { [self] in
      body()
      move(to: .lane)
      suspension = .finished
    }
    queue.append(self)
  }

  /// Ends the current `wait`, if there is one.
  func wake() {
    guard isWaiting else { return }
    isWaiting = false
    if timerIndex != nil { queue.removeTimer(of: self) }
    queue.append(self)
  }

  /// Wakes a fiber that waits without a deadline, in the lane of `queue`. Its previous lane must no longer refer to it.
  func wake(in queue: RunQueue) {
    precondition(isWaiting && timerIndex == nil, "a fiber changes its lane while no run queue has it")
    self.queue = queue
    wake()
  }

  /// Runs one slice.
  func resumeOnLane() -> Suspension {
    place = .lane
    // The body may have trapped on a worker.
    guard suspension != .trapped else { return .trapped }
    work = 0
    shortCalls = 0
    suspension = .trapped
    fiber?.resume()
    return suspension
  }

  /// Leaves a suspended fiber alone until it is woken, or until the deadline on the lane's clock.
  func park(until deadline: Instant) {
    isWaiting = true
    if deadline != .never { queue.addTimer(for: self, at: deadline) }
  }

  func recycleStack(into stacks: StackPool) {
    onTrap = nil
    fiber.take()?.recycleStack(into: stacks)
  }

  /// Ends a fiber whose body has trapped.
  @inline(never) func abandon() {
    guard let trap = fiber.take()?.abandon(), let onTrap = onTrap.take() else {
      preconditionFailure("a fiber that contains traps has a handler")
    }
    onTrap(ContainedTrap(trap, isInjected: isTrapInjected))
  }

  // MARK: - Called by a worker

  /// Runs the body until it needs the lane.
  func resumeOnWorker() {
    place = .worker
    suspension = .trapped
    fiber?.resume()
  }

  // MARK: - Called by the body

  /// Runs SQL's code. If that traps outside a `CriticalSection`, the lane calls `onTrap`, and this function never returns.
  func containingTraps(hook: TrapHook?, in body: () -> Void) {
    guard let hook else { return Fiber.containingTraps(in: body) }
    hook.install { Fiber.containingTraps(in: body) }
  }

  /// Suspends until `wake`, or until the deadline on the lane's clock. The caller must check its condition again.
  func wait(until deadline: Instant = .never) {
    precondition(place == .lane, "a fiber waits on its lane")
    CriticalSection.run { park(until: deadline) }
    suspend(.waits)
  }

  func move(to destination: Place) {
    // The loop repeats if no worker could be started.
    while place != destination { suspend(destination == .worker ? .needsWorker : .yields) }
  }

  /// Runs `body` on the lane, and then continues in the previous place. It may change the lane's state, so it is a
  /// `CriticalSection`.
  @inline(__always) func onLane<Result>(_ body: () -> Result) -> Result { visitLane { CriticalSection.run(body) } }

  /// Like `onLane`, for SQL's own code.
  @inline(__always) func visitLane<Result>(_ body: () -> Result) -> Result {
    let origin = place
    if origin == .worker { move(to: .lane) }
    let result = body()
    if origin == .worker { move(to: .worker) }
    return result
  }

  /// Counts work, and ends the slice if it has used its budget.
  func charge(work units: Int) {
    guard place == .lane else { return }
    work += units
    if work > Self.sliceWork { endSlice(before: units) }
  }

  func count(shortCalls count: Int) { shortCalls += count }

  /// The units may not have been done yet, so they have to fit in the next slice.
  @inline(never) private func endSlice(before units: Int) {
    guard shortCalls >= Self.shortCallsMin, units <= Self.sliceWork / 2 else { return move(to: .worker) }
    // Unlike a yield, this lets the lane poll its sockets and disks first.
    wait(until: queue.work.now)
    work = units
  }

  /// Counts a short step that has ended on the lane. If the slice is half over, lets the other fibers run, so that a series of
  /// short steps neither holds the lane nor moves to a worker.
  func yieldIfDue(afterWork units: Int) {
    work += units
    if work > Self.sliceWork / 2 { suspend(.yields) }
  }

  private func suspend(_ reason: Suspension) {
    suspension = reason
    fiber?.suspend()
  }
}
