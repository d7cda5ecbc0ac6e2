/// Carries messages from any thread to the ring's thread, in the order in which each thread has sent them.
///
///     queue.sender.send(message)                                 // on any thread
///     for message in queue.take(completion.result) { … }         // when the ring returns `token`
package final class MessageQueue<Message: Sendable> {
  /// The side of the other threads. It stays usable after the queue is gone.
  package final class Sender: @unchecked Sendable {
    fileprivate let wakeUp: WakeUp
    private let lock = Condition()
    private var messages: [Message] = []

    fileprivate init(_ wakeUp: consuming WakeUp) { self.wakeUp = wakeUp }

    package func send(_ message: Message) {
      let isFirst = lock.withLock {
        messages.append(message)
        return messages.count == 1
      }
      if isFirst { wakeUp.wake() }
    }

    fileprivate func take() -> [Message] { lock.withLock { exchange(&messages, with: []) } }
  }

  package let sender: Sender
  private let ring: Ring
  private let token: UInt64

  /// Throws if no descriptor is free.
  package init(ring: Ring, token: UInt64) throws(SystemError) {
    (self.ring, self.token, sender) = (ring, token, Sender(try WakeUp()))
  }

  /// Makes the ring return `token` once when there are messages.
  package func poll() { ring.pollReadable(sender.wakeUp.descriptor, token: token) }

  /// Returns the waiting messages. There may be none.
  package func take(_ result: Int32) -> [Message] {
    if result > 0 { sender.wakeUp.reset() }
    return sender.take()
  }
}
