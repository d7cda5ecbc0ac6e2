import FSCLinux
import FSPrimitives
import Glibc

/// A thread that is never joined.
package final class DetachedThread: Sendable {
  private let body: @Sendable () -> Void

  private init(_ body: @escaping @Sendable () -> Void) { self.body = body }

  /// Runs `body` on a new thread. Stack pages use memory only once they are touched. A positive niceness lowers the thread's
  /// priority by that much. `top -H` and `perf` show the first 15 bytes of the name. It is required, because a thread would
  /// otherwise inherit the name of its creator.
  package static func start(
    name: String, stackBytes: Int? = nil, niceness: Int32 = 0, _ body: @escaping @Sendable () -> Void
  ) throws(SystemError) {
    var (thread, attributes) = (pthread_t(), pthread_attr_t())
    pthread_attr_init(&attributes)
    defer { pthread_attr_destroy(&attributes) }
    pthread_attr_setdetachstate(&attributes, Int32(PTHREAD_CREATE_DETACHED))
    if let stackBytes { pthread_attr_setstacksize(&attributes, stackBytes) }
    let retained = Unmanaged.passRetained(
      DetachedThread {
        fs_name_thread(name)
        Processors.unbind()
        // On Linux, this applies only to the calling thread.
        if niceness != 0 { _ = nice(niceness) }
        SignalStack.provide(during: body)
      })
    let code = pthread_create(
      &thread, &attributes,
      { argument in
        if let argument { Unmanaged<DetachedThread>.fromOpaque(argument).takeRetainedValue().body() }
        return nil
      }, retained.toOpaque())
    guard code != 0 else { return }
    retained.release()
    errno = code
    throw SystemError("start", "a thread")
  }
}

/// A mutex that the thread sanitizer understands, unlike Swift's `Mutex`.
package final class SystemLock: @unchecked Sendable {
  private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)

  package init() { pthread_mutex_init(mutex, nil) }

  deinit {
    pthread_mutex_destroy(mutex)
    mutex.deallocate()
  }

  package func withLock<Result>(_ body: () -> Result) -> Result {
    pthread_mutex_lock(mutex)
    defer { pthread_mutex_unlock(mutex) }
    return body()
  }
}

/// A mutex with a condition variable, for one waiting thread. The thread sanitizer reports false races with Swift's `Mutex`.
package final class Condition: @unchecked Sendable {
  private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
  private let variable = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)

  /// The monotonic clock that timeouts use.
  package static var now: Instant {
    var time = timespec()
    clock_gettime(CLOCK_MONOTONIC, &time)
    return Instant(nanoseconds: UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec))
  }

  package init() {
    var attributes = pthread_condattr_t()
    pthread_condattr_init(&attributes)
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
    pthread_mutex_init(mutex, nil)
    pthread_cond_init(variable, &attributes)
    pthread_condattr_destroy(&attributes)
  }

  deinit {
    pthread_cond_destroy(variable)
    pthread_mutex_destroy(mutex)
    variable.deallocate()
    mutex.deallocate()
  }

  package func withLock<Result>(_ body: () -> Result) -> Result {
    pthread_mutex_lock(mutex)
    defer { pthread_mutex_unlock(mutex) }
    return body()
  }

  /// Changes the state under the lock, and then wakes the waiting thread.
  package func signal<Result>(_ change: () -> Result) -> Result {
    defer { pthread_cond_signal(variable) }
    return withLock(change)
  }

  /// Waits until `isReady` holds or the time has passed. Both closures run under the lock.
  package func wait<Result>(until isReady: () -> Bool, atMost duration: Nanoseconds? = nil, then body: () -> Result)
    -> Result
  {
    let end = duration.map { (Self.now + $0).nanoseconds }
    var limit = end.map { timespec(tv_sec: Int($0 / 1_000_000_000), tv_nsec: Int($0 % 1_000_000_000)) } ?? timespec()
    return withLock {
      while !isReady(),
        (end == nil ? pthread_cond_wait(variable, mutex) : pthread_cond_timedwait(variable, mutex, &limit)) != ETIMEDOUT
      {}
      return body()
    }
  }
}
