import FSAPI
import FSCheckers
import FSNode
import FSPrimitives

// Generates client requests and interprets the replies.

extension Simulation {
  /// Returns a random API request and the call that it represents for each key.
  func drawOperation(_ index: Int) -> (ClientOperation, [(key: Int, call: Call)]) {
    let key = clients[index].chooseKey(of: traits.keys)
    let path = Workload.path(key)
    if traits.isPacer(index) {
      nextValue += 1
      return (.put(path, body: Workload.row(nextValue, padding: 0), .none), [(key, .put(value: nextValue))])
    }
    if let operation = drawTableOperation(index) { return (operation, []) }
    if traits.stagesBatches, clients[index].random.chance(1, outOf: 5) { return (drawPairOperation(index), []) }
    if clients[index].random.chance(clients[index].habits.moreReads, outOf: 100) {
      return (.get(path, columns: nil), [(key, .get)])
    }
    switch clients[index].random.below(traits.readsHistory ? 100 : 96) {
    case 0..<5 where traits.hasPlacement:
      let keys = [0, 7, 3].map { (key + $0) % traits.keys }
      let body = #"{"table":"\#(Workload.table)","keys":\#(keys.map(Workload.keyName))}"#
      return (.lookup(body: Array(body.utf8)), keys.map { ($0, .get) })
    case 0..<40: return (.get(path, columns: nil), [(key, .get)])
    case 40..<68:
      let (value, body) = drawRow(index)
      return (.put(path, body: body, .none), [(key, .put(value: value))])
    case 68..<78:
      let (value, body) = drawRow(index)
      guard let version = clients[index].versions[key] else {
        return (.put(path, body: body, .ifNoneMatch), [(key, .put(value: value, .ifAbsent))])
      }
      return (.put(path, body: body, .ifMatch(version)), [(key, .put(value: value, .ifVersion(version)))])
    case 78..<83:
      let (value, body) = drawRow(index)
      return (.patch(path, body: body, .none), [(key, .put(value: value, .ifPresent))])
    case 83..<91:
      freshness.deleteSent(of: key, at: now)
      return (.delete(path, .none), [(key, .delete())])
    case 91..<94:
      clients[index].followed = key
      return (.follower(.get(path, columns: nil)), [])
    case 94..<96: return drawBatch(index, first: key)
    case 96..<98 where !recordedScans.isEmpty:
      let snapshot = drawReadTimestamp(index)
      clients[index].snapshot = snapshot
      return (.snapshot(snapshot, .scan(ScanQuery(table: Workload.table))), [])
    case 98:
      return (.pinSnapshot(owner: "client \(index)", milliseconds: Simulation.pinDuration.wholeMilliseconds), [])
    default: return (.scan(ScanQuery(table: Workload.table)), (0..<traits.keys).map { ($0, .get) })
    }
  }

  private func drawReadTimestamp(_ index: Int) -> Timestamp {
    if clients[index].random.chance(1, outOf: 2), let pinned = pinned.last { return pinned.snapshot }
    return recordedScans[Int(clients[index].random.below(UInt64(recordedScans.count)))].snapshot
  }

  private func drawRow(_ index: Int) -> (UInt64, [UInt8]) {
    nextValue += 1
    // Mostly small; sometimes long enough for overflow pages.
    let padding =
      switch clients[index].random.below(40) {
      case 0: 20_000 + Int(clients[index].random.below(60_000))
      case 1..<10: Int(clients[index].random.below(2000))
      // With many keys, use padding to fill many leaves.
      default: traits.keys > 100 ? 1000 : 0
      }
    return (nextValue, Workload.row(nextValue, padding: padding))
  }

  private func drawBatch(_ index: Int, first: Int) -> (ClientOperation, [(key: Int, call: Call)]) {
    let second = (first + 1 + Int(clients[index].random.below(UInt64(traits.keys - 1)))) % traits.keys
    var calls: [(key: Int, call: Call)] = []
    var rows: [(key: String, value: UInt64)] = []
    for key in [first, second] {
      nextValue += 1
      calls.append((key, .put(value: nextValue)))
      rows.append((Workload.keyName(key), nextValue))
    }
    return (.batch(body: Workload.batch(rows)), calls)
  }

