import FSEncoding
import FSNode
import FSPrimitives
import FSSQLCatalog
import FSSchema
import FSTransport

/// The state of one open watch.
private final class ShardWatch {
  let connection: Connection
  let handle: StreamHandle
  let table: String?
  let claimant: Claimant
  /// After this much silence, an empty line is sent as a keepalive.
  let silenceMax: Nanoseconds
  var wroteAt = Instant.zero
  /// `Node.routesGeneration` at the last check, and the hash of the last line sent.
  var generation: UInt64 = 0
  var lineHash: UInt64 = 0
  /// Whether the stream's buffer is full.
  var isFull = false
  /// Whether the list may have stored names that the client has not asked for.
  var showsUsersNames = false
  /// Set while the node alone cannot serve the watch of one table.
  var resolved: WatchedTable?

  init(_ connection: Connection, _ handle: StreamHandle, table: String?, for claimant: Claimant, timeout: Nanoseconds) {
    self.connection = connection
    self.handle = handle
    self.table = table
    self.claimant = claimant
    silenceMax = Nanoseconds(timeout.rawValue / 2)
  }
}

/// Serves `GET /v1/shards?watch=true`.
///
/// Each line is the complete shard list as this node knows it, so nothing is queued for a slow client: it gets the latest list once it
/// has read the previous one. No other node is involved, so a watch continues while the catalog has no leader.
/// `WatchedTable` describes the exception.
final class ShardWatchHandler {
  private let node: Node
  private let clock: TurnClock
  private let limits: EdgeLimits
  private let availability: Availability
  private let connections: ConnectionTable
  private let authorizer: RequestAuthorizer
  private let replies: ReplyWriter
  private let submitter: RequestSubmitter
  private let names: NameService
  /// The list of all shards with users' names. It follows `Node.routesGeneration` with a delay.
  private var translated: (generation: UInt64, line: Lines.Value)?
  private var isTranslating = false
  private var watches: [ShardWatch] = []
  private(set) var pool: FairPool
  private(set) var nextCheck = Instant.never

  init(
    node: Node, clock: TurnClock, limits: EdgeLimits, availability: Availability, connections: ConnectionTable,
    authorizer: RequestAuthorizer, replies: ReplyWriter, submitter: RequestSubmitter, names: NameService
  ) {
    self.node = node
    self.clock = clock
    self.limits = limits
    self.availability = availability
    self.connections = connections
    self.authorizer = authorizer
    self.replies = replies
    self.submitter = submitter
    self.names = names
    pool = FairPool(limits.watches)
  }

  private var now: Instant { clock.now }

  /// Changes within this interval are coalesced into one line. When a node fails, thousands of leaders may change.
  private static let interval = Nanoseconds.milliseconds(100)

  var count: Int { watches.count }

  /// Rendered lines by table, shared by all watches of that table.
  private typealias Lines = [Name?: (bytes: [UInt8], hash: UInt64)]

  func open(
    of table: String?, for claimant: Claimant, _ head: RequestHead, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) {
    let timeout = Nanoseconds.milliseconds(Router.timeoutMilliseconds(head) ?? Router.timeoutDefault)
    guard let view = session.request(handle),
      let argument = names.argument(of: .listShards(table: table), view, connection),
      case .restrictedTable = argument
    else { return begin(of: table, for: claimant, timeout: timeout, handle, connection, session) }
    names.resolve(argument, timeout: timeout) { [unowned self] result in
      guard !connection.isEnding, session.request(handle) != nil else { return }
      if case .failure(let problem) = result {
        replies.respond(problem, to: handle, session)
      } else {
        begin(of: table, for: claimant, timeout: timeout, handle, connection, session)
      }
      connections.markDirty(connection)
    }
  }

  private func begin(
    of table: String?, for claimant: Claimant, timeout: Nanoseconds, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) {
    if let problem = availability.endOfService { return replies.respond(problem, to: handle, session) }
    guard pool.take(for: claimant) else {
      let problem = pool.rejection(of: claimant, .overloaded, remedy: "Close some, or use another node.")
      return replies.respond(problem, to: handle, session)
    }
    replies.count(status: 200)
    replies.http.beginLines(handle, snapshot: nil, of: session)
    let watch = ShardWatch(connection, handle, table: table, for: claimant, timeout: timeout)
    watch.showsUsersNames = table == nil && session.request(handle)?.inspectsStorage == false
    // A table may have been renamed since, which does not change the routes.
    if watch.showsUsersNames { translated = nil }
    watches.append(watch)
    if nextCheck == .never { nextCheck = now }
  }

