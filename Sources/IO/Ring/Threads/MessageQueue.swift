import Synchronization

/// Carries messages from any thread to the ring's thread, in the order in which each thread has sent them. It takes no lock.
///
///     queue.sender.send(message)                                 // on any thread
///     for message in queue.take(completion.result) { … }         // when the ring returns `token`
///
/// Waking a thread costs far more than a message. A receiver that looks for messages in every turn can therefore announce when it
/// sleeps, with `beginSleep` and `endSleep`. It is then woken only in between.
@usableFromInline package final class MessageQueue<Message: Sendable> {
  /// The side of the other threads. It stays usable after the queue is gone.
  ///
  /// The messages form a stack (Treiber, 1986). The receiver takes all of it at once, so the ABA problem cannot occur.
  @usableFromInline package final class Sender: @unchecked Sendable {
    @usableFromInline struct Item {
      @usableFromInline let message: Message
      @usableFromInline var next: UnsafeMutablePointer<Item>?

      @inlinable init(message: consuming Message) { self.message = message }
    }

    fileprivate let wakeUp: WakeUp
    @usableFromInline let newest = Atomic<UnsafeMutablePointer<Item>?>(nil)
    /// Whether the next sender has to wake the receiver. The sender that does so clears it.
    ///
    /// A sender adds its message and then reads this flag. The receiver sets the flag and then looks for messages. All four accesses
    /// are sequentially consistent, so at least one of the two threads sees the other's write (as in Dekker's algorithm).
    fileprivate let needsWakeUp = Atomic(true)

    /// Throws if no descriptor is free.
    package init() throws(SystemError) { wakeUp = try WakeUp() }

    deinit { take { _ in } }

    package func send(_ message: consuming Message) {
      add(message)
      wakeIfAsleep()
    }

    /// Adds a message without waking the receiver. `wakeIfAsleep` must follow.
    @inlinable package func add(_ message: consuming Message) {
      let item = UnsafeMutablePointer<Item>.allocate(capacity: 1)
      item.initialize(to: Item(message: message))
      var (isSent, previous) = (false, newest.load(ordering: .relaxed))
      while !isSent {
        item.pointee.next = previous
        (isSent, previous) = newest.weakCompareExchange(
          expected: previous, desired: item, ordering: .sequentiallyConsistent)
      }
    }

    package func wakeIfAsleep() {
      guard needsWakeUp.load(ordering: .sequentiallyConsistent), !isEmpty else { return }
      if needsWakeUp.exchange(false, ordering: .sequentiallyConsistent) { wakeUp.wake() }
    }

    fileprivate var isEmpty: Bool { newest.load(ordering: .sequentiallyConsistent) == nil }

    /// Removes all messages, and passes them to `handle`, the oldest first.
    @inlinable func take(_ handle: (consuming Message) -> Void) {
      var remaining = newest.exchange(nil, ordering: .acquiringAndReleasing)
      var oldest: UnsafeMutablePointer<Item>?
      while let item = remaining {
        remaining = item.pointee.next
        item.pointee.next = oldest
        oldest = item
      }
      while let item = oldest {
        let taken = item.move()
        item.deallocate()
        oldest = taken.next
        handle(taken.message)
      }
    }
  }

  @usableFromInline package let sender: Sender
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

  /// Returns the waiting messages, of which there may be none. The ring then returns `token` for the next one.
  package func take(_ result: Int32) -> [Message] {
    acknowledge(result)
    var messages: [Message] = []
    if !beginSleep() { sender.take { messages.append($0) } }
    return messages
  }

  // MARK: - For a receiver that looks for messages in every turn

  package var isEmpty: Bool { sender.isEmpty }

  /// Passes the waiting messages to `handle`, in order.
  @inlinable package func takeWaiting(_ handle: (consuming Message) -> Void) { sender.take(handle) }

  /// Handles the completion with `token`.
  package func acknowledge(_ result: Int32) { if result > 0 { sender.wakeUp.reset() } }

  /// Call before waiting for the ring. Returns false if there are messages, for which the ring may not return `token`.
  package func beginSleep() -> Bool {
    sender.needsWakeUp.store(true, ordering: .sequentiallyConsistent)
    return isEmpty
  }

  /// Until the next `beginSleep`, senders do not wake the ring.
  package func endSleep() { sender.needsWakeUp.store(false, ordering: .relaxed) }
}
