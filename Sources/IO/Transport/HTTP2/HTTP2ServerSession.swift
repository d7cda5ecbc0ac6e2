import FSCNghttp2
import FSPrimitives

/// The server side of one HTTP/2 connection (RFC 9113).
///
/// nghttp2 parses and writes the frames, and its callbacks fill the slots of the `ServerSession`. Frames that cost their sender
/// nothing are charged to `throttle` (CVE-2023-44487 and similar floods). Only a client that makes unread output or a header block grow
/// without bound loses its connection, by GOAWAY with ENHANCE_YOUR_CALM.
package final class HTTP2ServerSession: ServerSession {
  let session: OpaquePointer
  @exclusivity(unchecked) var needsGoAway = false
  var hasReceivedSettings = false

  package init(limits: HTTPLimits = HTTPLimits(), budget: BodyBudget) {
    session = makeServerSession(limits)
    super.init(limits: limits, budget: budget, slotsMax: limits.streamsMax + 16)
    setUserData()
    sendSettings()
  }

  deinit { nghttp2_session_del(session) }

  /// Sets nghttp2's user data, which was a placeholder because `self` did not exist when the session was created.
  private func setUserData() {
    nghttp2_session_set_user_data(session, Unmanaged.passUnretained(self).toOpaque())
  }

  private func sendSettings() {
    var entries = [
      setting(NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, limits.streamsMax),
      setting(NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, limits.streamWindowBytes),
      setting(NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, limits.headerBytesMax),
      setting(NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1),
      setting(IndexedToken.settingID, 1),
    ]
    let code = nghttp2_submit_settings(session, UInt8(NGHTTP2_FLAG_NONE.rawValue), &entries, entries.count)
    let window = nghttp2_session_set_local_window_size(
      session, UInt8(NGHTTP2_FLAG_NONE.rawValue), 0, Int32(limits.connectionWindowBytes))
    precondition(code == 0 && window == 0, "a new session accepts its settings")
  }

  // MARK: Input

  package override func receive(_ bytes: UnsafeRawBufferPointer, at now: Instant) {
    guard failure == nil, bytes.count > 0 else { return }
    self.now = now
    let start = bytes.baseAddress?.assumingMemoryBound(to: UInt8.self)
    let code = nghttp2_session_mem_recv(session, start, bytes.count)
    if code < 0, failure == nil { failure = "HTTP/2: " + String(cString: nghttp2_strerror(Int32(code))) }
    // A rejected request costs the sender 9 bytes but queues a frame here, which the sender may never read.
    if nghttp2_session_get_outbound_queue_size(session) > limits.framesWaitingMax {
      terminate("the client is not reading: too many frames are queued")
    }
  }

  // MARK: Output

  @discardableResult package override func produce(into output: OutputBuffer) -> Bool {
    if hasEnded { return false }
    var limit = output.count + limits.turnOutputBytes
    if needsGoAway {
      submitGoAway()
      limit = .max
    }
    while output.count < limit {
      var bytes: UnsafePointer<UInt8>?
      let count = nghttp2_session_mem_send(session, &bytes)
      if count == 0 { return false }
      guard count > 0, let bytes else {
        failure = failure ?? "HTTP/2: " + String(cString: nghttp2_strerror(Int32(count)))
        return false
      }
      output.append(bytes, count)
    }
    return true
  }

  package override var wantsOutput: Bool { needsGoAway || nghttp2_session_want_write(session) != 0 }

  package override var isFinished: Bool {
    hasEnded || nghttp2_session_want_read(session) == 0 && nghttp2_session_want_write(session) == 0
  }

  override func submitHead(_ slot: UnsafeMutablePointer<StreamSlot>, _ head: HeaderBlock, isComplete: Bool) -> Bool {
    let id = slot.pointee.streamID
    if isComplete, slot.pointee.out.count == 0, slot.pointee.flags.contains(.complete) {
      return nghttp2_submit_response(session, id, head.resolved(), head.count, nil) == 0
    }
    var provider = nghttp2_data_provider()
    provider.source.ptr = UnsafeMutableRawPointer(slot)
    provider.read_callback = readResponseBody
    return nghttp2_submit_response(session, id, head.resolved(), head.count, &provider) == 0
  }

  override func submitContinue(_ slot: UnsafeMutablePointer<StreamSlot>) {
    let head = HeaderBlock()
    head.beginResponse(100)
    nghttp2_submit_headers(
      session, UInt8(NGHTTP2_FLAG_NONE.rawValue), slot.pointee.streamID, nil, head.resolved(), head.count, nil)
  }

  override func submitReset(_ slot: UnsafeMutablePointer<StreamSlot>, _ reason: ResetReason) {
    let code = reason == .uploadTimedOut ? NGHTTP2_CANCEL : NGHTTP2_INTERNAL_ERROR
    nghttp2_submit_rst_stream(session, UInt8(NGHTTP2_FLAG_NONE.rawValue), slot.pointee.streamID, code.rawValue)
  }

  override func resumeBody(_ slot: UnsafeMutablePointer<StreamSlot>) {
    nghttp2_session_resume_data(session, slot.pointee.streamID)
  }

  override func detach(_ slot: UnsafeMutablePointer<StreamSlot>) {
    nghttp2_session_set_stream_user_data(session, slot.pointee.streamID, nil)
  }

  // MARK: Shutdown

  /// Sends GOAWAY with the next `produce`. Streams received until then are served. Later ones are ignored, and clients
  /// may retry them elsewhere.
  package override func drain() {
    guard !isDraining, failure == nil else { return }
    isDraining = true
    needsGoAway = true
  }

  package override func closeIdle() { drain() }

  /// Queues the GOAWAY. It must be produced in the same call: a stream that arrived in between would be served yet
  /// reported as unprocessed.
  private func submitGoAway() {
    needsGoAway = false
    let last = nghttp2_session_get_last_proc_stream_id(session)
    nghttp2_submit_goaway(session, UInt8(NGHTTP2_FLAG_NONE.rawValue), last, NGHTTP2_NO_ERROR.rawValue, nil, 0)
  }

  /// Whether the session is draining and every stream has ended.
  package var isDrained: Bool { isDraining && !needsGoAway && slab.used == 0 && !wantsOutput }

  /// Terminates the connection with a GOAWAY and closes all streams.
  func terminate(_ reason: String, error: nghttp2_error_code = NGHTTP2_ENHANCE_YOUR_CALM) {
    guard failure == nil else { return }
    failure = reason
    nghttp2_session_terminate_session(session, error.rawValue)
  }
}

func setting(_ id: nghttp2_settings_id, _ value: Int) -> nghttp2_settings_entry {
  nghttp2_settings_entry(settings_id: Int32(id.rawValue), value: UInt32(value))
}