  /// Called when the client has read most of the buffered lines.
  func drained(_ handle: StreamHandle, _ connection: Connection) {
    watches.first { $0.connection === connection && $0.handle == handle }?.isFull = false
  }

  /// Sends the lines that are due, and ends the watches that must end. Call at `nextCheck`.
  func serveAll() {
    var lines = Lines()
    watches = watches.filter { watch in
      let isOpen = serve(watch, &lines)
      if !isOpen { pool.release(for: watch.claimant) }
      return isOpen
    }
    nextCheck = watches.isEmpty ? .never : now + Self.interval
  }

  /// Sends the watch's next line if one is due. Returns false if the watch has ended.
  private func serve(_ watch: ShardWatch, _ lines: inout Lines) -> Bool {
    let connection = watch.connection
    guard !connection.isEnding, let session = connection.transport.session, let view = session.request(watch.handle)
    else {
      return false
    }
    let isDue =
      watch.generation != node.routesGeneration || now - watch.wroteAt >= watch.silenceMax
      || watch.resolved != nil
    if let problem = availability.endOfService ?? watch.resolved?.denial
      ?? (isDue ? authorizer.revocation(of: .shards(of: watch.table), view, connection) : nil)
    {
      guard problem != .awaitsPolicy else { return true }
      replies.abortLines(problem, cursor: nil, watch.handle, session)
      connections.markDirty(connection)
      return false
    }
    if isDue { updateTable(of: watch, view) }
    guard isDue, !watch.isFull, submitter.overload(.scan, connection) == nil, let line = nextLine(of: watch, &lines)
    else {
      return true
    }
    guard let waiting = line.withUnsafeBytes({ session.write(watch.handle, $0) }) else { return false }
    watch.wroteAt = now
    watch.isFull = waiting >= limits.http.streamLowBytes
    connections.countWaiting(connection)
    connections.markDirty(connection)
    return true
  }

  private func updateTable(of watch: ShardWatch, _ view: RequestView) {
    guard let argument = names.argument(of: .listShards(table: watch.table), view, watch.connection) else {
      if watch.resolved.take() != nil { watch.generation = 0 }
      return
    }
    if watch.resolved == nil { watch.resolved = WatchedTable(node: node, names: names) }
    watch.resolved?.update(argument, at: now)
  }

  private var hasStoredTables: Bool {
    node.table(named: KeyValueTable.catalogName) != nil || node.table(named: AccessPolicy.tableName) != nil
  }

  private func updateTranslation() {
    let generation = node.routesGeneration
    guard translated?.generation != generation, !isTranslating else { return }
    isTranslating = true
    names.translate(node.knownShardsJSON(table: nil)) { [unowned self] json in
      translated = (generation, (json + [UInt8(ascii: "\n")], json.withUnsafeBytes { stableHash($0) }))
      isTranslating = false
    }
  }

  /// Returns the next line, or nil if no change affects this watch and no keepalive is due.
  private func nextLine(of watch: ShardWatch, _ lines: inout Lines) -> [UInt8]? {
    let newline = [UInt8(ascii: "\n")]
    if let resolved = watch.resolved {
      watch.generation = node.routesGeneration
      if let line = resolved.takeList().map({ $0 + newline }), case let hash = line.withUnsafeBytes({ stableHash($0) }),
        exchange(&watch.lineHash, with: hash) != hash
      {
        return line
      }
      if watch.wroteAt == .zero { return nil }
    } else if watch.showsUsersNames, hasStoredTables {
      updateTranslation()
      if let (generation, line) = translated {
        watch.generation = generation
        if exchange(&watch.lineHash, with: line.hash) != line.hash { return line.bytes }
      }
      // The first line is always a list.
      if watch.wroteAt == .zero { return nil }
    } else if watch.generation != node.routesGeneration {
      watch.generation = node.routesGeneration
      let name = watch.table.map(Name.init)
      if lines[name] == nil {
        let bytes = node.knownShardsJSON(table: watch.table) + newline
        lines[name] = (bytes, bytes.withUnsafeBytes { stableHash($0) })
      }
      if let line = lines[name], line.hash != watch.lineHash {
        watch.lineHash = line.hash
        return line.bytes
      }
    }
    return now - watch.wroteAt >= watch.silenceMax ? newline : nil
  }
}
