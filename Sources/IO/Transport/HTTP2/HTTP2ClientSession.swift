import FSCNghttp2
import FSPrimitives

/// The resource limits of a client's HTTP/2 connection.
package struct HTTP2ClientLimits: Sendable, Equatable {
  /// The maximum number of requests that are open or queued behind the server's SETTINGS_MAX_CONCURRENT_STREAMS.
  package var requestsMax = 4096
  package var headerBytesMax = 64 << 10
  /// The maximum size of a body, or of what its reader has not taken yet. A larger one fails the request. The default has space
  /// for a change of the largest row of SQL.
  package var bodyBytesMax = 1 << 30
  package var streamWindowBytes = 1 << 20
  package var connectionWindowBytes = 16 << 20
  package var turnOutputBytes = 256 << 10
  /// Whether bearer tokens may occupy HPACK's dynamic table, if the server allows it (`IndexedToken`).
  package var indexesTokens = true

  package init() {}
}

/// The client side of one HTTP/2 connection, without I/O. It multiplexes concurrent requests.
///
///     head.request(.put, authority: "127.0.0.1:7101", path: "/v1/tables/t/rows/1")
///     let handle = session.submit(head, body: bytes)
///     session.produce(into: output)
///     session.receive(plaintext)
///     while let event = session.nextEvent() { … session.response(handle) … session.release(handle) }
///
/// **Invariants.** Each submitted request ends with exactly one `.response` or `.failed` event. Its handle is valid
/// until `release`. Requests beyond the server's limit are queued in order inside nghttp2. A failure reports whether
/// the server may have processed the request; only unprocessed requests are always safe to retry.
package final class HTTP2ClientSession {
  package enum Event: Equatable, Sendable {
    /// The complete response has arrived, including any trailers.
    case response(StreamHandle)
    /// The headers of a streamed response have arrived.
    case head(StreamHandle)
    /// More of a streamed response's body is in `response(handle).body`. Discard it with `consume` after use.
    case body(StreamHandle)
    case failed(StreamHandle, Failure)
    /// The server accepts no more requests on this connection. Open requests continue.
    case draining
  }

  package struct Failure: Error, Equatable, Sendable, CustomStringConvertible {
    /// The error code (RFC 9113, section 7).
    package let code: UInt32
    /// Whether the server certainly did not process the request: it sent REFUSED_STREAM, the stream is beyond its
    /// GOAWAY, or the request was never sent.
    package let isUnprocessed: Bool

    package var description: String {
      "HTTP/2 stream: \(String(cString: nghttp2_http2_strerror(code)))\(isUnprocessed ? ", not processed" : "")"
    }
  }

  package let limits: HTTP2ClientLimits
  /// The reason why the connection is unusable, if it is.
  @exclusivity(unchecked) package internal(set) var failure: String?
  @exclusivity(unchecked) package internal(set) var isDraining = false

  let slab: Slab<ExchangeSlot>
  let session: OpaquePointer
  @exclusivity(unchecked) var events: [Event] = []
  @exclusivity(unchecked) var eventsTaken = 0
  @exclusivity(unchecked) var serverAcceptsIndexedTokens = false

  package init(limits: HTTP2ClientLimits = HTTP2ClientLimits(), lane: LaneID? = nil) {
    self.limits = limits
    slab = Slab(slotsMax: limits.requestsMax)
    session = makeClientSession()
    nghttp2_session_set_user_data(session, Unmanaged.passUnretained(self).toOpaque())
    var entries = [
      setting(NGHTTP2_SETTINGS_ENABLE_PUSH, 0),
      setting(NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, limits.streamWindowBytes),
      setting(NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, limits.headerBytesMax),
      setting(NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1),
    ]
    if let lane { entries.append(LaneSetting.entry(lane)) }
    let none = UInt8(NGHTTP2_FLAG_NONE.rawValue)
    let code = nghttp2_submit_settings(session, none, &entries, entries.count)
    let window = nghttp2_session_set_local_window_size(session, none, 0, Int32(limits.connectionWindowBytes))
    precondition(code == 0 && window == 0, "a new session accepts its settings")
  }

  deinit { nghttp2_session_del(session) }

  // MARK: Requests

  /// Queues a request for the next `produce` and copies its body. `head` must have been started with `request`. With
  /// `streamed`, the response is reported as it arrives. Returns nil if `requestsMax` is reached or the connection
  /// accepts no more requests.
  package func submit(
    _ head: HeaderBlock, body: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: nil, count: 0),
    streamed: Bool = false
  ) -> StreamHandle? {
    guard failure == nil, !isDraining, let slot = slab.take() else { return nil }
    slot.pointee.begin(streamed: streamed)
    if serverAcceptsIndexedTokens, limits.indexesTokens { head.indexBearerToken() }
    if body.count > 0, let base = body.baseAddress {
      head.add("content-length", UInt64(body.count))
      slot.pointee.out.append(base, body.count)
    }
    var provider = nghttp2_data_provider()
    provider.source.ptr = UnsafeMutableRawPointer(slot)
    provider.read_callback = readRequestBody
    let id =
      body.count > 0
      ? nghttp2_submit_request(session, nil, head.resolved(), head.count, &provider, slot)
      : nghttp2_submit_request(session, nil, head.resolved(), head.count, nil, slot)
    guard id > 0 else {
      isDraining = true  // the stream ids are exhausted
      slab.give(slot)
      return nil
    }
    slot.pointee.streamID = id
    return slot.pointee.handle
  }

  /// Returns the response, or nil if the handle was released.
  package func response(_ handle: StreamHandle) -> ResponseView? {
    slab.find(handle).map { ResponseView(slot: UnsafePointer($0)) }
  }

  /// Discards the first `count` bytes of a streamed response's body.
  package func consume(_ handle: StreamHandle, _ count: Int) {
    guard let slot = slab.find(handle) else { return }
    precondition(count <= slot.pointee.body.count, "no more bytes are consumed than are buffered")
    slot.pointee.body.dropFirst(count)
  }

  /// Releases a request and cancels it if it is still open. The handle becomes stale and no event follows.
  package func release(_ handle: StreamHandle) {
    guard let slot = slab.find(handle) else { return }
    if !slot.pointee.flags.contains(.closed) {
      let id = slot.pointee.streamID
      slot.pointee.flags.insert(.released)
      nghttp2_submit_rst_stream(session, UInt8(NGHTTP2_FLAG_NONE.rawValue), id, NGHTTP2_CANCEL.rawValue)
      return
    }
    slab.give(slot)
  }

  /// Queues a PING, to which a server that is alive responds. No event follows.
  package func ping() {
    if failure == nil { nghttp2_submit_ping(session, UInt8(NGHTTP2_FLAG_NONE.rawValue), nil) }
  }

  /// The number of open requests and unreleased responses.
  package var openRequests: Int { slab.used }

  // MARK: Input and output

  package func receive(_ bytes: UnsafeRawBufferPointer) {
    guard failure == nil, bytes.count > 0 else { return }
    let start = bytes.baseAddress?.assumingMemoryBound(to: UInt8.self)
    let code = nghttp2_session_mem_recv(session, start, bytes.count)
    if code < 0 { connectionEnded("HTTP/2: " + String(cString: nghttp2_strerror(Int32(code)))) }
  }

  package func nextEvent() -> Event? {
    while eventsTaken < events.count {
      let event = events[eventsTaken]
      eventsTaken += 1
      switch event {
      case .draining: return event
      case .response(let handle), .head(let handle), .body(let handle), .failed(let handle, _):
        if let slot = slab.find(handle), !slot.pointee.flags.contains(.released) { return event }
      }
    }
    events.removeAll(keepingCapacity: true)
    eventsTaken = 0
    return nil
  }

  /// Appends pending frames. Returns true if there are more.
  @discardableResult package func produce(into output: OutputBuffer) -> Bool {
    guard failure == nil else { return false }
    let limit = output.count + limits.turnOutputBytes
    while output.count < limit {
      var bytes: UnsafePointer<UInt8>?
      let count = nghttp2_session_mem_send(session, &bytes)
      if count == 0 { return false }
      guard count > 0, let bytes else {
        connectionEnded("HTTP/2: " + String(cString: nghttp2_strerror(Int32(count))))
        return false
      }
      output.append(bytes, count)
    }
    return true
  }

  package var wantsOutput: Bool { failure == nil && nghttp2_session_want_write(session) != 0 }

  package var isFinished: Bool {
    failure != nil || nghttp2_session_want_read(session) == 0 && nghttp2_session_want_write(session) == 0
  }

  /// Fails every open request because the connection is lost. Requests whose HEADERS were never sent count as
  /// unprocessed.
  package func connectionEnded(_ reason: String = "the connection has ended") {
    guard failure == nil else { return }
    failure = reason
    let next = nghttp2_session_get_next_stream_id(session)
    var open: [UnsafeMutablePointer<ExchangeSlot>] = []
    slab.forEach { if !$0.pointee.flags.contains(.closed) { open.append($0) } }
    for slot in open {
      let isUnsent = !slot.pointee.flags.contains(.sent) || UInt32(slot.pointee.streamID) >= next
      close(slot, code: NGHTTP2_CANCEL.rawValue, isUnprocessed: isUnsent)
    }
  }
}
