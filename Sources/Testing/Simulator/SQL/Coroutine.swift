import FSFiber

/// Runs blocking code within the simulation. It runs only while the simulation waits in `resume`, so a run remains deterministic.
final class Coroutine {
  private let fiber: Fiber

  init(stacks: StackPool, _ body: @escaping () -> Void) {
    do { fiber = try Fiber(stacks: stacks, body) } catch { fatalError("\(error)") }
  }

  var isFinished: Bool { fiber.isFinished }

  /// Runs the body until it suspends or returns. A timer may still call this after the simulation has stopped.
  func resume() { if !isFinished { fiber.resume() } }

  /// Called by the body. Returns at the next `resume`.
  func suspend() { fiber.suspend() }
}
