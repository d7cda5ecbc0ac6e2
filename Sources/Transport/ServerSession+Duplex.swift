// Requests that are answered while they still come: those whose path begins with `duplexPrefix`. Each piece of such a body is told
// by `.part`, its end by `.request` as ever.

extension ServerSession {
  /// A piece of a body has come, and not the last one.
  func partCame(_ slot: UnsafeMutablePointer<StreamSlot>) {
    guard !duplexPrefix.isEmpty, !slot.pointee.flags.contains(.refused),
      RequestView(slot: slot).path.starts(with: duplexPrefix), events.last != .part(slot.pointee.handle)
    else { return }
    events.append(.part(slot.pointee.handle))
  }

  /// As `respondStreaming`, but what has come of the request's body stays.
  package func respondDuplex(_ handle: StreamHandle, _ head: HeaderBlock) {
    guard let slot = slab.find(handle) else { return }
    var body = RawBlock()
    swap(&body, &slot.pointee.body)
    respondStreaming(handle, head)
    swap(&body, &slot.pointee.body)
  }

  /// The first bytes of the request's body were read.
  package func consume(_ handle: StreamHandle, _ count: Int) {
    guard let slot = slab.find(handle), count > 0 else { return }
    guard count < slot.pointee.body.count else { return dropBody(handle) }
    budget.give(count)
    // A new block: the old one may be much larger than what the budget counts from now on.
    var rest = RawBlock()
    if let base = slot.pointee.body.base { rest.append(base + count, slot.pointee.body.count - count) }
    slot.pointee.body.release()
    slot.pointee.body = rest
  }
}

extension RequestView {
  /// All of the request has come.
  package var isComplete: Bool { slot.pointee.flags.contains(.complete) }
  /// Its answer has begun.
  package var isAnswered: Bool { slot.pointee.flags.contains(.answered) }
  /// Its answer has ended.
  package var isFinished: Bool { slot.pointee.flags.contains(.finished) }
}
