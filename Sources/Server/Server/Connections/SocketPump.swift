import FSRing

/// Tracks a socket's operations in flight and closes it safely: cancel them, wait for all completions, then close.
///
/// At most one receive and one send are in flight. The kernel owns the receive buffer during a receive.
/// With `multishot`, receives come from a `MultishotReceiver` whenever that is possible.
/// Callers try `sendNow` first, because most sockets accept the data immediately and no completion is needed.
package final class SocketPump {
  package let descriptor: Int32
  private let ring: Ring
  private let receiveToken: UInt64
  private let sendToken: UInt64
  /// Whether the bytes that `receive` asked for are outstanding.
  private(set) var isReceiving = false
  private let multishot: MultishotReceiver?
  /// Whether a receive into `buffer` is in flight.
  private var isUsingBuffer = false
  package private(set) var isSending = false
  var isConnecting = false
  private(set) var isClosing = false
  private var buffer: UnsafeMutableRawBufferPointer
  private let bufferBytesMin: Int
  private let bufferBytesMax: Int
  /// The buffer grows after a receive that filled it, and shrinks after a small receive.
  private var wasFull = false
  private var wasSmall = false
  /// The bytes in `buffer` that arrived after `close`.
  private var lateCount = 0

  init(
    _ descriptor: Int32, ring: Ring, receive: Token, send: Token, bufferBytes: Int, bufferBytesMax: Int,
    multishot: Bool = false
  ) {
    self.multishot = multishot ? MultishotReceiver(descriptor, ring: ring, token: receive.rawValue) : nil
    self.descriptor = descriptor
    self.ring = ring
    receiveToken = receive.rawValue
    sendToken = send.rawValue
    buffer = .allocate(byteCount: bufferBytes, alignment: 16)
    bufferBytesMin = bufferBytes
    self.bufferBytesMax = bufferBytesMax
  }

  deinit {
    precondition(isQuiet, "a socket is released only when no operation is in flight")
    buffer.deallocate()
  }

  /// Whether no operation is in flight.
  var isQuiet: Bool { !isUsingBuffer && !isSending && !isConnecting && multishot?.isQuiet != false }

  func receive() {
    guard !isReceiving, !isClosing else { return }
    isReceiving = true
    if multishot?.request() == true { return }
    if wasFull, buffer.count < bufferBytesMax { replaceBuffer(min(buffer.count * 4, bufferBytesMax)) }
    if wasSmall, buffer.count > bufferBytesMin { replaceBuffer(bufferBytesMin) }
    isUsingBuffer = true
    ring.receive(descriptor, into: buffer, expectingNothing: !wasFull, token: receiveToken)
  }

  private func replaceBuffer(_ count: Int) {
    buffer.deallocate()
    buffer = .allocate(byteCount: count, alignment: 16)
  }

  /// The size of the receive buffer.
  var heldBytes: Int { buffer.count }

  /// Like `received(_:)` for a result, but for a socket with `multishot`. Returns nil if the completion brings nothing
  /// for the caller, except that it may be the last one of a closing socket.
  func received(_ completion: Completion) -> UnsafeRawBufferPointer? {
    guard let multishot, !isUsingBuffer else {
      multishot?.noteOwnReceive(count: Int(completion.result))
      return received(completion.result)
    }
    if let bytes = multishot.take(completion, isRequested: isReceiving && !isClosing) {
      isReceiving = false
      return bytes
    }
    if isReceiving, multishot.isQuiet {
      isReceiving = false
      receive()
    }
    return nil
  }

  /// Returns the received bytes, which are valid until the next `receive`. Empty at end of stream or on error.
  func received(_ result: Int32) -> UnsafeRawBufferPointer {
    (isReceiving, isUsingBuffer) = (false, false)
    guard result > 0, !isClosing else {
      lateCount = max(0, Int(result))
      return UnsafeRawBufferPointer(start: nil, count: 0)
    }
    wasFull = Int(result) == buffer.count
    wasSmall = Int(result) < bufferBytesMin / 2
    return UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(buffer)[..<Int(result)])
  }

  /// The bytes that were taken from the socket but not returned by `received`. Complete once `close` has returned true.
  var unreadBytes: [UInt8] { Array(buffer[..<lateCount]) + (multishot?.unreadBytes ?? []) }

  /// Sends without blocking and returns the number of bytes that the socket accepted.
  func sendNow(_ bytes: UnsafeRawBufferPointer) -> Int {
    precondition(!isSending, "bytes are sent in order")
    return ring.sendNow(descriptor, bytes)
  }

  func send(_ bytes: UnsafeRawBufferPointer) {
    precondition(!isSending, "one send at a time")
    isSending = true
    ring.send(descriptor, bytes, token: sendToken)
  }

  func sent() { isSending = false }

  /// Cancels the operations in flight, which complete soon after. Returns true if there are none and the socket has
  /// been closed.
  func close() -> Bool {
    if !isClosing {
      isClosing = true
      // Do not use `ring.shutdown`. The kernel runs it on a worker that resolves the descriptor late, when it may
      // already have been closed and reused for another connection.
      if !isQuiet { ring.cancelAll(on: descriptor) }
    }
    guard isQuiet else { return false }
    ring.close(descriptor)
    return true
  }
}
