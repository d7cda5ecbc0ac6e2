import FSCFiber
import Synchronization

/// A mutex that sessions can use, although their fibers move between threads (Docs/Decisions/0087).
///
/// The standard `Mutex` stores its owner's thread ID, which it reads from thread-local storage. Where `withLock` is inlined, the
/// compiler reuses the address of that storage throughout the function. After a move, the fiber would then lock with the ID of
/// another thread, and the kernel would report a deadlock. Here each use has its own stack frame, which no move interrupts.
@usableFromInline package struct SessionMutex<Value>: ~Copyable, Sendable {
  @usableFromInline let mutex: Mutex<Value>

  @inlinable package init(_ value: sending Value) { mutex = Mutex(value) }

  /// Runs `body` under the lock. It must not wait, count work or leave the lane. It is a `CriticalSection`.
  @inlinable @inline(never)
  package borrowing func withLock<Result, Failure: Error>(
    _ body: (inout sending Value) throws(Failure) -> sending Result
  ) throws(Failure) -> sending Result {
    fs_critical_enter()
    defer { fs_critical_leave() }
    return try mutex.withLock(body)
  }
}
