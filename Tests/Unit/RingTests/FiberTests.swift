import FSFiber
import FSRing
import Testing

/// Each test runs with a stack that is switched, and with a backing thread.
@Suite struct FiberTests {
  private final class Shared: @unchecked Sendable {
    var fiber: Fiber?
    var steps: [Int] = []
    var count = 0
  }

  private struct Failure: Error {}

  private func start(_ stacks: StackPool, _ body: @escaping (Shared) -> Void) throws -> Shared {
    let shared = Shared()
    shared.fiber = try Fiber(stacks: stacks) { body(shared) }
    return shared
  }

  private func resumeOnAnotherThread(_ shared: Shared) throws {
    let condition = Condition()
    let done = Shared()
    try DetachedThread.start(name: "fiber-test") {
      shared.fiber?.resume()
      condition.signal { done.count = 1 }
    }
    condition.wait(until: { done.count == 1 }, then: {})
  }

  @Test(arguments: [false, true]) func aFiberRunsOnlyWhileItIsResumed(usesThreads: Bool) throws {
    let shared = try start(StackPool(stackBytes: 4 << 20, usesThreads: usesThreads)) { shared in
      shared.steps.append(2)
      shared.fiber?.suspend()
      shared.steps.append(4)
    }
    shared.steps.append(1)
    shared.fiber?.resume()
    shared.steps.append(3)
    #expect(shared.fiber?.isFinished == false)
    shared.fiber?.resume()
    #expect(shared.steps == [1, 2, 3, 4])
    #expect(shared.fiber?.isFinished == true)
  }

  /// The runtime traps if an exclusive access ends on a thread that does not list it.
  @Test(arguments: [false, true]) func accessesAndErrorsSurviveAMoveBetweenThreads(usesThreads: Bool) throws {
    func increment(_ count: inout Int, around fiber: Fiber?) throws {
      count += 1
      fiber?.suspend()
      count += 1
      throw Failure()
    }
    let shared = try start(StackPool(stackBytes: 4 << 20, usesThreads: usesThreads)) { shared in
      for step in 0..<4 {
        do { try increment(&shared.count, around: shared.fiber) } catch { shared.steps.append(step) }
      }
    }
    for round in 0..<5 {
      if round % 2 == 0 { shared.fiber?.resume() } else { try resumeOnAnotherThread(shared) }
    }
    #expect(shared.count == 8)
    #expect(shared.steps == [0, 1, 2, 3])
  }

  @Test(arguments: [false, true]) func aRecycledStackRunsAnotherFiber(usesThreads: Bool) throws {
    let stacks = StackPool(stackBytes: 4 << 20, usesThreads: usesThreads)
    for round in 1...6 {
      let shared = try start(stacks) { $0.count = round }
      shared.fiber?.resume()
      shared.fiber?.recycleStack(into: stacks)
      #expect(shared.count == round)
      for _ in 0..<round % 3 { stacks.releaseUnused() }
    }
  }

  @Test(arguments: [false, true]) func aStackThatCannotBeMappedIsAnError(usesThreads: Bool) {
    #expect(throws: SystemError.self) { try Fiber(stacks: StackPool(stackBytes: 1 << 60, usesThreads: usesThreads)) {} }
  }
}
