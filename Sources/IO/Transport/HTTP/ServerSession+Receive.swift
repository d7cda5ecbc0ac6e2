import Glibc

// How the parser of each HTTP version stores a request in its slot. The limits of a request are enforced here.

extension ServerSession {
  /// Stores a header field if the server knows it. `name` is in lower case.
  @inline(__always) func storeHeader(
    _ slot: UnsafeMutablePointer<StreamSlot>, _ name: UnsafePointer<UInt8>, _ nameCount: Int,
    _ value: UnsafePointer<UInt8>, _ valueCount: Int
  ) {
    if let known = KnownHeader(name, nameCount) {
      knownHeader(slot, known, value, valueCount)
    } else if nameCount > 3, memcmp(name, "fs-", 3) == 0, !slot.pointee.flags.contains(.unknownFS) {
      slot.pointee.flags.insert(.unknownFS)
      slot.pointee.unknownFS = slot.pointee.keep(name, nameCount)
    }
  }

  private func knownHeader(
    _ slot: UnsafeMutablePointer<StreamSlot>, _ known: KnownHeader, _ value: UnsafePointer<UInt8>, _ valueCount: Int
  ) {
    let bit: UInt32 = 1 << UInt32(known.rawValue)
    if slot.pointee.present & bit != 0 {
      if known != .accept, known != .acceptEncoding { slot.pointee.repeated = slot.pointee.repeated ?? known }
      return
    }
    slot.pointee.present |= bit
    slot.pointee.known[known.rawValue] = slot.pointee.keep(value, valueCount)
    if known == .contentLength { slot.pointee.contentLength = decimal(value, valueCount) }
  }

  /// Handles the end of the headers of a request that has a body.
  func awaitBody(_ slot: UnsafeMutablePointer<StreamSlot>, honoursExpect: Bool) {
    let view = RequestView(slot: slot)
    var waits = honoursExpect && view.header(.expect)?.equalsIgnoringCase("100-continue") == true
    // The HTTP client of Java 17 cannot handle a final status in place of 100 Continue, so it is always asked for its body.
    if waits, view.header(.userAgent)?.starts(with: "Java-http-client/".utf8) == true {
      submitContinue(slot)
      waits = false
    }
    let length = slot.pointee.contentLength ?? 0
    if length > UInt64(limits.bodyBytesMax) {
      guard length <= UInt64(limits.largeBodyBytesMax) else { return reject(slot, .bodyTooLarge) }
      if waits { slot.pointee.flags.insert(.awaitsLargeBody) }
      return events.append(.announcesLargeBody(slot.pointee.handle))
    }
    guard waits else { return }
    if !budget.fits(Int(length), bodyBytes: Int(length)) { return reject(slot, .overBudget) }
    events.append(.expectsContinue(slot.pointee.handle))
  }

  /// Appends to the request body, or rejects the request if the bytes exceed a limit.
  @inline(__always) func storeBody(_ slot: UnsafeMutablePointer<StreamSlot>, _ bytes: UnsafeRawPointer, _ count: Int) {
    if slot.pointee.flags.contains(.largeRequest) { return storeLargeBody(slot, bytes, count) }
    if slot.pointee.body.count + count > limits.bodyBytesMax { return reject(slot, .bodyTooLarge) }
    let bodyBytes = max(slot.pointee.body.count + count, Int(clamping: slot.pointee.contentLength ?? 0))
    guard budget.take(count, bodyBytes: bodyBytes) else { return reject(slot, .overBudget) }
    if slot.pointee.body.count == 0, let length = slot.pointee.contentLength, length <= UInt64(limits.bodyBytesMax) {
      // The announced length is trusted only up to 64 KiB.
      _ = slot.pointee.body.reserve(max(count, min(Int(length), 64 << 10)))
    }
    slot.pointee.body.append(bytes, count)
  }

  @inline(never) private func storeLargeBody(
    _ slot: UnsafeMutablePointer<StreamSlot>, _ bytes: UnsafeRawPointer, _ count: Int
  ) {
    let isStored = largeRequests[slot.pointee.index]?.append(UnsafeRawBufferPointer(start: bytes, count: count))
    if isStored != true { reject(slot, .bodyTooLarge) }
  }

  @inline(__always) func dropLargeRequest(_ slot: UnsafeMutablePointer<StreamSlot>) {
    if slot.pointee.flags.remove(.largeRequest) != nil { largeRequests[slot.pointee.index] = nil }
  }

  func completed(_ slot: UnsafeMutablePointer<StreamSlot>) {
    slot.pointee.flags.insert(.complete)
    if slot.pointee.flags.contains(.rejected) { return }
    counters.requests += 1
    events.append(.request(slot.pointee.handle))
  }

  func reject(_ slot: UnsafeMutablePointer<StreamSlot>, _ reason: RejectionReason) {
    if slot.pointee.flags.contains(.rejected) { return }
    slot.pointee.flags.insert(.rejected)
    counters.rejected += 1
    budget.give(slot.pointee.body.count)
    slot.pointee.body.clear(keeping: 0)
    dropLargeRequest(slot)
    events.append(.rejected(slot.pointee.handle, reason))
  }

  func close(_ slot: UnsafeMutablePointer<StreamSlot>, error: UInt32) {
    let flags = slot.pointee.flags
    if flags.contains(.delivered), !flags.contains(.finished) {
      events.append(.closed(slot.pointee.handle, error: error))
    }
    budget.give(slot.pointee.body.count)
    waitingBytes -= slot.pointee.out.count - slot.pointee.outSent
    dropLargeRequest(slot)
    dropLargeResponse(slot)
    slab.give(slot)
  }
}

extension UnsafeRawBufferPointer {
  /// Compares with `text`, which is in lower case, ignoring the case of ASCII letters.
  func equalsIgnoringCase(_ text: StaticString) -> Bool {
    count == text.utf8CodeUnitCount && indices.allSatisfy { asciiLowercased(self[$0]) == text.utf8Start[$0] }
  }
}

func asciiLowercased(_ byte: UInt8) -> UInt8 { byte >= 0x41 && byte <= 0x5A ? byte | 0x20 : byte }
