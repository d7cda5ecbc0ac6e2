import FSAPI
import FSNode
import FSPGWire
import FSPrimitives
import FSRing
import FSSQLSession
import FSSQLTypes
import Synchronization

/// The meeting point of one SQL session's thread and the node's thread.
///
/// The session sends messages through a queue that all sessions share, and blocks here until the node's thread has delivered a
/// reply, input, or space for output.
final class SessionThread: @unchecked Sendable {
  enum Message: Sendable {
    case event(SessionEvent)
    case output([UInt8])
    /// The session has taken input that had reached its limit.
    case resumedInput
    /// The last output of an `SQLRequest`, or its error.
    case completed(Result<[UInt8], SQLError>)
    /// The reply to an `SQLTableRequest`.
    indirect case replied(Reply)
    case sweepRequested
    /// The thread is about to exit.
    case finished
  }

  let id: SessionID
  /// Nil if tracing is off. Only the session's thread uses it.
  let spans: SessionTracer?
  private let queue: MessageQueue<(SessionID, Message)>.Sender
  /// 0, or 1 after a cancel request, or 2 after termination.
  private let interruptionLevel = Atomic(0)
  /// Only the session's thread uses it.
  private var generator = SystemRandomNumberGenerator()

  /// Protects the properties below.
  private let condition = FSRing.Condition()
  private var input: [UInt8] = []
  private var reply: SessionReply?
  private var tableRequest: SQLTableRequest?
  private var unsentBytes = 0
  private var isDisconnected = false

  /// The bytes that may wait in each direction.
  private static let bufferBytesMax = 128 << 10
  /// A terminated session may exceed the limit by a message of this size, so that the client can read why it has ended.
  private static let lastMessageBytesMax = 1 << 10
  /// Statements must not take the processor from the node's thread.
  private static let niceness: Int32 = 10

  init(_ id: SessionID, queue: MessageQueue<(SessionID, Message)>.Sender, spans: SessionTracer?) {
    (self.id, self.queue, self.spans) = (id, queue, spans)
  }

  /// Runs `body` on a new thread. Throws if none can be created.
  func start(_ body: @escaping @Sendable (SessionThread) -> Void) throws(SystemError) {
    try DetachedThread.start(stackBytes: SQLLimits.stackBytes, niceness: Self.niceness) { [self] in
      body(self)
      queue.send((id, .finished))
    }
  }

  func complete(_ result: Result<[UInt8], SQLError>) { queue.send((id, .completed(result))) }

  /// Blocks until there is a request. Returns nil if the session has to end.
  func nextTableRequest() -> SQLTableRequest? {
    condition.wait(until: { tableRequest != nil || interruption == .terminated }, then: { tableRequest.take() })
  }

  func reply(_ reply: Reply) { queue.send((id, .replied(reply))) }

  // MARK: - Called by the node's thread

  func deliver(_ request: SQLTableRequest) { condition.signal { tableRequest = request } }

  /// Returns false if no more input should be read until `resumedInput`.
  func deliver(input bytes: [UInt8]) -> Bool {
    condition.signal {
      if input.isEmpty { input = bytes } else { input += bytes }
      return input.count < Self.bufferBytesMax
    }
  }

  var hasInput: Bool { condition.withLock { !input.isEmpty } }

  func deliver(_ reply: SessionReply) { condition.signal { self.reply = reply } }

  /// Reports that output has left the node.
  func acknowledge(bytes: Int) {
    let wasFull = condition.withLock { exchange(&unsentBytes, with: unsentBytes - bytes) > Self.bufferBytesMax }
    if wasFull { condition.signal {} }
  }

  func cancel() { condition.signal { _ = interruptionLevel.max(1, ordering: .relaxed) } }

  /// Makes the session end. Unless the client is gone, it can still send its last messages.
  func terminate(isDisconnected: Bool) {
    condition.signal {
      interruptionLevel.store(2, ordering: .relaxed)
      self.isDisconnected = self.isDisconnected || isDisconnected
    }
  }
}

extension SessionThread: SessionHost {
  func execute(_ request: SessionRequest) -> SessionReply {
    var request = request
    request.trace = spans?.current
    queue.send((id, .event(.requested(request))))
    var hasCancelled = false
    while true {
      if let reply = condition.wait(
        until: { reply != nil || interruption != nil && !hasCancelled }, then: { reply.take() })
      {
        return reply
      }
      hasCancelled = true
      queue.send((id, .event(.cancelled)))
    }
  }

  func rollBack(_ slot: SessionRequest.Slot) { queue.send((id, .event(.rolledBack(slot)))) }
  func requestSweep() { queue.send((id, .sweepRequested)) }
  func sleep(_ duration: Nanoseconds) { condition.wait(until: { interruption != nil }, atMost: duration, then: {}) }
  func charge(work: Int) {}
  func leaveLane() {}
  func random() -> UInt64 { generator.next() }

  var tracer: (any StatementTracer)? { spans }
  var now: Instant { Condition.now }
  var wallTime: Int64 { Int64(FSRing.wallTime() / 1_000) }

  var interruption: Interruption? {
    switch interruptionLevel.load(ordering: .relaxed) {
    case 0: nil
    case 1: .cancelled
    default: .terminated
    }
  }

  func clearCancellation() { _ = interruptionLevel.compareExchange(expected: 1, desired: 0, ordering: .relaxed) }
}

extension SessionThread: WireStream {
  func read() -> [UInt8]? {
    let bytes = condition.wait(
      until: { !input.isEmpty || interruption == .terminated }, then: { exchange(&input, with: []) })
    if bytes.count >= Self.bufferBytesMax { queue.send((id, .resumedInput)) }
    return interruption == .terminated ? nil : bytes
  }

  func read(into buffer: UnsafeMutableRawBufferPointer, until deadline: Instant?) -> WireInput {
    if let deadline, !waitForInput(until: deadline) { return .timedOut }
    guard let bytes = read() else { return .closed }
    let count = min(bytes.count, buffer.count)
    buffer.copyBytes(from: bytes.prefix(count))
    condition.withLock { input.insert(contentsOf: bytes.dropFirst(count), at: 0) }
    return .received(count: count)
  }

  func endStatement() {}

  func waitForInput(until deadline: Instant) -> Bool {
    func isReady() -> Bool { !input.isEmpty || interruption == .terminated }
    return condition.wait(until: isReady, atMost: deadline - now, then: isReady)
  }

  func write(_ bytes: [UInt8]) -> Bool {
    // A terminated session does not wait for a client that has stopped reading.
    let isOpen = condition.wait(until: { unsentBytes <= Self.bufferBytesMax || interruption == .terminated }) {
      guard !isDisconnected, unsentBytes <= Self.bufferBytesMax || bytes.count <= Self.lastMessageBytesMax else {
        return false
      }
      unsentBytes += bytes.count
      return true
    }
    if isOpen { queue.send((id, .output(bytes))) }
    return isOpen
  }
}
