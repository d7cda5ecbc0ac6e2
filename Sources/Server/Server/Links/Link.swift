import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSRing
import FSTransport
import Glibc
import Logging

/// An outgoing connection to a peer, which carries this lane's payloads to all of the peer's lanes. It reconnects whenever it breaks.
///
///     waiting ─► connecting ─► greeting (TLS, hello both ways) ─► open
///        ▲            └────────────┴──── any failure ──────────────┘
///        └────────── closing ── the peer was removed ─► closed
///
/// A round tries each of the peer's addresses once. The pause between rounds doubles from 20 ms to 500 ms.
///
/// The link pings once a second. If nothing arrives for `silenceMax`, the link is closed and the node is notified.
final class Link {
  static let silenceMax = Nanoseconds.seconds(3)
  private static let pingInterval = Nanoseconds.seconds(1)
  /// How long a ping may be delayed so that it can share a turn with other work.
  private static let pingSlack = Nanoseconds.milliseconds(100)
  private static let openTime = Nanoseconds.seconds(3)
  /// How long to wait for the TCP handshake while other addresses remain to be tried.
  private static let connectTime = Nanoseconds.seconds(1)
  /// A node is recorded before its process starts, and the nodes of a cluster start one after another. So a peer that this link has
  /// never reached gets this long before its absence is a warning.
  private static let peerStartTime = Nanoseconds.seconds(30)
  private static let backoffMin = Nanoseconds.milliseconds(20)
  private static let backoffMax = Nanoseconds.milliseconds(500)

  enum State {
    case waiting
    case connecting
    case greeting(PeerConnection)
    case open(PeerConnection)
    /// The kernel still uses the socket's buffers.
    case closing
    /// Closed permanently, with no operation in flight.
    case closed
  }

  let peer: NodeID
  /// The link's slot, which is stored in the tokens of its operations.
  let index: Int
  private(set) var candidates: PeerAddresses
  private var rotation = AddressRotation()
  /// The address of the current or latest attempt.
  private var address: SocketAddress?
  /// The incarnation at the other end of the open link, and the nonce of its process.
  private var incarnation: Incarnation?
  private var nonce: UInt64 = 0
  /// The peer's lanes, as of its last hello, and the one to which it is passing this link's payloads.
  private var lanes: [NodeID] = []
  private var currentLane = LaneID(0)
  private let ring: Ring
  private let inbox: Inbox
  private let log: Logger
  private let settings: LinkSettings
  private(set) var state = State.waiting
  private var socket: SocketPump?
  /// Keeps the send buffer's owner alive while a send is in flight.
  private var sender: PeerConnection?
  private var retryAt = Instant.zero
  private var backoff = Link.backoffMin
  private var since = Instant.zero
  private var lastReceived = Instant.zero
  private var lastPing = Instant.zero
  /// The addresses whose failure has been logged since the link was last open.
  private var loggedFailures: [(address: SocketAddress, level: Logger.Level)] = []
  private var firstFailureAt = Instant.never
  private var isLeaving = false
  private(set) var opens: UInt64 = 0
  private(set) var dropped: UInt64 = 0
  private(set) var sentPayloads: UInt64 = 0

  init(
    _ peer: NodeID, index: Int, candidates: PeerAddresses, ring: Ring, inbox: Inbox, log: Logger,
    settings: LinkSettings
  ) {
    self.peer = peer
    self.index = index
    self.candidates = candidates
    self.ring = ring
    self.inbox = inbox
    self.log = log
    self.settings = settings
  }

  var isOpen: Bool {
    if case .open = state { return true }
    return false
  }

  var isClosed: Bool {
    if case .closed = state { return true }
    return false
  }

  // MARK: - Addresses

