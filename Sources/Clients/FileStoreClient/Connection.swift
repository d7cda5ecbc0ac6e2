import FSPrimitives
import FSRing
import FSTransport

/// One connection to a node: the socket, its pending ring operations, the HTTP/2 session and the exchanges in flight.
///
///     connecting ──► opening (TLS) ──► open ──► closing ──► closed
///
/// **Invariant.** However the connection ends, its buffers stay alive until the last socket operation has completed.
/// `isReleasable` indicates when the connection can be freed.
final class Connection {
  enum State: Equatable {
    case connecting
    case opening
    case open
    /// The connection has ended and is waiting for its pending operations to complete.
    case closing
  }

  enum Operation: UInt64 {
    case connect = 1
    case receive = 2
    case send = 3
  }

  let id: UInt32
  let endpoint: Int
  /// The lane that the connection has asked for. Nil for the endpoint's main connection.
  let lane: LaneID?
  let address: SocketAddress
  let socket: Int32
  let http: ClientConnection
  let createdAt: Instant
  let openBy: Instant
  var state = State.connecting
  var exchanges: [StreamHandle: Exchange] = [:]
  /// The time of the last data received from the node.
  var heardAt: Instant
  var silence = SilenceTimer()
  /// Whether the server accepts no new requests on this connection.
  var isDraining = false

  private let buffer: UnsafeMutableRawBufferPointer
  private var operations = 0

  init(
    id: UInt32, endpoint: Int, lane: LaneID?, address: SocketAddress, socket: Int32, http: ClientConnection,
    now: Instant,
    openBy: Instant
  ) {
    self.id = id
    self.endpoint = endpoint
    self.lane = lane
    self.address = address
    self.socket = socket
    self.http = http
    self.openBy = openBy
    createdAt = now
    heardAt = now
    buffer = .allocate(byteCount: 64 << 10, alignment: 16)
  }

  deinit {
    precondition(operations == 0, "a connection is dropped after its last completion")
    buffer.deallocate()
  }

  var isReleasable: Bool { state == .closing && operations == 0 }

  private func token(_ operation: Operation) -> UInt64 { UInt64(id) << 8 | operation.rawValue }

  static func decode(_ token: UInt64) -> (id: UInt32, operation: Operation)? {
    Operation(rawValue: token & 0xFF).map { (UInt32(truncatingIfNeeded: token >> 8), $0) }
  }

  // MARK: operations

  func connect(_ ring: Ring) {
    operations += 1
    ring.connect(socket, to: address, token: token(.connect))
  }

  func receive(_ ring: Ring) {
    guard state != .closing else { return }
    operations += 1
    ring.receive(socket, into: buffer, token: token(.receive))
  }

  /// Sends pending output, unless a send is already in progress.
  func send(_ ring: Ring) {
    guard state == .opening || state == .open, let bytes = http.takeOutput() else { return }
    submit(ring, bytes)
  }

  private func submit(_ ring: Ring, _ bytes: UnsafeRawBufferPointer) {
    operations += 1
    ring.send(socket, bytes, token: token(.send))
  }

  /// Handles a completion. If the operation failed, returns the reason.
  func complete(_ ring: Ring, _ operation: Operation, _ completion: Completion, now: Instant) -> String? {
    operations -= 1
    guard state != .closing else { return nil }
    if completion.isFailure { return systemText(completion.code) }
    switch operation {
    case .connect:
      state = .opening
      http.start()
      receive(ring)
    case .receive:
      heardAt = now
      silence = SilenceTimer()
      guard completion.result > 0 else {
        http.inputEnded()
        return nil
      }
      http.receive(UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(buffer)[..<Int(completion.result)]))
      receive(ring)
    case .send:
      if let rest = http.didSend(Int(completion.result)) { submit(ring, rest) }
    }
    return nil
  }

  /// Starts closing the connection, which must have no exchanges. The socket is closed once the kernel has completed
  /// all operations.
  func close(_ ring: Ring) {
    precondition(exchanges.isEmpty, "exchanges are taken off a connection before it ends")
    guard state != .closing else { return }
    state = .closing
    if operations > 0 { ring.cancelAll(on: socket) }
  }
}
