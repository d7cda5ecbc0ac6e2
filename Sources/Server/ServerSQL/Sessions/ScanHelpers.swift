import FSAPI
import FSRing

/// Runs the helpers of a lane's parallel scans (Docs/Decisions/0099).
///
/// Each helper is a fiber that reads a block on the lane and processes it on a worker. It leaves the lane after every block, so the
/// lane handles its input in between. A block with only a few rows, such as a nearest-neighbour search leaves, is not worth two changes
/// of thread, so the helper processes it on the lane and waits for the next turn.
///
/// A helper is not a session, and may outlive the one that has started it by one block.
final class ScanHelpers {
  private let scheduler: FiberScheduler
  private let injector: TrapInjector?
  private var count = 0

  /// Moving to a worker and back takes longer than this work.
  private static var workOnLaneMax: Int { ScheduledFiber.sliceWork / 8 }

  init(_ scheduler: FiberScheduler, injector: TrapInjector?) {
    self.scheduler = scheduler
    self.injector = injector
  }

  var isIdle: Bool { count == 0 }

  /// Returns false if `countMax` helpers are running, or the process cannot have another fiber.
  func start(_ helper: any ScanHelper, of session: SessionFiber, reading node: any BlockReads, countMax: Int) -> Bool {
    guard count < countMax else { return false }
    let fiber = ScheduledFiber(queue: scheduler.queue, isInBackground: true)
    let (owner, lane) = (session.owner, scheduler.queue.lane)
    let hook = injector?.hook(for: fiber) { owner }
    do throws(SystemError) {
      try scheduler.start(fiber) { [self] in
        // A read changes the queue that the helpers share, so only `process` is contained.
        while !session.hasTrapped, helper.read(from: node) {
          session.helperHasRead(in: lane)
          if helper.work > Self.workOnLaneMax { fiber.moveToWorker() }
          fiber.containingTraps(hook: hook, in: helper.process)
          if fiber.isOnWorker { fiber.returnToLane() } else { fiber.waitForNextTurn() }
        }
        count -= 1
        session.helperHasRead(in: lane)
      }
    } catch { return false }
    fiber.onTrap = { [self] trap in
      count -= 1
      session.helperHasTrapped(trap.holding(bytes: helper.abandon()), of: owner)
    }
    count += 1
    return true
  }
}