  /// Replaces the candidates and their socket addresses. An open link stays open, since it leads to the right node.
  func update(_ candidates: PeerAddresses, _ resolver: Resolver, _ now: Instant) {
    self.candidates = candidates
    guard rotation.update(candidates.names.flatMap(resolver.addresses)) else { return }
    retryAt = now
    loggedFailures.removeAll { !rotation.addresses.contains($0.address) }
  }

  /// Reconnects if the link leads to an incarnation that the node directory does not name. Call when there is a sign of
  /// the right one.
  func leaveReplacedIncarnation(_ now: Instant) {
    guard isOpen, let incarnation, !candidates.isCurrent(incarnation) else { return }
    fail("the peer has a new data directory", now)
  }

  /// Reconnects if the link leads to another process of the data directory than the one that the node has accepted.
  func leaveOtherProcess(than accepted: Hello, _ now: Instant) {
    guard isOpen, incarnation == accepted.incarnation, nonce != accepted.nonce else { return }
    fail("another process has the peer's data directory", now)
  }

  // MARK: - Timers

  var nextDeadline: Instant {
    switch state {
    case .waiting: retryAt
    case .connecting: since + (rotation.hasUntried ? Self.connectTime : Self.openTime)
    case .greeting: since + Self.openTime
    case .open: min(lastPing + Self.pingInterval + Self.pingSlack, lastReceived + Self.silenceMax)
    case .closing, .closed: .never
    }
  }

  private func isPingDue(_ now: Instant) -> Bool {
    if case .open = state { now >= lastPing + Self.pingInterval } else { false }
  }

  func tick(_ now: Instant) {
    guard now >= nextDeadline || isPingDue(now) else { return }
    switch state {
    case .waiting: dial(now)
    case .connecting, .greeting: fail("connection attempt timed out", now)
    case .open(let connection):
      if now >= lastReceived + Self.silenceMax { return fail("ping timed out", now) }
      lastPing = now
      [LinkFrame.Kind.ping.rawValue].withUnsafeBytes { connection.sendFrame($0) }
    case .closing, .closed: break
    }
  }

  // MARK: - Opening

  private func dial(_ now: Instant) {
    guard let address = rotation.next() else {
      retryAt = .never  // until `update` brings an address
      return
    }
    self.address = address
    since = now
    do throws(SystemError) {
      let descriptor = try Sockets.make(for: address)
      let socket = SocketPump(
        descriptor, ring: ring, receive: Token(.linkReceive, index), send: Token(.linkSend, index),
        bufferBytes: 16 << 10, bufferBytesMax: 64 << 10)
      self.socket = socket
      try Sockets.setSendTimeout(descriptor, milliseconds: Int32(Self.silenceMax.rawValue / 1_000_000))
      socket.isConnecting = true
      state = .connecting
      ring.connect(descriptor, to: address, token: Token(.connect, index).rawValue)
    } catch { fail("\(error)", now) }
  }

  func connected(_ result: Int32, _ now: Instant) {
    socket?.isConnecting = false
    guard case .connecting = state else { return settle(now) }
    guard result == 0 else { return fail(systemText(-result), now) }
    let connection = PeerConnection(
      settings.context, expecting: .node(cluster: settings.clusterID, id: peer), scratch: settings.scratch)
    state = .greeting(connection)
    connection.start()
    takeEvents(connection, now)
    socket?.receive()
  }

  private func takeEvents(_ connection: PeerConnection, _ now: Instant) {
    while let event = connection.nextEvent() {
      switch event {
      case .opened:
        var hello = settings.hello
        hello.receiverAddress = candidates.directory
        hello.versions = settings.versions()
        hello.encoded(to: peer).withUnsafeBytes { connection.sendFrame($0) }
      case .frames: takeFrames(connection, now)
      case .failed(let failure): return fail("\(failure)", now)
      case .ended: return fail("connection closed by peer", now)
      }
    }
  }

