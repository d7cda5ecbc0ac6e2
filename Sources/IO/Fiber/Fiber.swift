// Fiber runs blocking code on a stack of its own, without a thread of its own (Docs/Decisions/0087).
//
//     let fiber = try Fiber(stacks: pool) { …; fiber.suspend(); … }
//     fiber.resume()      // runs the body until it suspends or returns
//
// A switch saves the registers with Boost.Context, and takes a few nanoseconds. Any thread may resume a fiber, so its body can
// begin on one thread and end on another. The sanitizers keep state for each thread and would lose track of a stack that moves.
// With them, a fiber has a thread that runs only while `resume` blocks, which behaves in the same way.
//
// # Invariants
//
// 1. Only one thread at a time resumes a fiber, and the threads synchronize when they pass it on.
// 2. A body that suspends holds no lock, and nothing that belongs to a thread: `errno`, OpenSSL's queue of errors, or a call of
//    libpg_query.
// 3. A body must return before its memory is freed. A fiber that is abandoned while it is suspended leaks.
// 4. The stack of a body that has trapped is never reused or freed, because other objects may point into it.

import FSCFiber
import FSRing

/// A stackful coroutine.
package final class Fiber: @unchecked Sendable {
  /// Where a body has trapped.
  package struct Trap {
    /// Code addresses, innermost first.
    package let frames: [UInt]
    /// The part of the stack that stays in memory, in bytes.
    package let stackBytes: Int
    /// The stack's `memory_account`.
    package let memoryAccount: UnsafeMutableRawPointer?
  }

  /// Nil if the fiber is backed by a thread, or has given its stack back.
  private var context: OpaquePointer?
  private let thread: BackingThread?
  private var body: (() -> Void)?
  package private(set) var isFinished = false

  /// Creates a suspended fiber. Throws if the process cannot have another stack.
  package init(stacks: StackPool, _ body: @escaping () -> Void) throws(SystemError) {
    self.body = body
    if stacks.usesThreads {
      thread = BackingThread()
      try thread?.start(stackBytes: stacks.stackBytes) { self.run() }
    } else {
      thread = nil
      let context = try stacks.take()
      self.context = context
      fs_context_prepare(
        context, { Unmanaged<Fiber>.fromOpaque($0).takeRetainedValue().run() }, Unmanaged.passRetained(self).toOpaque())
    }
  }

  deinit { if let context { fs_context_destroy(context) } }

  /// Called by a body. If `work` traps outside a critical section, and the process has a handler that calls `fs_context_abandon`,
  /// then `resume` returns and the body never continues (Docs/Decisions/0162). That does not apply to a fiber with a thread.
  package static func containingTraps(in work: () -> Void) {
    fs_critical_leave()
    work()
    fs_critical_enter()
  }

  /// Ends a fiber whose body has trapped, and leaks its stack.
  package func abandon() -> Trap {
    guard let context = context.take(), let trap = fs_context_trap(context)?.pointee else {
      preconditionFailure("only a fiber that has trapped is abandoned")
    }
    isFinished = true
    let frames = UnsafeBufferPointer(start: trap.frames, count: trap.depth)
    return Trap(frames: Array(frames), stackBytes: trap.stack_bytes, memoryAccount: trap.memory_account)
  }

  /// Runs the body until it suspends, returns or traps.
  package func resume() {
    precondition(!isFinished, "a finished fiber is not resumed")
    if let context { fs_context_resume(context) } else { thread?.resume() }
  }

  /// Called by the body. Returns at the next `resume`, possibly on another thread.
  package func suspend() { if let context { fs_context_suspend(context) } else { thread?.suspend() } }

  /// Lets another fiber use the stack of this one, which has finished.
  package func recycleStack(into stacks: StackPool) {
    precondition(isFinished, "a stack is reused only after its body has returned")
    if let context = context.take() { stacks.give(context) }
  }

  private func run() {
    let body = self.body.take()
    body?()
    isFinished = true
  }
}

/// A thread that runs only while another one waits in `resume`.
private final class BackingThread: @unchecked Sendable {
  private let condition = Condition()
  private var isRunning = false

  func start(stackBytes: Int, _ body: @escaping @Sendable () -> Void) throws(SystemError) {
    try DetachedThread.start(name: "fiber", stackBytes: stackBytes) { [self] in
      condition.wait(until: { isRunning }, then: {})
      body()
      condition.signal { isRunning = false }
    }
  }

  func resume() {
    condition.signal { isRunning = true }
    condition.wait(until: { !isRunning }, then: {})
  }

  func suspend() {
    condition.signal { isRunning = false }
    condition.wait(until: { isRunning }, then: {})
  }
}
