import Primitives
import Store
import Tables

// Reads, performed on the applied state.

extension Node {
  /// The answer to a read, from the state as it is now. After a miss hand in the same `partial` again.
  /// `bytesMax` is the request's response limit.
  func perform(_ replica: Replica, _ operation: Operation, bytesMax: Int, _ partial: inout PartialRead)
    throws(PageMissing) -> Reply
  {
    if case .follower(let read) = operation {
      var reply = try perform(replica, read, bytesMax: bytesMax, &partial)
      reply.staleness = staleness(of: replica) ?? replica.freshness.moment.map { now - $0 }
      return reply
    }
    if case .steer(let shard, .piece(let start)) = operation { return try piece(of: shard, replica, from: start) }
    do throws(Refusal) {
      switch operation {
      case .listTables:
        var reply = Reply(status: 200)
        replica.machine.catalog.appendJSON(to: &reply.body)
        return reply
      case .describeTable(let name):
        var reply = Reply(status: 200)
        try replica.machine.catalog.find(name).description.appendJSON(to: &reply.body)
        return reply
      case .listShards(let name):
        return listShards(of: try name.map { (name) throws(Refusal) in try replica.machine.catalog.find(name) })
      case .listJobs(let query): return jobs(query)
      case .steer(let shard, _):
        return replica.shard == shard && replica.isSavedByMajority
          ? Reply(status: 204) : Reply(Problem(.conflict, "Checkpoints of a majority do not hold the new shard yet."))
      case .listSnapshots: return keptSnapshots()
      case .presentVersion:
        var reply = Reply(status: 200)
        reply.snapshot = replica.presentVersion
        return reply
      case .takeTimestamps(let count): return performTakeTimestamps(count)
      case .snapshot(let version, let read):
        reads.snapshot = version
        defer { reads.snapshot = nil }
        try encodeRead(replica, read)
      default: try encodeRead(replica, operation)
      }
    } catch {
      return Reply(Problem(error, of: operation))
    }
    return try performEncoded(replica, operation, bytesMax: bytesMax, &partial)
  }

  /// Leaves the read in `reads.bytes`.
  private func encodeRead(_ replica: Replica, _ operation: Operation) throws(Refusal) {
    let catalog = replica.machine.catalog
    switch operation {
    case .get(let path, let columns):
      let table = try catalog.find(path.table)
      try withBytes(path.key, columns ?? []) { (key, text) throws(Refusal) in
        try reads.get(table, path: key, columns: columns == nil ? nil : text)
      }
    case .lookup(let body):
      try withBytes(body, []) { (body, _) throws(Refusal) in try reads.lookup(json: body, catalog: catalog) }
    case .scan(let query):
      let table = try catalog.find(query.table)
      try query.withParameters { (parameters) throws(Refusal) in try reads.scan(table, parameters) }
    default: preconditionFailure("only reads are performed")
    }
  }

  private func piece(of shard: ShardID, _ replica: Replica, from start: [UInt8]) throws(PageMissing) -> Reply {
    guard replica.shard == shard, replica.machine.span.isFrozen else {
      return Reply(Problem(.conflict, "The shard is not being merged."))
    }
    var reply = Reply(status: 200)
    (reply.body, reply.cursor) = try replica.machine.piece(
      from: start, count: settings.limits.mergeEntriesMax, present: replica.presentVersion, store: store)
    return reply
  }

  /// Bytes that there is memory for, beside the answers of this turn and what is printed of others.
  private var answerRoom: Int { settings.limits.answerBytesMax - answerBytes - requests.partialBytes }

  private static let shortPageBytes = 64 << 10

  private func noRoomForAnswers() -> Reply {
    statistics.overloaded += 1
    return Reply(.overloaded)
  }

  private func performEncoded(
    _ replica: Replica, _ operation: Operation, bytesMax: Int, _ partial: inout PartialRead
  ) throws(PageMissing) -> Reply {
    // It would end where its own span does, and pass over shards.
    if operation.isScan, isForfeit(replica) { return Reply(.forfeit(replica.shard)) }
    let present = replica.newestMoment()
    // A page of a scan can always be a short one.
    let room = operation.isScan ? max(answerRoom, Self.shortPageBytes) : answerRoom
    guard room > 0 else { return noRoomForAnswers() }
    let outcome = try reads.bytes.withBytes { raw throws(PageMissing) in
      try replica.machine.read(
        raw, present: present, store: store, progress: &partial.progress,
        bytesMax: min(room, bytesMax, operation.isStreamed ? settings.limits.streamPageBytes : .max),
        rowBytesMax: bytesMax, into: &partial.body)
    }
    if case .noRoom = outcome { return bytesMax < room ? .lookupTooLarge(for: bytesMax) : noRoomForAnswers() }
    if case .rowTooLong(let bytes) = outcome { return Reply(responseBytesNeeded: bytes) }
    if case .wrongShard = outcome { return .staleRoute }
    var reply = Reply(status: 200, body: partial.body)
    if let refusal = outcome.refusal(table: operation.table) { return Reply(Problem(refusal, of: operation)) }
    switch outcome {
    case .row(let version): reply.etag = version
    case .rows(let cursor):
      countLoad(replica, bytes: reply.body.count)
      reply.cursor = cursor
      if case .snapshot(let version, _) = operation {
        reply.snapshot = version
      } else {
        reply.snapshot = partial.progress.moment
      }
    default: break
    }
    return reply
  }
}

extension Operation {
  var isScan: Bool {
    switch self {
    case .scan: true
    case .snapshot(_, let read), .follower(let read): read.isScan
    default: false
    }
  }

  /// One page of a stream of rows.
  fileprivate var isStreamed: Bool {
    switch self {
    case .scan(let query): query.lines
    case .snapshot(_, let read), .follower(let read): read.isStreamed
    default: false
    }
  }
}

/// What a read has printed before it missed a page.
struct PartialRead {
  var progress = ReadProgress()
  var body: [UInt8] = []
}
