import FSCNghttp2
import FSPrimitives
import Glibc

// The nghttp2 callbacks, which fill slots and append events. They are installed once per process from nonisolated code,
// because a callback created in isolated code would check its executor on every call.

nonisolated(unsafe) private let callbacks: OpaquePointer = makeCallbacks()

func makeServerSession(_ limits: HTTPLimits) -> OpaquePointer {
  var option: OpaquePointer?
  nghttp2_option_new(&option)
  defer { nghttp2_option_del(option) }
  nghttp2_option_set_max_outbound_ack(option, 200)
  // nghttp2's own limit (33 resets a second) would close the connection. `WorkThrottle` takes its place.
  nghttp2_option_set_stream_reset_rate_limit(option, 1 << 40, 1 << 30)
  nghttp2_option_set_max_settings(option, 16)
  nghttp2_option_set_no_closed_streams(option, 1)
  nghttp2_option_set_peer_max_concurrent_streams(option, 0)
  nghttp2_option_set_max_deflate_dynamic_table_size(option, 4096)
  var session: OpaquePointer?
  guard nghttp2_session_server_new2(&session, callbacks, nil, option) == 0, let session else {
    preconditionFailure("there is memory for an HTTP/2 session")
  }
  return session
}

private func makeCallbacks() -> OpaquePointer {
  var made: OpaquePointer?
  guard nghttp2_session_callbacks_new(&made) == 0, let made else {
    preconditionFailure("there is memory for callbacks")
  }
  nghttp2_session_callbacks_set_on_begin_frame_callback(made) { _, header, user in
    // nghttp2 ignores PRIORITY frames silently, so charge them here. Unknown frame types are skipped earlier and cost
    // nothing.
    guard let header, header.pointee.type == NGHTTP2_PRIORITY.rawValue else { return 0 }
    return with(user) { $0.skipped() }
  }
  nghttp2_session_callbacks_set_on_begin_headers_callback(made) { _, frame, user in
    guard let frame, frame.pointee.headers.cat == NGHTTP2_HCAT_REQUEST else { return 0 }
    return with(user) { $0.began(frame.pointee.hd.stream_id) }
  }
  nghttp2_session_callbacks_set_on_header_callback(made) {
    session, frame, name, nameCount, value, valueCount, _, user in
    guard let session, let frame, let name, let value, frame.pointee.headers.cat == NGHTTP2_HCAT_REQUEST,
      let slot = slot(session, frame.pointee.hd.stream_id)
    else { return 0 }
    return with(user) { $0.header(slot, name, nameCount, value, valueCount) }
  }
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback(made) { session, _, id, data, count, user in
    guard let session, let data, let slot = slot(session, id) else { return 0 }
    return with(user) { $0.data(slot, data, count) }
  }
  nghttp2_session_callbacks_set_on_frame_recv_callback(made) { session, frame, user in
    guard let session, let frame else { return 0 }
    return with(user) { $0.frame(session, frame) }
  }
  nghttp2_session_callbacks_set_on_stream_close_callback(made) { session, id, error, user in
    guard let session, let slot = slot(session, id) else { return 0 }
    return with(user) {
      $0.detach(slot)
      $0.close(slot, error: error)
      return 0
    }
  }
  return made
}

/// Calls `body` with the session in nghttp2's user data, without reference counting.
private func with(_ user: UnsafeMutableRawPointer?, _ body: (HTTP2ServerSession) -> Int32) -> Int32 {
  guard let user else { return 0 }
  return Unmanaged<HTTP2ServerSession>.fromOpaque(user)._withUnsafeGuaranteedRef(body)
}

private func slot(_ session: OpaquePointer, _ id: Int32) -> UnsafeMutablePointer<StreamSlot>? {
  nghttp2_session_get_stream_user_data(session, id)?.assumingMemoryBound(to: StreamSlot.self)
}

extension HTTP2ServerSession {
  fileprivate func skipped() -> Int32 {
    throttle.charge(perSecond: limits.controlFramesPerSecond, at: now)
    return 0
  }

  fileprivate func began(_ id: Int32) -> Int32 {
    guard let slot = slab.take() else { return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE.rawValue }
    slot.pointee.begin(id, at: now)
    nghttp2_session_set_stream_user_data(session, id, slot)
    return 0
  }

  fileprivate func header(
    _ slot: UnsafeMutablePointer<StreamSlot>, _ name: UnsafePointer<UInt8>, _ nameCount: Int,
    _ value: UnsafePointer<UInt8>, _ valueCount: Int
  ) -> Int32 {
    slot.pointee.headerBytes += nameCount + valueCount + 32
    if slot.pointee.headerBytes > limits.headerBytesMax {
      slot.pointee.flags.insert(.headersTooLarge)
      if slot.pointee.headerBytes > limits.headerBytesMax * 8 {
        terminate("the client's header block is far over the limit")
      }
      return 0
    }
    if name[0] == 58 {  // a colon
      pseudoHeader(slot, name, nameCount, value, valueCount)
    } else {
      storeHeader(slot, name, nameCount, value, valueCount)
    }
    return 0
  }

