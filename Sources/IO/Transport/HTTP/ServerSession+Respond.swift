import FSPrimitives

extension ServerSession {
  /// Sends a complete response: headers, a copy of the body, then any `trailers`. `head` must have been started with
  /// `beginResponse`; `content-length` is added to it. Returns false if the stream is closed or already has a response.
  @discardableResult package func respond(
    _ handle: StreamHandle, _ head: HeaderBlock,
    body: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: nil, count: 0),
    trailers: HeaderBlock? = nil
  ) -> Bool {
    guard let slot = slab.find(handle), !slot.pointee.flags.contains(.responded) else { return false }
    if head.allowsBody, trailers == nil { head.add("content-length", UInt64(body.count)) }
    slot.pointee.flags.insert([.responded, .finished])
    let isBodiless = slot.pointee.method == .head || !head.allowsBody
    if !isBodiless, let base = body.baseAddress { append(base, body.count, to: slot) }
    keepTrailers(slot, trailers)
    return submit(slot, head, isComplete: trailers == nil)
  }

  /// Like the other `respond`, but a large body is not copied at once.
  @discardableResult package func respond(_ handle: StreamHandle, _ head: HeaderBlock, sharing body: [UInt8]) -> Bool {
    guard body.count > LargeBody.copiedBytesMax, let slot = slab.find(handle), slot.pointee.method != .head,
      !slot.pointee.flags.contains(.responded)
    else { return body.withUnsafeBytes { respond(handle, head, body: $0) } }
    head.add("content-length", UInt64(body.count))
    slot.pointee.flags.insert([.responded, .finished])
    share(body, with: slot)
    return submit(slot, head, isComplete: true)
  }

  /// Begins a streamed response, to be continued with `write` and `finish`. The request must allow it
  /// (`RequestView.allowsStreaming`).
  @discardableResult package func respondStreaming(_ handle: StreamHandle, _ head: HeaderBlock) -> Bool {
    guard let slot = slab.find(handle), !slot.pointee.flags.contains(.responded) else { return false }
    slot.pointee.flags.insert(.responded)
    return submit(slot, head, isComplete: false)
  }

  /// Appends a copy of the bytes to a streamed response. Returns the number of bytes buffered in the stream, or nil if
  /// it is closed. Above the low-water mark (`HTTPLimits.streamLowBytes`), stop writing until `.drained`.
  @discardableResult package func write(_ handle: StreamHandle, _ bytes: UnsafeRawBufferPointer) -> Int? {
    guard let slot = slab.find(handle), slot.pointee.flags.contains(.responded),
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

  /// Like the other `write`, but large parts are not copied at once. The result then counts only their first piece.
  @discardableResult package func write(_ handle: StreamHandle, sharing bytes: [UInt8]) -> Int? {
    guard bytes.count > LargeBody.copiedBytesMax, let slot = slab.find(handle), slot.pointee.method != .head,
      slot.pointee.flags.intersection([.responded, .finished]) == .responded
    else { return bytes.withUnsafeBytes { write(handle, $0) } }
    share(bytes, with: slot)
    return write(handle, UnsafeRawBufferPointer(start: nil, count: 0))
  }

  /// Ends a streamed response.
  @discardableResult package func finish(_ handle: StreamHandle, trailers: HeaderBlock? = nil) -> Bool {
    guard let slot = slab.find(handle), slot.pointee.flags.contains(.responded),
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
    slot.pointee.flags.insert([.responded, .finished])
    submitReset(slot, .responseFailed)
  }

  private func append(_ bytes: UnsafeRawPointer, _ count: Int, to slot: UnsafeMutablePointer<StreamSlot>) {
    if slot.pointee.flags.contains(.largeResponse) {
      return share(Array(UnsafeRawBufferPointer(start: bytes, count: count)), with: slot)
    }
    slot.pointee.out.append(bytes, count)
    waitingBytes += count
  }

  @inline(never) private func share(_ bytes: [UInt8], with slot: UnsafeMutablePointer<StreamSlot>) {
    let body = largeResponses[slot.pointee.index] ?? LargeBody(capacity: 0, charge: budget.chargeLargeBody)
    body.enqueue(bytes)
    largeResponses[slot.pointee.index] = body
    slot.pointee.flags.insert(.largeResponse)
    refill(slot)
  }

  /// Moves the next pieces of a large response to the slot's buffer, so that the buffer is not low while there are more.
  @inline(never) func refill(_ slot: UnsafeMutablePointer<StreamSlot>) {
    while slot.pointee.out.count - slot.pointee.outSent < limits.streamLowBytes,
      let body = largeResponses[slot.pointee.index]
    {
      slot.pointee.out.dropFirst(slot.pointee.outSent)
      slot.pointee.outSent = 0
      waitingBytes += body.move(bytesMax: limits.turnOutputBytes, to: &slot.pointee.out)
      if body.isDrained { dropLargeResponse(slot) }
    }
  }

  @inline(__always) func dropLargeResponse(_ slot: UnsafeMutablePointer<StreamSlot>) {
    if slot.pointee.flags.remove(.largeResponse) != nil { largeResponses[slot.pointee.index] = nil }
  }

  private func submit(_ slot: UnsafeMutablePointer<StreamSlot>, _ head: HeaderBlock, isComplete: Bool) -> Bool {
    // The request's body has been read by now.
    budget.give(slot.pointee.body.count)
    slot.pointee.body.clear(keeping: 4096)
    dropLargeRequest(slot)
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
