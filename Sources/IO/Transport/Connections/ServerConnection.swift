import FSPrimitives

/// Scratch buffers shared by all connections of a thread. Their contents are valid only during one call.
package final class TransportScratch {
  package let plaintext = OutputBuffer(capacity: 64 << 10)
  package let frames = OutputBuffer(capacity: 64 << 10)
  package init() {}
}

/// An accepted connection: TLS or plaintext, carrying HTTP/2, HTTP/1.1, PostgreSQL's protocol or the peer protocol.
///
///     connection.receive(bytes, at: now)
///     while let event = connection.nextEvent() { … }
///     if let bytes = connection.takeOutput() { ring.send(…) }     // later: connection.didSend(count) → the rest, or nil
///     if connection.isFinished { close the socket, or first linger: see `HTTP1ServerSession.needsLingeringClose` }
///
/// The protocol is chosen by ALPN or, without ALPN, by the first bytes. Plain HTTP sent to a TLS port gets a plaintext
/// 400 response. A PostgreSQL client usually asks for TLS before it starts the handshake (`PostgreSQLPreface`).
package final class ServerConnection {
  package enum Event: Equatable, Sendable {
    /// The protocol is known and `identity` is valid.
    case opened(ApplicationProtocol)
    /// An event of `session`.
    case http(ServerSession.Event)
    /// Frames from another node may have arrived. Call `nextFrame` until it returns nil before doing anything else.
    case frames
    /// Bytes of PostgreSQL's protocol have arrived. Call `takeBytes` or `moveBytes`.
    case bytes
    /// The connection is unusable. Send the remaining output (an alert, a GOAWAY or an error message), then close.
    case failed(Failure)
    /// The peer has closed the connection cleanly.
    case ended
  }

  package enum Failure: Error, Equatable, Sendable, CustomStringConvertible {
    case tls(TLSFailure)
    case http2(String)
    case frame(PeerFrameError)
    /// A plaintext connection uses none of the supported protocols.
    case unknownProtocol

    package var description: String {
      switch self {
      case .tls(let failure): failure.text
      case .http2(let text): text
      case .frame(let error): error.description
      case .unknownProtocol: "the connection speaks none of HTTP, PostgreSQL's protocol and filestore-peer/1"
      }
    }
  }

  enum Kind {
    case undecided
    case http
    case postgreSQL
    case peer(PeerFrameReader, PeerFrameWriter)
    case over
  }

  let channel: Channel
  let output = OutputPair()
  @exclusivity(unchecked) private var scratch: TransportScratch
  private let limits: HTTPLimits
  private let budget: BodyBudget
  @exclusivity(unchecked) private var kind = Kind.undecided
  /// The first bytes received, buffered while the protocol is still ambiguous.
  private var opening: [UInt8] = []
  @exclusivity(unchecked) private var events: [Event] = []
  @exclusivity(unchecked) private var eventsTaken = 0
  @exclusivity(unchecked) private var closesAfterOutput = false
  private var isChannelClosed = false
  @exclusivity(unchecked) private var preface = PostgreSQLPreface()
  @exclusivity(unchecked) private var receivedBytes: [UInt8] = []

  /// Creates a connection, in plaintext if `context` is nil.
  package init(
    _ context: TLSContext?, scratch: TransportScratch, limits: HTTPLimits = HTTPLimits(), budget: BodyBudget
  ) {
    channel = context.map { Channel($0) } ?? Channel()
    self.scratch = scratch
    self.limits = limits
    self.budget = budget
  }

  /// The peer's identity. It is `.none` before `.opened` and for plaintext.
  package var identity: PeerIdentity { channel.identity }
  package var isSecure: Bool { channel.isSecure }
  /// The hash of the server's certificate to which a login can be bound, if there is one.
  package var channelBinding: [UInt8]? { channel.serverEndPoint }
  /// See `Channel.encryption`.
  package var encryption: (version: String, cipher: String, bits: Int)? { channel.encryption }

  /// Switches to the CAs of a reloaded context. Returns false if they no longer include the CA of the peer's certificate.
  package func install(_ context: TLSContext) -> Bool { channel.install(context) }

  /// Returns what the connection holds of the calling thread's budget. The protocol must be known, all frames must have been
  /// taken, and no HTTP request may have been.
  package func leaveThread() { session?.move(to: BodyBudget(limitBytes: 0)) }

  /// Continues the connection, after `leaveThread`, on the calling thread, whose buffers and budget these are.
  package func move(to scratch: TransportScratch, budget: BodyBudget) {
    self.scratch = scratch
    session?.move(to: budget)
  }

  /// The session, if the connection speaks any version of HTTP.
  @exclusivity(unchecked) package private(set) var session: ServerSession?
  /// The same session, if it is HTTP/2.
  @exclusivity(unchecked) package private(set) var http2: HTTP2ServerSession?
  /// The same session, if it is HTTP/1.x.
  @exclusivity(unchecked) package private(set) var http1: HTTP1ServerSession?

  // MARK: Input

  /// Consumes all the bytes. Take the resulting events and frames while `bytes` is still valid.
  package func receive(_ bytes: UnsafeRawBufferPointer, at now: Instant) {
    if closesAfterOutput { return }
    if preface.state != .over, channel.isSecure, !bytes.isEmpty, receivePreface(bytes, at: now) { return }
    let plaintext = channel.receive(bytes, scratch: scratch.plaintext, output: output.filling)
    if case .undecided = kind, channel.state == .open { decideByProtocol() }
    if plaintext.count > 0 { route(plaintext, at: now) }
    switch channel.state {
    case .failed(let failure):
      if failure.cause == .notTLS { explainTLS() }
      fail(.tls(failure))
    case .ended: end(.ended)
    case .handshaking, .open: break
    }
  }

  /// Returns false if the bytes belong to the TLS handshake.
  @inline(never) private func receivePreface(_ bytes: UnsafeRawBufferPointer, at now: Instant) -> Bool {
    guard let plaintext = preface.receive(bytes, output: output.filling) else { return false }
    if preface.state == .invalid { fail(.unknownProtocol) }
    guard preface.state == .plaintext else { return true }
    if case .undecided = kind { become(.postgreSQL, .postgreSQL) }
    plaintext.withUnsafeBytes { route($0, at: now) }
    return true
  }

  /// Returns the bytes of PostgreSQL's protocol that have arrived since the last call.
  package func takeBytes() -> [UInt8] { exchange(&receivedBytes, with: []) }

  /// Like `takeBytes`, but appends to `buffer`. If that is empty, the two buffers are exchanged, and so both are reused.
  package func moveBytes(to buffer: inout [UInt8]) {
    guard !buffer.isEmpty else { return swap(&buffer, &receivedBytes) }
    buffer += takeBytes()
  }

  /// Whether the data is protected by TLS. A PostgreSQL client can speak to a TLS port without it.
  package var isEncrypted: Bool { channel.isSecure && preface.state != .plaintext }

  /// Reports that the socket reached end of file or failed. Announced streams are reported as closed.
  package func inputEnded() {
    session?.connectionEnded()
    if !closesAfterOutput { end(.ended) }
  }

  package func nextEvent() -> Event? {
    if eventsTaken < events.count {
      eventsTaken += 1
      return events[eventsTaken - 1]
    }
    if !events.isEmpty { events.removeAll(keepingCapacity: true) }
    eventsTaken = 0
    guard let session else { return nil }
    if let event = session.nextEvent() { return .http(event) }
    guard let failure = session.failure, !closesAfterOutput else { return nil }
    produce(session)
    end(.failed(.http2(failure)))
    return nextEvent()
  }

  /// Returns the next frame from another node, valid until the next call or the next `receive`.
  package func nextFrame() -> UnsafeRawBufferPointer? {
    guard case .peer(let reader, _) = kind else { return nil }
    do throws(PeerFrameError) { return try reader.next() } catch {
      fail(.frame(error))
      return nil
    }
  }

  private func decideByProtocol() {
    switch channel.selectedProtocol {
    case .http2: becomeHTTP2()
    case .http1: becomeHTTP1()
    case .peer: become(.peer(PeerFrameReader(), PeerFrameWriter()), .peer)
    case .postgreSQL: become(.postgreSQL, .postgreSQL)
    case nil: break
    }
  }

  private func becomeHTTP2() {
    http2 = HTTP2ServerSession(limits: limits, budget: budget)
    session = http2
    become(.http, .http2)
  }

  private func becomeHTTP1() {
    http1 = HTTP1ServerSession(limits: limits, budget: budget)
    session = http1
    become(.http, .http1)
  }

  private func become(_ kind: Kind, _ name: ApplicationProtocol) {
    self.kind = kind
    events.append(.opened(name))
  }

  private func route(_ plaintext: UnsafeRawBufferPointer, at now: Instant) {
    switch kind {
    case .undecided: decideByBytes(plaintext, at: now)
    case .http: session?.receive(plaintext, at: now)
    case .postgreSQL:
      receivedBytes += plaintext
      events.append(.bytes)
    case .peer(let reader, _):
      reader.receive(plaintext)
      events.append(.frames)
    case .over: break
    }
  }

  /// Detects the protocol from its preface. Keeps buffering while the bytes are an incomplete preface.
  private func decideByBytes(_ plaintext: UnsafeRawBufferPointer, at now: Instant) {
    if opening.isEmpty, PostgreSQLPreface.matches(plaintext) {
      become(.postgreSQL, .postgreSQL)
      return route(plaintext, at: now)
    }
    opening.append(contentsOf: plaintext.prefix(64))
    let rest = plaintext.dropFirst(min(64, plaintext.count))
    if let extra = match(http2Preface) {
      if extra == nil { return }
      becomeHTTP2()
      feedOpening(from: 0, rest, at: now)
    } else if !channel.isSecure, let extra = match(PeerProtocol.preface) {
      guard let extra else { return }
      become(.peer(PeerFrameReader(), PeerFrameWriter()), .peer)
      feedOpening(from: extra, rest, at: now)
    } else {
      becomeHTTP1()
      feedOpening(from: 0, rest, at: now)
    }
  }

  /// Returns the offset after the preface, `.some(nil)` if more bytes are needed, or nil on a mismatch.
  private func match(_ preface: StaticString) -> Int?? {
    let count = min(opening.count, preface.utf8CodeUnitCount)
    for i in 0..<count where opening[i] != preface.utf8Start[i] { return nil }
    return .some(count == preface.utf8CodeUnitCount ? count : nil)
  }

  private func feedOpening(from offset: Int, _ rest: Slice<UnsafeRawBufferPointer>, at now: Instant) {
    // A frame reader points into its input until it is drained, so pass it one contiguous buffer that stays unchanged.
    // With TLS, `rest` is in the other scratch buffer; without TLS it is in neither.
    let block = channel.isSecure ? scratch.frames : scratch.plaintext
    block.removeAll()
    opening.withUnsafeBytes { block.append(UnsafeRawBufferPointer(rebasing: $0[offset...])) }
    block.append(UnsafeRawBufferPointer(rebasing: rest))
    opening = []
    if !block.isEmpty { route(block.bytes, at: now) }
  }

  // MARK: Output

  /// Queues a frame to another node for the next `takeOutput`.
  package func sendFrame(_ payload: UnsafeRawBufferPointer) {
    guard case .peer(_, let writer) = kind, !closesAfterOutput else { return }
    writer.append(payload)
  }

  /// Queues bytes of PostgreSQL's protocol for the next `takeOutput`.
  package func send(_ bytes: [UInt8]) {
    guard case .postgreSQL = kind, !closesAfterOutput else { return }
    if isEncrypted {
      bytes.withUnsafeBytes { channel.send($0, output: output.filling) }
    } else {
      output.filling.append(bytes)
    }
  }

  /// Returns the bytes to send, valid until `didSend`. Returns nil if there are none or a send is in progress.
  package func takeOutput() -> UnsafeRawBufferPointer? {
    if output.isSending { return nil }
    flush()
    return output.take()
  }

  private func flush() {
    switch kind {
    case .http:
      if let session { produce(session) }
      if http1?.isFinished == true { closeChannel() }
    case .peer(_, let writer): writer.flush(channel, output: output.filling)
    case .undecided, .postgreSQL, .over: break
    }
  }

  /// Encrypts the turn's frames together, into as few TLS records as possible.
  private func produce(_ session: ServerSession) {
    guard channel.isSecure else {
      session.produce(into: output.filling)
      return
    }
    scratch.frames.removeAll()
    session.produce(into: scratch.frames)
    channel.send(scratch.frames.bytes, output: output.filling)
  }

  /// Records that `count` bytes were sent. Returns the remainder after a short send.
  package func didSend(_ count: Int) -> UnsafeRawBufferPointer? { output.didSend(count) }

  /// The number of bytes waiting to be sent. It grows if the reader is slow.
  package var outputBytes: Int {
    if case .peer(_, let writer) = kind { return output.count + writer.count }
    return output.count
  }

  /// Frees the memory that an idle connection does not need.
  package func releaseSpare() {
    output.releaseSpare()
    session?.releaseSpare()
  }

  /// The memory held by this connection's own buffers, in bytes.
  package var heldBytes: Int { output.heldBytes + (http1?.heldBytes ?? 0) }

  // MARK: Shutdown

  /// Shuts down cleanly by sending close_notify after the pending output.
  package func finish() {
    flush()
    if let http1 {
      http1.abortStream()
      produce(http1)
    }
    closeChannel()
  }

  private func closeChannel() {
    closesAfterOutput = true
    guard !isChannelClosed else { return }
    isChannelClosed = true
    channel.finish(output: output.filling)
  }

  /// True if nothing is left to send and the socket can be closed.
  package var isFinished: Bool {
    if !output.isEmpty { return false }
    if let session { return session.isFinished || closesAfterOutput && !session.wantsOutput }
    return closesAfterOutput
  }

  private func fail(_ failure: Failure) { end(.failed(failure)) }

  private func end(_ event: Event) {
    if closesAfterOutput { return }
    closesAfterOutput = true
    events.append(event)
    session?.connectionEnded()
  }

  private func explainTLS() {
    let body = "This port speaks TLS: use https://\n"
    output.filling.append("HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain; charset=utf-8\r\n" as StaticString)
    output.filling.append(text: "content-length: \(body.utf8.count)\r\nconnection: close\r\n\r\n\(body)")
  }
}

let http2Preface: StaticString = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
