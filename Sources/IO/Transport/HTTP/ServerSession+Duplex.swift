// Full-duplex requests, whose response starts while the body is still arriving. Their paths begin with `duplexPrefix`.
// Each chunk of the body is reported as `.part`, and its end as `.request`, as usual.

extension ServerSession {
  /// Handles a body chunk other than the last.
  func partReceived(_ slot: UnsafeMutablePointer<StreamSlot>) {
    guard !duplexPrefix.isEmpty, !slot.pointee.flags.contains(.rejected),
      RequestView(slot: slot).path.starts(with: duplexPrefix), events.last != .part(slot.pointee.handle)
    else { return }
    events.append(.part(slot.pointee.handle))
  }

  /// Like `respondStreaming`, but keeps the request body received so far.
  package func respondDuplex(_ handle: StreamHandle, _ head: HeaderBlock) {
    guard let slot = slab.find(handle) else { return }
    var body = RawBlock()
    swap(&body, &slot.pointee.body)
    respondStreaming(handle, head)
    swap(&body, &slot.pointee.body)
  }

  /// Discards the first `count` bytes of the request body.
  package func consume(_ handle: StreamHandle, _ count: Int) {
    guard let slot = slab.find(handle), count > 0 else { return }
    guard count < slot.pointee.body.count else { return dropBody(handle) }
    budget.give(count)
    // Reallocate, because the old buffer may be much larger than the amount that is now charged to the budget.
    var rest = RawBlock()
    if let base = slot.pointee.body.base { rest.append(base + count, slot.pointee.body.count - count) }
    slot.pointee.body.release()
    slot.pointee.body = rest
  }
}

extension RequestView {
  /// Whether the whole request has arrived.
  package var isComplete: Bool { slot.pointee.flags.contains(.complete) }
  /// Whether the response has begun.
  package var hasResponse: Bool { slot.pointee.flags.contains(.responded) }
  /// Whether the response has ended.
  package var isFinished: Bool { slot.pointee.flags.contains(.finished) }
}