  private func takeFrames(_ connection: PeerConnection, _ now: Instant) {
    while let frame = connection.nextFrame() {
      switch (LinkFrame.kind(of: frame), state) {
      case (.generation, .greeting) where frame.count == 2: inbox.put(.leftBehind(by: peer, Generation(frame[1])))
      case (.hello, .greeting): greeted(LinkFrame.body(of: frame), connection, now)
      case (.pong, .open): takeDirectReply(LinkFrame.body(of: frame))
      default: return fail("unexpected frame", now)
      }
    }
  }

  private func takeDirectReply(_ body: UnsafeRawBufferPointer) {
    guard let lane = body.first, Int(lane) < lanes.count else { return }
    inbox.put(.received(from: lanes[Int(lane)], payload: Array(body.dropFirst())))
  }

  private func greeted(_ body: UnsafeRawBufferPointer, _ connection: PeerConnection, _ now: Instant) {
    do throws(DecodeError) {
      let theirs = try Hello(decoding: body)
      guard theirs.cluster == settings.hello.cluster, theirs.node == peer, theirs.to == settings.hello.node else {
        return fail("the address belongs to \(theirs.node) of cluster \(Hex.encode(theirs.cluster))", now)
      }
      inbox.put(.clusterVersionHeard(theirs.versions.finalized))
      if let conflict = settings.versions().conflict(withPeer: theirs.versions) { return fail(conflict, now) }
      state = .open(connection)
      opens += 1
      backoff = Self.backoffMin
      incarnation = theirs.incarnation
      nonce = theirs.nonce
      loggedFailures = []
      lastPing = now
      log.info("connected to a peer", metadata: ["peer": "\(peer)", "boot": "\(theirs.boot)"])
      (lanes, currentLane) = ((0..<theirs.laneCount).map { peer.with(LaneID(index: $0)) }, LaneID(0))
      for lane in lanes { inbox.put(.linkOpened(lane)) }
    } catch { fail(error.message, now) }
  }

  // MARK: - I/O

  /// Queues a payload. Like a network, the link may drop it: when the link is not open or its buffer is full.
  func send(_ payload: [UInt8], to lane: LaneID) {
    guard case .open(let connection) = state else { return }
    guard connection.outputBytes + payload.count <= settings.bytesMax else {
      dropped += 1
      return
    }
    sentPayloads += 1
    if lane != currentLane {
      currentLane = lane
      let frame = (LinkFrame.Kind.lane.rawValue, UInt8(lane.rawValue))
      withUnsafeBytes(of: frame) { connection.sendFrame($0) }
    }
    payload.withUnsafeBytes { bytes in
      var rest = bytes[...]
      while rest.count > LinkFrame.partBytes {
        settings.framed(.part, UnsafeRawBufferPointer(rebasing: rest.prefix(LinkFrame.partBytes))) {
          connection.sendFrame($0)
        }
        rest = rest.dropFirst(LinkFrame.partBytes)
      }
      let kind: LinkFrame.Kind = rest.count == bytes.count ? .payload : .lastPart
      settings.framed(kind, UnsafeRawBufferPointer(rebasing: rest)) { connection.sendFrame($0) }
    }
  }

  func received(_ result: Int32, _ now: Instant) {
    guard let socket else { preconditionFailure("a receive in flight has its socket") }
    let bytes = socket.received(result)
    guard let connection = current else { return settle(now) }
    guard bytes.count > 0 else { return fail(result < 0 ? systemText(-result) : "connection closed by peer", now) }
    lastReceived = now
    connection.receive(bytes)
    takeEvents(connection, now)
    if current != nil { socket.receive() }
  }

  func sent(_ result: Int32, _ now: Instant) {
    guard let socket else { preconditionFailure("a send in flight has its socket") }
    socket.sent()
    guard let connection = current else { return settle(now) }
    guard result > 0 else { return fail(result < 0 ? systemText(-result) : "connection closed by peer", now) }
    if let rest = connection.didSend(Int(result)) { socket.send(rest) }
  }