  private func pseudoHeader(
    _ slot: UnsafeMutablePointer<StreamSlot>, _ name: UnsafePointer<UInt8>, _ nameCount: Int,
    _ value: UnsafePointer<UInt8>, _ valueCount: Int
  ) {
    switch nameCount {
    case 5: slot.pointee.path = slot.pointee.keep(value, valueCount)  // :path
    case 7 where name[1] == 109: slot.pointee.method = HTTPMethod(value, valueCount)  // :method
    case 10: slot.pointee.authority = slot.pointee.keep(value, valueCount)  // :authority
    default: break
    }
  }

  fileprivate func data(
    _ slot: UnsafeMutablePointer<StreamSlot>, _ bytes: UnsafePointer<UInt8>, _ count: Int
  ) -> Int32 {
    if slot.pointee.flags.contains(.rejected) { return discard(slot, count) }
    storeBody(slot, bytes, count)
    return 0
  }

  /// Discards the rest of a rejected body. A client normally stops sending once it reads the response. curl 7.88 treats
  /// an early RST_STREAM (RFC 9113, section 8.1) as a failure and loses the response, so the stream is reset only after
  /// `discardBytesMax` bytes.
  private func discard(_ slot: UnsafeMutablePointer<StreamSlot>, _ count: Int) -> Int32 {
    slot.pointee.discarded += count
    guard slot.pointee.discarded > limits.discardBytesMax else { return 0 }
    slot.pointee.discarded = 0
    nghttp2_submit_rst_stream(
      session, UInt8(NGHTTP2_FLAG_NONE.rawValue), slot.pointee.streamID, NGHTTP2_NO_ERROR.rawValue)
    return 0
  }

  fileprivate func frame(_ session: OpaquePointer, _ frame: UnsafePointer<nghttp2_frame>) -> Int32 {
    let flags = Int(frame.pointee.hd.flags)
    let hasEnd = flags & Int(NGHTTP2_FLAG_END_STREAM.rawValue) != 0
    let isAck = flags & Int(NGHTTP2_FLAG_ACK.rawValue) != 0
    switch UInt32(frame.pointee.hd.type) {
    case NGHTTP2_HEADERS.rawValue:
      guard let slot = slot(session, frame.pointee.hd.stream_id) else { return 0 }
      headersEnded(slot, isComplete: hasEnd)
    case NGHTTP2_DATA.rawValue:
      if hasEnd {
        if let slot = slot(session, frame.pointee.hd.stream_id) { completed(slot) }
      } else if frame.pointee.hd.length == 0 {
        throttle.charge(perSecond: limits.controlFramesPerSecond, at: now)
      } else if let slot = slot(session, frame.pointee.hd.stream_id) {
        partReceived(slot)
      }
    case NGHTTP2_RST_STREAM.rawValue:
      counters.resetsReceived += 1
      throttle.charge(perSecond: limits.resetsPerSecond, at: now)
    case NGHTTP2_WINDOW_UPDATE.rawValue:
      throttle.charge(perSecond: limits.windowUpdatesPerSecond, at: now)
    case NGHTTP2_SETTINGS.rawValue where !hasReceivedSettings:
      hasReceivedSettings = true
      throttle.charge(perSecond: limits.controlFramesPerSecond, at: now)
      if let lane = LaneSetting.lane(in: frame.pointee.settings) { events.append(.asksForLane(lane)) }
    case NGHTTP2_PRIORITY.rawValue: break  // already charged at the start of the frame
    default:
      if !isAck { throttle.charge(perSecond: limits.controlFramesPerSecond, at: now) }
    }
    return 0
  }

  private func headersEnded(_ slot: UnsafeMutablePointer<StreamSlot>, isComplete: Bool) {
    if slot.pointee.flags.contains(.headersTooLarge) {
      if isComplete { slot.pointee.flags.insert(.complete) }
      return reject(slot, .headersTooLarge)
    }
    if isComplete { return completed(slot) }
    awaitBody(slot, honoursExpect: true)
  }
}

/// Parses an unsigned decimal number of at most 18 digits.
func decimal(_ digits: UnsafePointer<UInt8>, _ count: Int) -> UInt64? {
  guard count > 0, count <= 18 else { return nil }
  var value: UInt64 = 0
  for i in 0..<count {
    guard digits[i] >= 48, digits[i] <= 57 else { return nil }
    value = value * 10 + UInt64(digits[i] - 48)
  }
  return value
}
