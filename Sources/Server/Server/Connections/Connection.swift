import FSAPI
import FSNode
import FSPrimitives
import FSRing
import FSTables
import FSTransport

/// An accepted connection from a client or a peer.
package final class Connection {
  package let slot: Int
  /// Unique within the process, so that a late reply cannot reach the slot's next connection.
  let number: UInt64
  package let transport: ServerConnection
  package let socket: SocketPump
  let acceptedAt: Instant
  package var isOpened = false
  /// Whether any request on this connection has been authenticated.
  package var isAuthenticated = false
  /// Whether the connection is authenticated and counts as a client's, so that its requests need no further check.
  package var isAdmitted = false
  /// The user of the HTTP request with which the connection was admitted.
  var firstUser: String?
  var isInReserve = false
  package var lastReceived: Instant
  /// A client's input that waits for its turn; empty at the end of the stream. It is in the socket's receive buffer, so
  /// no receive may start meanwhile.
  var queuedInput: UnsafeRawBufferPointer?
  /// When the last send was submitted. Meaningful only while a send is in flight.
  var sendingSince: Instant = .zero
  package var cachedToken = Authenticator.CachedToken()
  /// The client's IP address.
  package private(set) lazy var address = (try? SocketAddress(peerOf: socket.descriptor))?.host ?? ""
  /// The requests that wait for their audit records, by stream handle: the record's number, and when it was made.
  var auditedRequests: [UInt64: (number: UInt64?, since: Instant)] = [:]
  /// The buffered response bytes, as last reported to admission control.
  var waitingBytes = 0
  /// The response bytes sent as of the last check, and when that count last increased.
  var bodyBytesSeen: UInt64 = 0
  var bodyMovedAt: Instant
  /// The response bytes sent as of the last sweep, and the number of consecutive sweeps with little progress.
  var bodyBytesSwept: UInt64 = 0
  var slowSweeps = 0
  var isDirty = false
  /// Reading is paused until responses have been sent, pipelined requests are served, or the throttle allows it.
  var isPaused = false
  package var isEnding = false
  /// Since when input is only discarded, after the last HTTP/1.x response. Nil before that.
  var lingersSince: Instant?
  /// The time of its entry in `WakeUps`.
  var wakesAt = Instant.never
  /// Whether the connection is idle and has released its spare buffers.
  var hasReleasedBuffers = false
  /// The open row streams, by stream handle. There are usually few.
  var streams: [UInt64: RowStream] = [:]
  /// The open change feeds, by stream handle.
  var feeds: [UInt64: FeedStream] = [:]
  /// The watches of keys, by stream handle.
  var watches: [UInt64: WatchStream] = [:]
  /// The gRPC calls that wait for the node, by stream handle. `hasCalled` avoids the lookup if there never was one.
  var calls: [UInt64: Call] = [:]
  var hasCalled = false
  var healthWatches = HealthWatches()

  /// The running SQL statements, by stream.
  package var statements: [UInt64: any StatementResponse] = [:]
  /// Set if the client speaks PostgreSQL's protocol.
  package var postgreSQL: (any PostgreSQLClient)?

  // State of peer connections.
  var peer: NodeID?
  /// Whether the peer was rejected. Its further frames are ignored.
  var isRejected = false
  var peerReader = LinkReader()
  /// Set if the connection continues in another lane, once its operations in this one have ended.
  var move: MovedConnection?

  init(slot: Int, number: UInt64, transport: ServerConnection, socket: SocketPump, now: Instant) {
    self.slot = slot
    self.number = number
    self.transport = transport
    self.socket = socket
    acceptedAt = now
    bodyMovedAt = now
    lastReceived = now
  }

  /// The highest byte of a connection's number is its lane.
  static func firstNumber(in lane: LaneID) -> UInt64 { UInt64(lane.rawValue) << 56 + 1 }
  static func lane(of number: UInt64) -> LaneID { LaneID(UInt16(number >> 56)) }

  /// An SQL session counts as one.
  var openStreams: Int { transport.session?.openStreams ?? (postgreSQL?.hasSession == true ? 1 : 0) }
}

/// A scan whose pages are fetched as its client reads them.
struct RowStream {
  var query: ScanQuery
  /// The number of rows left to send, or nil if unlimited.
  var rowsLeft: UInt64?
  var timeout: Nanoseconds
  var hasBegun = false
  /// Whether a page request is in progress.
  var isFetching = false
  /// Since when the stream has been waiting for its client to read.
  var fullSince: Instant = .zero