  /// Sends this turn's output.
  func flush() {
    guard let connection = current, let socket, !socket.isSending, let bytes = connection.takeOutput() else { return }
    guard let rest = connection.didSend(socket.sendNow(bytes)) ?? connection.takeOutput() else { return }
    sender = connection
    socket.send(rest)
  }

  private var current: PeerConnection? {
    switch state {
    case .greeting(let connection), .open(let connection): connection
    default: nil
    }
  }

  // MARK: - Closing

  private func fail(_ reason: String, _ now: Instant) {
    if case .closing = state { return }
    let endsRound = isOpen || !rotation.hasUntried
    if isOpen {
      log.warning("lost the connection to a peer", metadata: ["peer": "\(peer)", "reason": "\(reason)"])
      for lane in lanes { inbox.put(.linkClosed(lane)) }
      rotation.beginRound()
    } else if let address {
      logFailure(at: address, reason, now)
    }
    state = .closing
    retryAt = endsRound ? now + backoff : now
    if endsRound { backoff = min(Nanoseconds(backoff.rawValue * 2), Self.backoffMax) }
    settle(now)
  }

  /// Logs a failed attempt, once for each address and level.
  private func logFailure(at address: SocketAddress, _ reason: String, _ now: Instant) {
    firstFailureAt = min(firstFailureAt, now)
    let level: Logger.Level = opens == 0 && now < firstFailureAt + Self.peerStartTime ? .info : .warning
    guard !loggedFailures.contains(where: { $0.address == address && $0.level == level }) else { return }
    loggedFailures.append((address, level))
    log.log(
      level: level, "cannot reach a peer; retrying",
      metadata: ["peer": "\(peer)", "address": "\(address)", "reason": "\(reason)"])
  }

  /// Releases the old socket once no operation is in flight. The link then waits to reconnect or is closed.
  private func settle(_ now: Instant) {
    guard case .closing = state else { return }
    if let socket, !socket.close() { return }
    socket = nil
    sender = nil
    state = isLeaving ? .closed : .waiting
  }

  /// Closes the link permanently. Buffered output is sent as far as the socket accepts it immediately.
  func close(_ reason: String, _ now: Instant) {
    log.info("closing the link to a peer", metadata: ["peer": "\(peer)", "reason": "\(reason)"])
    isLeaving = true
    finish()
    for lane in lanes where isOpen { inbox.put(.linkClosed(lane)) }
    state = .closing
    settle(now)
  }

  /// Reconnects if the peer's certificate came from a CA that a reloaded context no longer trusts.
  func install(_ context: TLSContext, _ now: Instant) {
    if current?.install(context) == false { fail("the CA of the peer's certificate is no longer trusted", now) }
  }

  /// Shuts the connection down gracefully.
  func finish() {
    guard let connection = current else { return }
    connection.finish()
    flush()
  }
}

/// The state that all links of a node share.
final class LinkSettings {
  /// The TLS context for new connections. Nil with `insecure`.
  var context: TLSContext?
  let scratch: TransportScratch
  let clusterID: String
  let hello: Hello
  /// Returns the versions for a hello, which change while the node runs.
  var versions = { VersionClaim() }
  let bytesMax: Int
  private let frame = OutputBuffer(capacity: 64 << 10)

  init(context: TLSContext?, scratch: TransportScratch, clusterID: String, hello: Hello, bytesMax: Int) {
    self.context = context
    self.scratch = scratch
    self.clusterID = clusterID
    self.hello = hello
    self.bytesMax = bytesMax
  }

  /// Calls `use` with a frame of the given kind and body. The frame is valid only during the call.
  func framed(_ kind: LinkFrame.Kind, _ body: UnsafeRawBufferPointer, _ use: (UnsafeRawBufferPointer) -> Void) {
    frame.removeAll()
    frame.append([kind.rawValue])
    frame.append(body)
    use(frame.bytes)
  }
}
