import FSPrimitives

/// The kind of a ring operation, for fault injection.
package enum RingOperation: Sendable, Equatable {
  case accept, connect, receive, send, shutdown, close, read, write, synchronize, allocate, poll, timeout, cancel,
    advise
}

/// A hook for injecting faults.
package protocol FaultLayer: AnyObject {
  /// Called before each operation. A non-nil result (a count or `-errno`) becomes the operation's completion, and the
  /// operation never reaches the kernel.
  func decide(_ operation: RingOperation, descriptor: Int32, token: UInt64, count: Int) -> Int32?
  /// Returns how long to delay a completion from the kernel. Called once per completion.
  func delay(of completion: Completion) -> Nanoseconds
  /// Whether faults also apply to sockets. If so, `Ring.sendNow` is disabled so that every send is a ring operation.
  var touchesSockets: Bool { get }
}

extension FaultLayer {
  package func delay(of completion: Completion) -> Nanoseconds { .zero }
  package var touchesSockets: Bool { true }
}
