import FSRing
import FSSQLTypes

/// Runs blocking code within the simulation. The code has a thread, but only one thread runs at any time, so a run remains
/// deterministic.
final class Coroutine: @unchecked Sendable {
  private let condition = Condition()
  private var isRunning = false
  private var body: (() -> Void)?
  private(set) var isFinished = false

  init(_ body: @escaping () -> Void) { self.body = body }

  /// Runs the body until it suspends or returns.
  func resume() {
    guard !isFinished else { return }
    condition.signal { isRunning = true }
    if body != nil {
      do { try DetachedThread.start(stackBytes: SQLLimits.stackBytes) { self.run() } } catch { fatalError("\(error)") }
    }
    condition.wait(until: { !isRunning }, then: {})
  }

  /// Called by the body. Returns at the next `resume`.
  func suspend() {
    condition.signal { isRunning = false }
    condition.wait(until: { isRunning }, then: {})
  }

  private func run() {
    body.take()?()
    condition.signal { (isFinished, isRunning) = (true, false) }
  }
}
