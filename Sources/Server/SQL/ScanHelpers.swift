import FSAPI
import FSRing

/// Runs the helpers of a lane's parallel scans (Docs/Decisions/0099).
///
/// Each helper is a fiber that reads a block on the lane and processes it on a worker. It leaves the lane after every block, so the
/// lane handles its input in between. It is not a session, and may outlive the one that has started it by one block.
final class ScanHelpers {
  private let scheduler: FiberScheduler
  private var count = 0

  init(_ scheduler: FiberScheduler) { self.scheduler = scheduler }

  var isIdle: Bool { count == 0 }

  /// Returns false if `countMax` helpers are running, or the process cannot have another fiber. `afterRead` is called on the lane.
  func start(_ helper: any ScanHelper, reading node: any BlockReads, countMax: Int, afterRead: @escaping () -> Void)
    -> Bool
  {
    guard count < countMax else { return false }
    let fiber = ScheduledFiber(queue: scheduler.queue)
    do throws(SystemError) {
      try scheduler.start(fiber) { [self] in
        while helper.read(from: node) {
          afterRead()
          fiber.move(to: .worker)
          helper.process()
          fiber.move(to: .lane)
        }
        count -= 1
        afterRead()
      }
    } catch { return false }
    count += 1
    return true
  }
}
