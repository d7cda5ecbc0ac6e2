import Primitives

extension ServerSession {
  /// Answers, all at once. `head` was begun by `answer(status)`; `content-length` is added to it. The body is copied. False
  /// when the stream has gone or is answered already. With `trailers`, those follow the body.
  @discardableResult package func respond(
    _ handle: StreamHandle, _ head: HeaderBlock,
    body: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: nil, count: 0),
    trailers: HeaderBlock? = nil
  ) -> Bool {
    guard let slot = slab.find(handle), !slot.pointee.flags.contains(.answered) else { return false }
    if head.allowsBody, trailers == nil { head.add("content-length", UInt64(body.count)) }
    slot.pointee.flags.insert([.answered, .finished])
    let isBodiless = slot.pointee.method == .head || !head.allowsBody
    if !isBodiless, let base = body.baseAddress { append(base, body.count, to: slot) }
    keepTrailers(slot, trailers)
    return submit(slot, head, isComplete: trailers == nil)
  }

  /// Answers piece by piece: `write`, then `finish`. The request must allow it (`RequestView.allowsStreaming`).
  @discardableResult package func respondStreaming(_ handle: StreamHandle, _ head: HeaderBlock) -> Bool {
    guard let slot = slab.find(handle), !slot.pointee.flags.contains(.answered) else { return false }
    slot.pointee.flags.insert(.answered)
    return submit(slot, head, isComplete: false)
  }

  /// Adds to a streamed answer (copied). Returns the bytes that now wait in the stream, or nil when it has gone. Above the
  /// low mark (`HTTPLimits.streamLowBytes`) stop and await `.drained`.
  @discardableResult package func write(_ handle: StreamHandle, _ bytes: UnsafeRawBufferPointer) -> Int? {
    guard let slot = slab.find(handle), slot.pointee.flags.contains(.answered),
      !slot.pointee.flags.contains(.finished)
    else { return nil }
    if slot.pointee.outSent > 0, slot.pointee.outSent * 2 > slot.pointee.out.count {
      slot.pointee.out.dropFirst(slot.pointee.outSent)
      slot.pointee.outSent = 0
    }
    if let base = bytes.baseAddress, slot.pointee.method != .head { append(base, bytes.count, to: slot) }
    resume(slot)
    let waiting = slot.pointee.out.count - slot.pointee.outSent
    if waiting >= limits.streamLowBytes { slot.pointee.flags.insert(.filled) }
    return waiting
  }

  /// Ends a streamed answer.
  @discardableResult package func finish(_ handle: StreamHandle, trailers: HeaderBlock? = nil) -> Bool {
    guard let slot = slab.find(handle), slot.pointee.flags.contains(.answered),
      !slot.pointee.flags.contains(.finished)
    else { return false }
    slot.pointee.flags.insert(.finished)
    keepTrailers(slot, trailers)
    resume(slot)
    return true
  }

  /// Ends a streamed response with an error that every client sees, after the bytes that were written: by RST_STREAM with
  /// INTERNAL_ERROR, or by closing the connection without the last chunk. No `.closed` follows.
  package func abort(_ handle: StreamHandle) {
    if finish(handle) { slab.find(handle)?.pointee.flags.insert(.aborted) }
  }

  /// Ends a stream at once with an error that the client sees. Unsent output is dropped, and no `.closed` follows.
  package func reset(_ handle: StreamHandle) {
    guard let slot = slab.find(handle) else { return }
    slot.pointee.flags.insert([.answered, .finished])
    submitReset(slot, .responseFailed)
  }

  private func append(_ bytes: UnsafeRawPointer, _ count: Int, to slot: UnsafeMutablePointer<StreamSlot>) {
    slot.pointee.out.append(bytes, count)
    waitingBytes += count
  }

  private func submit(_ slot: UnsafeMutablePointer<StreamSlot>, _ head: HeaderBlock, isComplete: Bool) -> Bool {
    // The request's body has been read by now.
    budget.give(slot.pointee.body.count)
    slot.pointee.body.clear(keeping: 4096)
    return submitHead(slot, head, isComplete: isComplete)
  }

  private func keepTrailers(_ slot: UnsafeMutablePointer<StreamSlot>, _ trailers: HeaderBlock?) {
    guard let trailers, trailers.count > 0 else { return }
    slot.pointee.trailers = trailers.detached()
    slot.pointee.trailerCount = trailers.count
  }

  private func resume(_ slot: UnsafeMutablePointer<StreamSlot>) {
    guard slot.pointee.flags.contains(.deferred) else { return }
    slot.pointee.flags.remove(.deferred)
    resumeBody(slot)
  }

  func noteSent(_ count: Int) {
    waitingBytes -= count
    bodyBytesSent &+= UInt64(count)
  }

  func noteDrained(_ slot: UnsafeMutablePointer<StreamSlot>) {
    guard slot.pointee.flags.contains(.filled),
      slot.pointee.out.count - slot.pointee.outSent < limits.streamLowBytes
    else { return }
    slot.pointee.flags.remove(.filled)
    if !slot.pointee.flags.contains(.finished) { events.append(.drained(slot.pointee.handle)) }
  }
}
