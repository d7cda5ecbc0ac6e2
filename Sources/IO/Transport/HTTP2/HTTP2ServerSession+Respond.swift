import FSCNghttp2
import Glibc

/// The nghttp2 callback that supplies the next part of a response body.
func readResponseBody(
  _ session: OpaquePointer?, _ id: Int32, _ target: UnsafeMutablePointer<UInt8>?, _ size: Int,
  _ flags: UnsafeMutablePointer<UInt32>?, _ source: UnsafeMutablePointer<nghttp2_data_source>?,
  _ user: UnsafeMutableRawPointer?
) -> Int {
  guard let session, let target, let flags, let user,
    let slot = source?.pointee.ptr?.assumingMemoryBound(to: StreamSlot.self)
  else { return Int(NGHTTP2_ERR_CALLBACK_FAILURE.rawValue) }
  let count = min(size, slot.pointee.out.count - slot.pointee.outSent)
  if count > 0, let base = slot.pointee.out.base {
    memcpy(target, base + slot.pointee.outSent, count)
    slot.pointee.outSent += count
    Unmanaged<HTTP2ServerSession>.fromOpaque(user)._withUnsafeGuaranteedRef { $0.noteSent(count) }
  }
  if slot.pointee.flags.contains(.largeResponse) {
    Unmanaged<HTTP2ServerSession>.fromOpaque(user)._withUnsafeGuaranteedRef { $0.refill(slot) }
  }
  if slot.pointee.flags.contains(.filled) {
    Unmanaged<HTTP2ServerSession>.fromOpaque(user)._withUnsafeGuaranteedRef { $0.noteDrained(slot) }
  }
  guard slot.pointee.outSent == slot.pointee.out.count else { return count }
  if slot.pointee.flags.contains(.finished) {
    if slot.pointee.flags.contains(.aborted) {
      // This result makes nghttp2 reset the stream with INTERNAL_ERROR, but it would drop the bytes of this call.
      return count > 0 ? count : Int(NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE.rawValue)
    }
    endBody(session, slot, flags)
    return count
  }
  slot.pointee.out.count = 0
  slot.pointee.outSent = 0
  if count > 0 { return count }
  slot.pointee.flags.insert(.deferred)
  return Int(NGHTTP2_ERR_DEFERRED.rawValue)
}

private func endBody(
  _ session: OpaquePointer, _ slot: UnsafeMutablePointer<StreamSlot>, _ flags: UnsafeMutablePointer<UInt32>
) {
  flags.pointee |= UInt32(NGHTTP2_DATA_FLAG_EOF.rawValue)
  let id = slot.pointee.streamID
  if let trailers = slot.pointee.trailers {
    flags.pointee |= UInt32(NGHTTP2_DATA_FLAG_NO_END_STREAM.rawValue)
    nghttp2_submit_trailer(session, id, trailers, slot.pointee.trailerCount)
    slot.pointee.dropTrailers()
  }
}
