import FSAPI
import FSNode
import FSPrimitives
import FSTransport

/// What the streams of all watches use.
struct WatchStreams {
  let clock: TurnClock
  let limits: EdgeLimits
  let connections: ConnectionTable
  let admission: AdmissionController
  let authorizer: RequestAuthorizer
  let replies: ReplyWriter
}

/// The HTTP response or the gRPC call of one watch. It stays in `Connection.watches` until its stream has closed.
final class WatchStream: WatchOutput {
  /// If set, events are sent as gRPC messages.
  var call: Call?
  let label: WatchLabel
  let openedAt: Instant
  private let watcher: Watcher
  private unowned let hub: WatchHub
  private let handle: StreamHandle
  private let connection: Connection
  private let session: ServerSession
  private let shared: WatchStreams
  private var hasBegun = false
  /// The bytes in the stream after the last write.
  private var waitingBytes = 0
  private var endedAt: Instant?

  init(
    _ watcher: Watcher, label: WatchLabel, of hub: WatchHub, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession, _ shared: WatchStreams
  ) {
    self.label = label
    openedAt = shared.clock.now
    self.watcher = watcher
    self.hub = hub
    self.handle = handle
    self.connection = connection
    self.session = session
    self.shared = shared
  }

  var isRunning: Bool { hasBegun && endedAt == nil }
  /// Whether events are waiting for the client to read.
  var isBlocked: Bool { watcher.blockedSince != nil }

  // MARK: - Events of the connection

  func drained() { hub.resume(watcher) }
  func disconnect() { hub.remove(watcher) }

  /// Forgets a watch that has ended, once its client has read the rest or has had enough time for that.
  func removeIfEnded() {
    guard let endedAt else { return }
    guard !session.isOpen(handle) || shared.clock.now - endedAt > shared.limits.stalledTime else { return }
    connection.watches[handle.rawValue] = nil
    session.reset(handle)
  }

  // MARK: - Output

  var takesMessages: Bool { call != nil }

  func encode(_ event: FeedEvent) throws(Problem) -> [UInt8] {
    try FeedEvent.encode([event], asMessages: takesMessages)
  }

  func begin() {
    hasBegun = true
    shared.replies.count(status: 200)
    if call == nil {
      shared.replies.http.beginLines(handle, snapshot: nil, of: session)
    } else {
      shared.replies.grpc.begin(Reply(outcome: .result), handle, of: session)
    }
    shared.connections.markDirty(connection)
  }

  func isReady() throws(Problem) -> Bool {
    guard let view = session.request(handle) else { return false }
    if let deadline = call?.deadline, deadline <= shared.clock.now { throw .callExpired }
    if !hasSpace { waitingBytes = session.write(handle, UnsafeRawBufferPointer(start: nil, count: 0)) ?? 0 }
    guard hasSpace else { return false }
    // A watch outlives the check of its credentials and its role.
    guard let problem = shared.authorizer.revocation(of: .tables, view, connection) else { return true }
    guard problem == .awaitsPolicy else { throw problem }
    return false
  }

  /// Once unread responses fill a quarter of the lane's buffer, the limit of one stream applies to the whole connection.
  private var hasSpace: Bool {
    let isScarce = shared.admission.bufferedBytes > shared.limits.admission.bufferedBytesMax / 4
    return (isScarce ? max(waitingBytes, session.waitingBytes) : waitingBytes) < shared.limits.http.streamLowBytes
  }

  func write(_ bytes: [UInt8]) -> Bool {
    waitingBytes = session.write(handle, sharing: bytes) ?? 0
    shared.connections.markDirty(connection)
    return hasSpace
  }

  /// An empty line. A client of gRPC has pings for this.
  func keepAlive() {
    if hasBegun, !takesMessages { _ = write([UInt8(ascii: "\n")]) }
  }

  func end(_ problem: Problem?, checkpoint: Timestamp?) {
    endedAt = shared.clock.now
    let replies = shared.replies
    if let problem, hasBegun, call == nil {
      replies.abortLines(problem, cursor: checkpoint.map { Array(String($0.rawValue).utf8) }, handle, session)
    } else if let problem {
      replies.respond(problem, to: handle, session)
    } else if call == nil {
      replies.http.endLines(cursor: nil, of: handle, in: session)
    } else {
      replies.grpc.end(handle, of: session)
    }
    shared.connections.markDirty(connection)
  }
}
