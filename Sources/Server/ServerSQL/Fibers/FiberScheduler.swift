import FSFiber
import FSPrimitives
import FSRing
import FSServer

/// Runs the fibers of one lane, one slice at a time, and sends them to workers and other lanes. `ScheduledFiber` has their states.
final class FiberScheduler {
  let queue: ReadyQueue
  private let ring: Ring
  private let lanes: Lanes
  private let stacks: StackPool
  /// Created with the first fiber, so that a lane without any needs no descriptor and no thread.
  private var workers: WorkerPool?
  /// The number of times that a fiber has been sent to a worker.
  private(set) var moveCount: UInt64 = 0
  /// The number of times that a fiber has come from another lane.
  private(set) var arrivalCount: UInt64 = 0

  private static let workerIdleTime = Nanoseconds.seconds(10)
  /// The pause after a worker could not be started.
  private static let retryInterval = Nanoseconds.milliseconds(50)

  init(ring: Ring, lanes: Lanes, stacks: StackPool) {
    queue = ReadyQueue(lane: lanes.own)
    self.ring = ring
    self.lanes = lanes
    self.stacks = stacks
  }

  var workerCount: Int { workers?.threadCount ?? 0 }

  /// Makes a new fiber ready to run `body`. Throws if the process has no memory, descriptor or thread for it.
  func start(_ fiber: ScheduledFiber, _ body: @escaping () -> Void) throws(SystemError) {
    if workers == nil { workers = try WorkerPool(ring: ring) }
    try fiber.start(stacks: stacks, body)
  }

  /// Makes a fiber of another lane ready to run in this one.
  func install(_ fiber: ScheduledFiber) {
    arrivalCount += 1
    fiber.arrive(in: queue)
  }

  /// Runs one slice of the fiber that has been ready for longest.
  func runNext(at now: Instant) {
    if let fiber = queue.popFirst(at: now) { run(fiber, at: now) }
  }

  /// The same for the fibers of large statements.
  func runNextInBackground(at now: Instant) {
    if let fiber = queue.popFirstInBackground(at: now) { run(fiber, at: now) }
  }

  @inline(__always) private func run(_ fiber: ScheduledFiber, at now: Instant) {
    switch fiber.resumeOnLane() {
    case .waits: break
    case .yields: queue.append(fiber)
    case .changesLane: lanes.pass(fiber, to: fiber.lane)
    case .needsWorker:
      if workers == nil { workers = try? WorkerPool(ring: ring) }
      guard workers?.run(fiber) == true else { return fiber.park(until: now + Self.retryInterval) }
      moveCount += 1
    case .finished: fiber.recycleStack(into: stacks)
    case .trapped: fiber.abandon()
    }
  }

  /// Handles a completion with the token `sessions`.
  func complete(_ result: Int32, at now: Instant) { workers?.complete(result, at: now, into: queue) }

  /// Frees the threads and stacks that are no longer needed. Call once a second.
  func releaseUnused(at now: Instant) {
    workers?.stopIdle(for: Self.workerIdleTime, at: now)
    stacks.releaseUnused()
  }

  /// Ends the idle workers, because the lane has stopped.
  func stop() { workers?.stopAllIdle() }
}
