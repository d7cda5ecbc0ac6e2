import FSEncoding
import FSPrimitives

/// The server side of one HTTP/1.1 or HTTP/1.0 connection (RFC 9112).
///
/// **How it works.** One request is served at a time. Bytes that arrive after a complete request wait in a backlog, and
/// `resumeInput` parses them once the response has been produced. Pipelined requests therefore take effect and get
/// their responses in order.
///
/// A request that is rejected before its end has been read closes the connection, because the start of the next request
/// is unknown.
///
/// **Invariants.** At most one stream is open. A response that did not finish never looks complete: a chunked body
/// lacks its last chunk, and no body is delimited by the end of the connection.
package final class HTTP1ServerSession: ServerSession {
  /// How the client recognizes the end of the response body.
  private enum Delimiter {
    /// By `content-length`, or there is no body.
    case length
    case lastChunk
  }

  /// The request that is being received or served.
  private struct Exchange {
    let slot: UnsafeMutablePointer<StreamSlot>
    var keepsAlive = false
    /// Nil until the response has begun.
    var delimiter: Delimiter?
  }

  /// The caller stops reading the socket while the backlog is larger.
  private static let backlogBytesMax = 16 << 10

  private let parser: HTTP1Parser
  private var exchange: Exchange?
  /// Received bytes. Those from `backlogStart` on are not parsed yet.
  private var backlog = RawBlock()
  private var backlogStart = 0
  /// Response heads that have not been produced yet.
  private let heads = OutputBuffer(capacity: 512)
  private var isClosed = false

  /// True if the last response is out and the client may still be sending. Closing the socket now could destroy that response with a
  /// TCP reset, so shut down only the sending side and discard input for a while (RFC 9112, section 9.6).
  package private(set) var needsLingeringClose = false

  package init(limits: HTTPLimits = HTTPLimits(), budget: BodyBudget) {
    parser = HTTP1Parser(headerBytesMax: limits.headerBytesMax)
    super.init(limits: limits, budget: budget, slotsMax: 1)
  }

  deinit { backlog.release() }

  /// Bytes of memory held for unparsed input.
  var heldBytes: Int { backlog.capacity }

  // MARK: - Input

  /// True if the socket should not be read until pipelined requests have been served.
  package var isBacklogFull: Bool { backlog.count - backlogStart > Self.backlogBytesMax }

  /// True if `resumeInput` has bytes to parse.
  package var canResumeInput: Bool { backlogStart < backlog.count && isReadingRequest }

  private var isReadingRequest: Bool {
    !isClosed && !hasEnded && exchange?.slot.pointee.flags.isDisjoint(with: [.complete, .rejected]) != false
  }

  package override func receive(_ bytes: UnsafeRawBufferPointer, at now: Instant) {
    self.now = now
    let rest = backlog.count == 0 ? parse(bytes) : bytes
    let isLastRequest = exchange.map { !$0.keepsAlive && !isReadingRequest } ?? false
    guard !isClosed, !isLastRequest, !rest.isEmpty, let start = rest.baseAddress else { return }
    if backlogStart > 0 { backlog.dropFirst(backlogStart) }
    backlogStart = 0
    backlog.append(start, rest.count)
  }

  /// Parses the next pipelined request. Afterwards take the events, then produce.
  package func resumeInput(at now: Instant) {
    self.now = now
    backlogStart = backlog.count - parse(UnsafeRawBufferPointer(rebasing: backlog.bytes[backlogStart...])).count
    if backlogStart == backlog.count { clearBacklog() }
  }

  private func clearBacklog() {
    backlog.release()
    backlogStart = 0
  }

  /// Parses up to the end of one request and returns the remaining bytes.
  private func parse(_ bytes: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
    var input = bytes
    do throws(HTTP1SyntaxError) {
      while isReadingRequest, let element = try parser.next(&input) { store(element, in: currentSlot()) }
      // An open stream lets `expireIncomplete` time out a request line that never ends.
      if isReadingRequest, parser.isInsideRequest { _ = currentSlot() }
    } catch {
      reject(currentSlot(), error == .headersTooLarge ? .headersTooLarge : .malformed(error))
    }
    if exchange?.slot.pointee.flags.contains(.rejected) == true { exchange?.keepsAlive = false }
    return input
  }

  /// Returns the slot of the current request, and opens it if the request has just begun.
  private func currentSlot() -> UnsafeMutablePointer<StreamSlot> {
    if let exchange { return exchange.slot }
    guard let slot = slab.take() else { preconditionFailure("the only slot is free between requests") }
    slot.pointee.begin(1, at: now)
    slot.pointee.flags.insert(.http1)
    exchange = Exchange(slot: slot)
    return slot
  }

  private func store(_ element: HTTP1Parser.Element, in slot: UnsafeMutablePointer<StreamSlot>) {
    func start(_ bytes: UnsafeRawBufferPointer) -> UnsafePointer<UInt8> {
      guard let base = bytes.baseAddress else { preconditionFailure("the parser's elements point into a buffer") }
      return base.assumingMemoryBound(to: UInt8.self)
    }
    switch element {
    case .requestLine(let line):
      slot.pointee.method = HTTPMethod(start(line.method), line.method.count)
      slot.pointee.path = slot.pointee.keep(start(line.target), line.target.count)
      if line.isHTTP10 { slot.pointee.flags.insert(.http10) }
    case .header(let name, let value):
      if name.equalsIgnoringCase("host") { slot.pointee.authority = slot.pointee.keep(start(value), value.count) }
      storeHeader(slot, start(name), name.count, start(value), value.count)
    case .headersEnd(let hasBody, let keepsAlive):
      exchange?.keepsAlive = keepsAlive
      // RFC 9110, section 10.1.1: HTTP/1.0 has no interim responses.
      if hasBody { awaitBody(slot, honoursExpect: !slot.pointee.flags.contains(.http10)) }
    case .body(let bytes): storeBody(slot, start(bytes), bytes.count)
    case .requestEnd: completed(slot)
    }
  }

  // MARK: - Output

  override func submitContinue(_ slot: UnsafeMutablePointer<StreamSlot>) {
    heads.append("HTTP/1.1 100 Continue\r\n\r\n")
  }

  override func submitHead(_ slot: UnsafeMutablePointer<StreamSlot>, _ head: HeaderBlock, isComplete: Bool) -> Bool {
    guard var current = exchange else { preconditionFailure("an open stream has an exchange") }
    let hasLength = isComplete || slot.pointee.method == .head || !head.allowsBody
    let isHTTP10 = slot.pointee.flags.contains(.http10)
    precondition(hasLength || !isHTTP10, "a response to HTTP/1.0 is not streamed")
    current.delimiter = hasLength ? .length : .lastChunk
    if isDraining || !slot.pointee.flags.contains(.complete) { current.keepsAlive = false }
    exchange = current

    HTTP1Writer.appendHead(head, to: heads)
    if current.delimiter == .lastChunk { heads.append("transfer-encoding: chunked\r\n") }
    if !current.keepsAlive {
      heads.append("connection: close\r\n")
    } else if isHTTP10 {
      heads.append("connection: keep-alive\r\n")
    }
    heads.append("\r\n")
    return true
  }

  @discardableResult package override func produce(into output: OutputBuffer) -> Bool {
    guard !isFinished else { return false }
    output.append(heads.bytes)
    heads.removeAll()
    guard let current = exchange, let delimiter = current.delimiter else { return false }
    let slot = current.slot
    let body = UnsafeRawBufferPointer(
      rebasing: slot.pointee.out.bytes[slot.pointee.outSent...].prefix(limits.turnOutputBytes))
    if !body.isEmpty {
      if delimiter == .lastChunk { HTTP1Writer.appendChunk(body, to: output) } else { output.append(body) }
      slot.pointee.outSent += body.count
      noteSent(body.count)
      if slot.pointee.flags.contains(.largeResponse) { refill(slot) }
      noteDrained(slot)
    }
    if slot.pointee.outSent < slot.pointee.out.count { return true }
    if slot.pointee.flags.contains(.finished) { endResponse(current, into: output) }
    return false
  }

  private func endResponse(_ current: Exchange, into output: OutputBuffer) {
    let slot = current.slot
    let isAborted = slot.pointee.flags.contains(.aborted)
    if current.delimiter == .lastChunk, isAborted {
      // End inside a chunk: when Python's urllib iterates over lines, it takes an end between chunks for the end of the body.
      output.append("1\r\n")
    } else if current.delimiter == .lastChunk {
      output.append("0\r\n")
      let trailers = UnsafeBufferPointer(start: slot.pointee.trailers, count: slot.pointee.trailerCount)
      HTTP1Writer.appendFields(trailers, to: output)
      output.append("\r\n")
    }
    exchange = nil
    close(slot, error: 0)
    if isAborted || !current.keepsAlive {
      needsLingeringClose = true
      closeConnection()
    }
  }

  package override var wantsOutput: Bool {
    guard !isFinished else { return false }
    guard heads.isEmpty else { return true }
    guard let slot = exchange?.slot else { return false }
    return slot.pointee.outSent < slot.pointee.out.count || slot.pointee.flags.contains(.finished)
  }

  // MARK: - Closing

  package override var isFinished: Bool { isClosed || hasEnded }

  /// The next response says `connection: close`. An idle connection stays open, since closing it would race with a request that the
  /// client may be sending, whose outcome the client could not know.
  package override func drain() { isDraining = true }

  package override func closeIdle() { closeConnection() }

  override func submitReset(_ slot: UnsafeMutablePointer<StreamSlot>, _ reason: ResetReason) {
    if exchange?.delimiter == .lastChunk { return abortStream() }
    exchange = nil
    close(slot, error: Self.cancelCode)
    closeConnection()
  }

  /// Drops the unsent part of a chunked response, if one is in progress, and makes the next `produce` end it as failed.
  func abortStream() {
    guard let current = exchange, current.delimiter == .lastChunk else { return }
    waitingBytes -= current.slot.pointee.out.count - current.slot.pointee.outSent
    current.slot.pointee.out.count = current.slot.pointee.outSent
    dropLargeResponse(current.slot)
    current.slot.pointee.flags.insert([.finished, .aborted])
  }

  override func detach(_ slot: UnsafeMutablePointer<StreamSlot>) { exchange = nil }

  private func closeConnection() {
    isClosed = true
    clearBacklog()
  }
}
