import Node
import Primitives
import Transport

/// One accepted connection: a client's or another node's.
final class Connection {
  let slot: Int
  /// Never used again in this process: a reply that comes too late finds another number here.
  let number: UInt64
  let transport: ServerConnection
  let socket: SocketPump
  let acceptedAt: Instant
  var isOpened = false
  /// A request of it had an identity.
  var isKnown = false
  var lastReceived: Instant
  /// When the last send was submitted; only while one is in flight.
  var sendingSince: Instant = .zero
  var remembered = Authenticator.Remembered()
  /// Bytes of answers that wait here, as counted in the sum of all.
  var waitingBytes = 0
  /// Of answers, bytes that had left when that was last looked at, and when there were more than before.
  var bodyBytesSeen: UInt64 = 0
  var bodyMovedAt: Instant
  /// The same at the last sweep, and how many sweeps in a row it has taken little of what waits.
  var bodyBytesSwept: UInt64 = 0
  var slowSweeps = 0
  var isDirty = false
  /// Not read from until answers have left, pipelined requests are served, or its throttle allows it.
  var isPaused = false
  var isEnding = false
  /// Since when input is only discarded, after the last HTTP/1.x response. Nil before that.
  var lingersSince: Instant?
  /// The time of its entry in `WakeUps`.
  var wakesAt = Instant.never
  /// It rests, and has given back what it does not need meanwhile.
  var isSpare = false
  /// Streams of rows by their stream's handle. Few.
  var streams: [UInt64: RowStream] = [:]
  /// Calls of gRPC that wait for the node, likewise; and whether there ever was one, which is cheaper to ask.
  var calls: [UInt64: Call] = [:]
  var hasCalled = false
  var healthWatches = HealthWatches()

  // Another node's.
  var peer: NodeID?
  /// It is none of ours: what else it says is not heard.
  var isRefused = false
  var peerReader = LinkReader()

  init(slot: Int, number: UInt64, transport: ServerConnection, socket: SocketPump, now: Instant) {
    self.slot = slot
    self.number = number
    self.transport = transport
    self.socket = socket
    acceptedAt = now
    bodyMovedAt = now
    lastReceived = now
  }

  var openStreams: Int { transport.session?.openStreams ?? 0 }
}

/// A scan whose pages are fetched as its client takes them.
struct RowStream {
  var query: ScanQuery
  /// Rows still to send; nil: all.
  var rowsLeft: UInt64?
  var timeout: Nanoseconds
  var hasBegun = false
  /// A page was asked of the node.
  var isFetching = false
  /// Since when the client has had enough to read.
  var fullSince: Instant = .zero

  static let pageRows: UInt64 = 1000

  /// Nil: each page shows its own present.
  var snapshot: Timestamp?
  /// Its first page is not forwarded. The others are: a stream does not break off because another node leads.
  var isDirect = false
  /// With it, the pages are messages of gRPC.
  var call: Call?

  /// The read of the next page.
  var nextRead: Operation {
    let read = Operation.scan(nextPage)
    return snapshot.map { .snapshot($0, read) } ?? read
  }

  private var nextPage: ScanQuery {
    var page = query
    page.lines = true
    page.limit = Array(String(min(Self.pageRows, rowsLeft ?? Self.pageRows)).utf8)
    return page
  }
}

/// A request that the node has and that somebody waits for.
struct PendingRequest {
  var connection: UInt64
  var slot: Int32
  var kind: RequestKind
  var isStream: Bool
  /// A read of one row with `if-none-match`.
  var isConditionalRead = false
  var stream: StreamHandle
  var startedAt: Instant
}

/// What latencies are kept apart by.
enum RequestKind: UInt8, CaseIterable {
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

  /// A get, a scan or a lookup.
  var isRead: Bool { self == .read || self == .scan }

  init(_ operation: Operation) {
    switch operation {
    case .get: self = .read
    case .put, .patch, .delete: self = .write
    case .scan, .lookup: self = .scan
    case .snapshot(_, let read), .follower(let read): self = RequestKind(read)
    case .once(_, let write): self = RequestKind(write)
    case .batch: self = .batch
    default: self = .other
    }
  }
}

/// The requests of all connections that wait for the node; a request's id names its slot and how often that was used.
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
  var slot: Int { Int(rawValue & 0xFFFF_FFFF) }
}
