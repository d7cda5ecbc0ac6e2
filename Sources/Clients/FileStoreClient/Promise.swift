import FSRing

/// A value that one thread provides once and that tasks await. It uses a system lock, so that the thread sanitizer sees
/// the synchronization.
final class Promise<Value: Sendable>: @unchecked Sendable {
  private let lock = SystemLock()
  private var given: Value?
  private var waiters: [UnsafeContinuation<Void, Never>] = []

  func fulfil(_ value: Value) {
    let woken = lock.withLock {
      precondition(given == nil, "a promise is fulfilled once")
      given = value
      return exchange(&waiters, with: [])
    }
    for waiter in woken { waiter.resume() }
  }

  func value() async -> Value {
    await withUnsafeContinuation { (waiter: UnsafeContinuation<Void, Never>) in
      let isThere = lock.withLock {
        if given == nil { waiters.append(waiter) }
        return given != nil
      }
      if isThere { waiter.resume() }
    }
    guard let value = lock.withLock({ given }) else {
      preconditionFailure("a waiter must resume only after the value is set")
    }
    return value
  }
}
