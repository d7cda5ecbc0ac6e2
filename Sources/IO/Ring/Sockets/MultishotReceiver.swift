import Glibc

/// Receives from one socket with a multishot operation, and hands out one chunk for each request.
///
/// The kernel keeps receiving whether or not the owner asks. To preserve backpressure, the first chunk that nobody
/// asked for cancels the operation. That chunk, and those that were already on their way, wait in their buffers, so
/// the memory that all paused sockets hold together is limited by `ReceiveBuffers`.
///
/// Multishot suits small messages. After a chunk that fills its buffer, or when the buffers run out, `request` declines
/// until the owner has made a number of small receives in a row with a buffer of its own.
///
/// **Invariants.** Chunks are handed out in order. A request with a backlog has a wake-up completion in flight.
package final class MultishotReceiver {
  private enum State { case idle, armed, cancelled }

  private static let smallReceivesBeforeRetry = 16
  /// The result of a wake-up completion. The kernel does not use it for receives.
  private static let wakeUp = -EINPROGRESS

  private let ring: Ring
  private let buffers: ReceiveBuffers
  private let socket: Int32
  private let token: UInt64
  private var state = State.idle
  /// The data, and possibly the end of the stream, that arrived without a request.
  private var backlog: [Completion] = []
  private var isWakingUp = false
  /// The chunk that the owner is using.
  private var lent: Completion?
  private var smallReceivesLeft = 0

  /// Returns nil if the ring has no `receiveBuffers`.
  package init?(_ socket: Int32, ring: Ring, token: UInt64) {
    guard let buffers = ring.receiveBuffers else { return nil }
    (self.ring, self.buffers, self.socket, self.token) = (ring, buffers, socket, token)
  }

  deinit {
    if let lent { buffers.release(lent) }
    for completion in backlog { buffers.release(completion) }
  }

  /// Whether no completion is outstanding.
  package var isQuiet: Bool { state == .idle && !isWakingUp }

  /// A copy of the data that has arrived and has not been handed out.
  package var unreadBytes: [UInt8] { backlog.flatMap { buffers.bytes(of: $0) } }

  /// Asks for the next chunk, which invalidates the previous one. Returns false if the owner must receive it itself.
  package func request() -> Bool {
    if let lent { buffers.release(lent) }
    lent = nil
    if !backlog.isEmpty {
      isWakingUp = true
      ring.post(Self.wakeUp, token: token)
    } else if state == .idle {
      guard smallReceivesLeft == 0 else { return false }
      state = .armed
      ring.receiveMany(socket, token: token)
    }
    return true
  }

  /// Notes the size of a chunk that the owner has received itself.
  package func noteOwnReceive(count: Int) {
    smallReceivesLeft = count < ReceiveBuffers.bufferBytes ? smallReceivesLeft - 1 : Self.smallReceivesBeforeRetry
  }

  /// Handles a completion, and returns the requested chunk if there is one now. It is empty at the end of the stream or
  /// on an error. If the result is nil and `isQuiet` is true, a request has lapsed and must be repeated.
  package func take(_ completion: Completion, isRequested: Bool) -> UnsafeRawBufferPointer? {
    if completion.result == Self.wakeUp {
      isWakingUp = false
      return isRequested ? lend(backlog.removeFirst()) : nil
    }
    if !completion.isMore { state = .idle }
    if completion.result == -ENOBUFS || completion.result == ReceiveBuffers.bufferBytes {
      smallReceivesLeft = Self.smallReceivesBeforeRetry
      cancel()
    }
    if completion.result == -ENOBUFS || completion.result == -ECANCELED {
      buffers.release(completion)
      return nil
    }
    if isRequested, backlog.isEmpty { return lend(completion) }
    backlog.append(completion)
    cancel()
    return nil
  }

  private func lend(_ completion: Completion) -> UnsafeRawBufferPointer {
    lent = completion
    return buffers.bytes(of: completion)
  }

  private func cancel() {
    guard state == .armed else { return }
    state = .cancelled
    ring.cancel(token)
  }
}
