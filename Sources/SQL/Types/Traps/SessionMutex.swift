import FSCFiber
import Synchronization

/// A mutex that sessions can use, although their fibers move between threads (Docs/Decisions/0087).
///
/// The standard `Mutex` stores its owner's thread ID, which it reads from thread-local storage. Where `withLock` is inlined, the
/// compiler reuses the address of that storage throughout the function. After a move, the fiber would then lock with the ID of
/// another thread, and the kernel would report a deadlock. Here each use has its own stack frame, which no move interrupts.
@usableFromInline package struct SessionMutex<Value>: ~Copyable, Sendable {
  @usableFromInline let mutex: Mutex<Value>
  #if THREAD_SANITIZER
    /// Under contention, `Mutex` changes owners in the kernel and in the standard library, which the sanitizer does not observe. Each
    /// owner therefore also acquires and releases this variable, which gives the sanitizer the same order.
    @usableFromInline let handover = Atomic(false)
  #endif

  @inlinable package init(_ value: sending Value) { mutex = Mutex(value) }

  /// Runs `body` under the lock. It must not wait, count work or leave the lane. It is a `CriticalSection`.
  @inlinable @inline(never)
  package borrowing func withLock<Result, Failure: Error>(
    _ body: (inout sending Value) throws(Failure) -> sending Result
  ) throws(Failure) -> sending Result {
    fs_critical_enter()
    defer { fs_critical_leave() }
    #if THREAD_SANITIZER
      return try mutex.withLock { (value: inout sending Value) throws(Failure) -> sending Result in
        _ = handover.load(ordering: .acquiring)
        defer { handover.store(true, ordering: .releasing) }
        return try body(&value)
      }
    #else
      return try mutex.withLock(body)
    #endif
  }
}