  /// Returns a write of one value to both rows of the pair, or a read of both from the leader or a follower.
  private func drawPairOperation(_ index: Int) -> ClientOperation {
    guard clients[index].random.chance(2, outOf: 3) else {
      nextValue += 1
      return .batch(body: Workload.batch(Workload.pair.map { ($0, nextValue) }))
    }
    clients[index].readsPair = true
    let lookup = ClientOperation.lookup(body: Array(#"{"table":"\#(Workload.table)","keys":\#(Workload.pair)}"#.utf8))
    return clients[index].random.chance(1, outOf: 3) ? lookup : .follower(lookup)
  }

  func comparePair(_ reply: NodeReply) {
    guard reply.problem == nil else { return }
    let boundary = Workload.firstRange(of: Array(Workload.pair[1].utf8), in: reply.body[...]) ?? reply.body.count
    let values = [reply.body[..<boundary], reply.body[boundary...]].map(Workload.value)
    if let found = checkBatchAtomicity(group: ["first", "second"], values: values) { fail(found.rule, found.detail) }
  }

  /// Returns the outcome that a reply implies for one key of the request.
  func outcomeOf(_ part: Client.Part, position: Int, of count: Int, _ reply: NodeReply) -> Outcome {
    if let problem = reply.problem { return outcomeOf(part, problem) }
    switch part.call {
    case .get where count == 1: return .ok(readResult(reply))
    case .get:
      let response = scanResult(part.key, reply)
      // A page that ended early, because rows changed during a disk wait, says nothing about later keys.
      return response == .notFound && reply.cursor != nil ? .failed : .ok(response)
    case .delete: return .ok(.deleted)
    case .put:
      if count > 1 { return .ok(batchResult(position, reply)) }
      if case .put(_, .ifPresent) = part.call { return .ok(.replaced(version: reply.etag)) }
      return .ok(reply.outcome == .created ? .created(version: reply.etag) : .replaced(version: reply.etag))
    }
  }

  private func outcomeOf(_ part: Client.Part, _ problem: Problem) -> Outcome {
    switch problem.code {
    case .rowNotFound: return .ok(.notFound)
    case .conditionFailed:
      return .ok(.conditionFailed(problem.currentETag.map { .version($0) } ?? .absent))
    case .tableNotFound:
      // The table has not been created yet, so the request had no effect.
      return .failed
    case .internalError, .invalidJSON, .invalidKey, .invalidRow, .invalidArgument, .typeMismatch:
      fail("valid requests are understood", "\(problem.code.name): \(problem.detail)")
      return .failed
    default:
      if problem.retry == .unknown, part.call != .get { return .unknown }
      return .failed
    }
  }

  private func readResult(_ reply: NodeReply) -> CallResult {
    guard let value = Workload.value(in: reply.body[...]) else {
      fail("rows read as written", String(decoding: reply.body.prefix(200), as: UTF8.self))
      return .notFound
    }
    return .found(value: value, version: reply.etag)
  }

  private func scanResult(_ key: Int, _ reply: NodeReply) -> CallResult {
    let mark = Array("\"k\":\"\(Workload.keyName(key))\"".utf8)
    guard let at = Workload.firstRange(of: mark, in: reply.body[...]),
      let value = Workload.value(in: reply.body[at...])
    else { return .notFound }
    return .found(value: value, version: nil)
  }

  private func batchResult(_ position: Int, _ reply: NodeReply) -> CallResult {
    guard let outcome = reply.batchOutcomes.dropFirst(position).first else {
      fail("a batch reply has a result for each row", "\(reply.batchOutcomes.count) results")
      return .notFound
    }
    if case .created = outcome { return .created(version: nil) }
    return .replaced(version: nil)
  }
}
