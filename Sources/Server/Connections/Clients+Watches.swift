import Node
import Primitives
import Tables
import Transport

// `GET /v1/shards?watch=true`. Each line is the whole list as this node knows it, so nothing is queued for a client that reads slowly:
// it gets the newest one when it has taken the last. No other node is asked, so a watch goes on without a leader of the catalog.

struct ShardWatches {
  /// Changes within this time make one line: when a node dies, thousands of leaders change.
  static let interval = Nanoseconds.milliseconds(100)

  var all: [ShardWatch] = []
  var lookAt = Instant.never
}

final class ShardWatch {
  let connection: Connection
  let handle: StreamHandle
  let table: String?
  /// After so long an empty line says that the node is there.
  let silenceMax: Nanoseconds
  var wroteAt = Instant.zero
  /// `Node.routesGeneration` when it was last looked at, and the hash of its last line.
  var generation: UInt64 = 0
  var lineHash: UInt64 = 0
  /// Its client has enough to read.
  var isFull = false

  init(_ connection: Connection, _ handle: StreamHandle, table: String?, timeout: Nanoseconds) {
    (self.connection, self.handle, self.table) = (connection, handle, table)
    silenceMax = Nanoseconds(timeout.rawValue / 2)
  }
}

extension Clients {
  /// By table: made once for all who watch it.
  private typealias Lines = [Name?: (bytes: [UInt8], hash: UInt64)]

  func watchShards(
    of table: String?, _ head: RequestHead, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) {
    if let problem = endOfService { return answer(problem, to: handle, session) }
    guard watches.all.count < limits.watchesMax else {
      return answer(.overloaded("too many watches are open"), to: handle, session)
    }
    let timeout = Nanoseconds.milliseconds(Router.timeoutMilliseconds(head) ?? Router.timeoutDefault)
    counters.answers[2] += 1
    answers.beginLines(handle, snapshot: nil, of: session)
    watches.all.append(ShardWatch(connection, handle, table: table, timeout: timeout))
    if watches.lookAt == .never { watches.lookAt = now }
  }

  func watchDrained(_ handle: StreamHandle, _ connection: Connection) {
    watches.all.first { $0.connection === connection && $0.handle == handle }?.isFull = false
  }

  func serveWatches() {
    var lines = Lines()
    watches.all = watches.all.filter { serve($0, &lines) }
    watches.lookAt = watches.all.isEmpty ? .never : now + ShardWatches.interval
  }

  /// False when it has ended.
  private func serve(_ watch: ShardWatch, _ lines: inout Lines) -> Bool {
    let connection = watch.connection
    guard !connection.isEnding, let session = connection.transport.session, let view = session.request(watch.handle)
    else {
      return false
    }
    let isDue = watch.generation != node.routesGeneration || now - watch.wroteAt >= watch.silenceMax
    if let problem = endOfService ?? (isDue ? identityProblem(view, connection) : nil) {
      abortLines(problem, cursor: nil, watch.handle, session)
      markDirty(connection)
      return false
    }
    guard isDue, !watch.isFull, overload(.scan, connection) == nil, let line = nextLine(of: watch, &lines) else {
      return true
    }
    guard let waiting = line.withUnsafeBytes({ session.write(watch.handle, $0) }) else { return false }
    (watch.wroteAt, watch.isFull) = (now, waiting >= limits.http.streamLowBytes)
    countWaiting(connection)
    markDirty(connection)
    return true
  }

  /// Nil when what has changed is nothing to this watch.
  private func nextLine(of watch: ShardWatch, _ lines: inout Lines) -> [UInt8]? {
    let newline = [UInt8(ascii: "\n")]
    if watch.generation != node.routesGeneration {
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
