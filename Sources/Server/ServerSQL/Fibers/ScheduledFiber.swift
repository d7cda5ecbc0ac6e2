import FSFiber
import FSPrimitives
import FSRing
import FSSQLTypes
import FSServer
import Synchronization

/// A fiber that runs on a lane's thread, and on a worker thread for long work (Docs/Decisions/0087).
///
///                 wake, deadline                moveToWorker
///     waiting ────────────────► ready ─► running ────────────► on a worker
///        ▲                        ▲ ▲  yield │ │                    │
///        │                        │ └────────┘ │                    │ returnToLane
///        └──────────wait──────────┼────────────┘                    │
///                                 └─────────────────────────────────┘
///
/// A worker only computes. To wait, or to use anything that belongs to a lane, the fiber first moves to that lane (`on`). So a lane
/// and its fibers share state without a lock, and a fiber that waits occupies no thread.
///
/// The diagram shows one lane. A running fiber can also move to another one, through its mailbox, and is then ready there
/// (Docs/Decisions/0186). It belongs to one lane at a time, and only that lane can wake it.
///
/// Nothing preempts a fiber on the lane. It counts its work instead, and leaves once one *slice*, the time from a resume to the
/// next suspension, has used its budget. The count does not depend on a clock, so neither the machine's load nor a profiler changes
/// where a statement runs.
///
/// A slice with several short calls of the node is an exception. On a worker, each of them would cost two switches of threads, so
/// the fiber waits for the next turn of the event loop instead (Docs/Decisions/0185).
///
/// A statement that has used up many slices is *large*. Its further slices are background work of the lane (Docs/Decisions/0278).
final class ScheduledFiber: VisitingFiber, @unchecked Sendable {
  /// Why the body has given the lane's thread back.
  enum Suspension {
    case waits, yields, needsWorker, finished
    /// The fiber continues in `lane`, which it has just changed.
    case changesLane
    /// It is assumed before each slice, because a body that traps cannot report it.
    case trapped
  }

  /// The units of work in a slice, which take about 200 µs. `WorkCounter` defines the unit. Only tests change it, at startup.
  nonisolated(unsafe) static var sliceWork = 8_192
  /// With this many short calls in a slice, the fiber stays on the lane.
  private static let shortCallsMin = 3

  /// A statement is large once it has used up this many slices, or left for a worker as often. That is about a whole turn.
  private static let smallSlicesMax = 16

  private static let noLane = -1

  /// The queue of the lane that has the fiber. A counted reference would make the lanes write to each other's memory.
  private unowned(unsafe) var queue: ReadyQueue
  /// Set for the whole time in which the body can run.
  private var fiber: Fiber?

  // Only the thread that runs the body uses these.
  /// The lane that runs the body, or to which the worker belongs.
  private(set) var lane: LaneID
  private(set) var isOnWorker = false
  private var suspension = Suspension.finished
  private var work = 0
  private var shortCalls = 0
  /// The slices that the current statement has used up. The lane reads it while the fiber is suspended.
  private var usedSlices = 0
  /// Whether a test has caused the trap, if there is one.
  var isTrapInjected = false

  /// The index of the lane in which the fiber waits. Only that lane changes it, but any lane may find that it is not its own.
  private let waitingLane = Atomic(ScheduledFiber.noLane)

  // Only the lane that has the fiber uses these.
  /// The position of the fiber's deadline in `ReadyQueue`.
  var timerIndex: Int?
  /// Called on `lane` if the body traps within `containingTraps`.
  var onTrap: ((ContainedTrap) -> Void)?

  /// - Parameter isInBackground: Whether the fiber works for a statement that is already known to be large.
  init(queue: ReadyQueue, isInBackground: Bool = false) {
    self.queue = queue
    lane = queue.lane
    if isInBackground { usedSlices = Self.smallSlicesMax }
  }

  var isInBackground: Bool { usedSlices >= Self.smallSlicesMax }

  // MARK: - Called by the lane

  /// Makes the fiber ready to run `body`. Throws if the process cannot have another stack.
  func start(stacks: StackPool, _ body: @escaping () -> Void) throws(SystemError) {
    fiber = try Fiber(stacks: stacks) { [self] in
      body()
      returnToLane()
      suspension = .finished
    }
    queue.append(self)
  }