  static let pageRows: UInt64 = 1000

  /// The read timestamp. If nil, each page reads the latest version.
  var snapshot: Timestamp?
  var transaction: StreamTransaction?
  /// If true, the first page is not forwarded. Later pages always are, so that a leader change does not abort the
  /// stream.
  var isDirect = false
  /// If set, pages are sent as gRPC messages.
  var call: Call?
  /// If set, this scan is read instead of `query`, which then only holds the cursor.
  var typed: TypedRead?
  var scope: TableScope?

  /// The operation that reads the next page.
  var nextRead: Operation {
    let read = nextPage
    return transaction?.call(read) ?? snapshot.map { .snapshot($0, read) } ?? read
  }

  private var nextPage: Operation {
    let limit = min(Self.pageRows, rowsLeft ?? Self.pageRows)
    if var read = typed, case .page(var scan) = read.target {
      (scan.cursor, scan.limit) = (query.cursor, min(scan.limit, Int(limit)))
      read.target = .page(scan)
      return .read(read)
    }
    var page = query
    (page.lines, page.limit) = (true, Array(String(limit).utf8))
    return .scan(page)
  }
}

/// A client request that waits for the node's reply.
package struct PendingRequest: Sendable {
  var connection: UInt64
  var slot: Int32
  var kind: RequestKind
  var isStream: Bool
  /// Whether this is a single-row read with `if-none-match`.
  var isConditionalRead = false
  /// Whether the request is known to need no privileges.
  var isUnrestricted = false
  /// Whether the reply has yet to pass through `NameService`.
  var reportsTables = false
  var stream: StreamHandle
  var startedAt: Instant
}

extension PendingRequest {
  /// A request that the server answers by itself, in a later turn.
  package init(_ stream: StreamHandle, of connection: Connection, at time: Instant) {
    self.init(
      connection: connection.number, slot: Int32(connection.slot), kind: .other, isStream: false, stream: stream,
      startedAt: time)
  }
}

/// The request classes that have separate latency histograms.
package enum RequestKind: UInt8, CaseIterable {
  case read, write, scan, batch, other

  var name: String {
    switch self {
    case .read: "read"
    case .write: "write"
    case .scan: "scan"
    case .batch: "batch"
    case .other: "other"
    }
  }

  /// Whether this is a get, a scan or a lookup.
  var isRead: Bool { self == .read || self == .scan }

  init(_ operation: Operation) {
    switch operation {
    case .get: self = .read
    case .put, .patch, .delete: self = .write
    case .scan, .lookup, .lookups: self = .scan
    case .read(let read): if case .row = read.target { self = .read } else { self = .scan }
    case .write(let write): self = write.isBatch ? .batch : .write
    case .compute(let write): self = write.isBatch ? .batch : .write
    case .snapshot(_, let read), .follower(let read), .scoped(_, let read): self = RequestKind(read)
    case .idempotent(_, let write): self = RequestKind(write)
    case .batch: self = .batch
    case .transaction(let call):
      // A scan that waits for a lock must not occupy one of the few slots for scans, which the lock's holder may need.
      if call.lock != nil {
        self = .read
      } else {
        self = call.statement.map(RequestKind.init) ?? .other
      }
    default: self = .other
    }
  }
}

/// The pending requests of all connections. A request ID consists of a slot and that slot's generation.
struct PendingTable {
  private var slots: ContiguousArray<PendingRequest> = []
  private var generations: ContiguousArray<UInt32> = []
  private var free: ContiguousArray<UInt32> = []

  var count: Int { slots.count - free.count }

  mutating func insert(_ request: PendingRequest) -> RequestID {
    let index: Int
    if let reused = free.popLast() {
      index = Int(reused)
      slots[index] = request
    } else {
      index = slots.count
      slots.append(request)
      generations.append(1)
    }
    return RequestID(UInt64(generations[index]) << 32 | UInt64(index))
  }

  subscript(id: RequestID) -> PendingRequest? {
    id.slot < slots.count && generations[id.slot] == UInt32(id.rawValue >> 32) ? slots[id.slot] : nil
  }

  mutating func remove(_ id: RequestID) -> PendingRequest? {
    guard let request = self[id] else { return nil }
    generations[id.slot] &+= 1
    free.append(UInt32(id.slot))
    return request
  }
}

extension RequestID {
  /// The request's index in the `PendingTable`.
  package var slot: Int { Int(rawValue & 0xFFFF_FFFF) }
}
