import Synchronization

/// Carries messages from any thread to the ring's thread, in the order in which each thread has sent them. It takes no lock.
///
///     queue.sender.send(message)                                 // on any thread
///     for message in queue.take(completion.result) { … }         // when the ring returns `token`
package final class MessageQueue<Message: Sendable> {
  /// The side of the other threads. It stays usable after the queue is gone.
  ///
  /// The messages form a stack (Treiber, 1986). The receiver takes all of it at once, so the ABA problem cannot occur.
  package final class Sender: @unchecked Sendable {
    private struct Item {
      let message: Message
      var next: UnsafeMutablePointer<Item>?
    }

    fileprivate let wakeUp: WakeUp
    private let newest = Atomic<UnsafeMutablePointer<Item>?>(nil)

    /// Throws if no descriptor is free.
    package init() throws(SystemError) { wakeUp = try WakeUp() }

    deinit { _ = take() }

    package func send(_ message: consuming Message) {
      let item = UnsafeMutablePointer<Item>.allocate(capacity: 1)
      item.initialize(to: Item(message: message))
      var (isSent, previous) = (false, newest.load(ordering: .relaxed))
      while !isSent {
        item.pointee.next = previous
        (isSent, previous) = newest.weakCompareExchange(
          expected: previous, desired: item, ordering: .acquiringAndReleasing)
      }
      if previous == nil { wakeUp.wake() }
    }

    fileprivate func take() -> [Message] {
      var (messages, next) = ([Message](), newest.exchange(nil, ordering: .acquiringAndReleasing))
      while let item = next {
        let taken = item.move()
        item.deallocate()
        messages.append(taken.message)
        next = taken.next
      }
      messages.reverse()
      return messages
    }
  }

  package let sender: Sender
  private let ring: Ring
  private let token: UInt64

  /// Receives from a sender that may have been used already. A sender has one queue.
  package init(_ sender: Sender, ring: Ring, token: UInt64) {
    (self.ring, self.token, self.sender) = (ring, token, sender)
  }

  /// Throws if no descriptor is free.
  package convenience init(ring: Ring, token: UInt64) throws(SystemError) {
    self.init(try Sender(), ring: ring, token: token)
  }

  /// Makes the ring return `token` once when there are messages.
  package func poll() { ring.pollReadable(sender.wakeUp.descriptor, token: token) }

  /// Returns the waiting messages. There may be none.
  package func take(_ result: Int32) -> [Message] {
    if result > 0 { sender.wakeUp.reset() }
    return sender.take()
  }
}