  /// Ends the current `wait`, if there is one and it is in the caller's lane.
  func wake(in caller: LaneID) {
    guard waitingLane.load(ordering: .relaxed) == caller.index else { return }
    waitingLane.store(Self.noLane, ordering: .relaxed)
    if timerIndex != nil { queue.removeTimer(of: self) }
    queue.append(self)
  }

  /// Makes the fiber ready in the lane of `queue`, to which its previous lane has passed it.
  func arrive(in queue: ReadyQueue) {
    precondition(
      waitingLane.load(ordering: .relaxed) == Self.noLane && timerIndex == nil,
      "a fiber changes its lane while no run queue has it")
    self.queue = queue
    lane = queue.lane
    queue.append(self)
  }

  /// Runs one slice.
  func resumeOnLane() -> Suspension {
    isOnWorker = false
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
    waitingLane.store(lane.index, ordering: .relaxed)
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
    isOnWorker = true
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
    precondition(!isOnWorker, "a fiber waits on its lane")
    CriticalSection.run { park(until: deadline) }
    suspend(.waits)
  }

  /// Unlike a yield, this lets the lane poll its sockets and disks first.
  func waitForNextTurn() { wait(until: queue.work.now) }

  /// Suspends until another lane calls `arrive`. Nothing can wake the fiber meanwhile.
  func waitForInstallation() {
    precondition(!isOnWorker, "a fiber waits on its lane")
    suspend(.waits)
  }

  /// Whether the body is running on the thread of this lane.
  @inline(__always) func isOn(_ other: LaneID) -> Bool { !isOnWorker && lane == other }

  func moveToWorker() {
    if !isOnWorker { usedSlices += 1 }
    // The loop repeats if no worker could be started.
    while !isOnWorker { suspend(.needsWorker) }
  }

  /// Leaves the worker, if the body is running on one.
  @inline(__always) func returnToLane() { if isOnWorker { suspend(.yields) } }

  @inline(__always) func move(to destination: LaneID) { if !isOn(destination) { travel(to: destination) } }

  @inline(never) private func travel(to destination: LaneID) {
    returnToLane()
    guard lane != destination else { return }
    lane = destination
    suspend(.changesLane)
  }

  /// Runs `body` on a lane. It may change that lane's state, so it is a `CriticalSection`. A fiber that came from a worker then
  /// continues on one. Any other stays in the lane, which it will probably need again.
  @inline(__always) func on<Result>(_ lane: LaneID, _ body: () -> Result) -> Result {
    visit(lane) { CriticalSection.run(body) }
  }

  /// Like `on`, for SQL's own code.
  @inline(__always) func visit<Result>(_ lane: LaneID, _ body: () -> Result) -> Result {
    let wasOnWorker = isOnWorker
    move(to: lane)
    let result = body()
    if wasOnWorker { moveToWorker() }
    return result
  }

  /// Counts work, and ends the slice if it has used its budget.
  func charge(work units: Int) {
    guard !isOnWorker else { return }
    work += units
    if work > Self.sliceWork { endSlice(before: units) }
  }

  func count(shortCalls count: Int) { shortCalls += count }

  /// The units may not have been done yet, so they have to fit in the next slice.
  @inline(never) private func endSlice(before units: Int) {
    guard shortCalls >= Self.shortCallsMin, units <= Self.sliceWork / 2 else { return moveToWorker() }
    usedSlices += 1
    waitForNextTurn()
    work = units
  }

  /// Counts a short step that has ended on the lane. If the slice is half over, lets the other fibers run, so that a series of
  /// short steps neither holds the lane nor moves to a worker.
  func yieldIfDue(afterWork units: Int) {
    work += units
    guard work > Self.sliceWork / 2 else { return }
    usedSlices += 1
    suspend(.yields)
  }

  /// Reports that the fiber has no more work of its statement, so that its next work counts as small again.
  func endStatement() { usedSlices = 0 }

  private func suspend(_ reason: Suspension) {
    suspension = reason
    fiber?.suspend()
  }
}
