import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSQLCatalog
import FSSchema
import FSTables

/// The clients of the row API in `FenceWorkload`. They send each call to a node, which serves it or passes it to a session.
final class FenceCallers {
  /// The write of one row.
  private struct Write {
    let table: FencedTable
    /// The name by which the client calls the table.
    let name: String
    let key: Int
    let number: Int
    /// The table's promise when the write began.
    let promise: FencedTable.Promise?

    var path: RowPath { RowPath(table: name, key: Array("\(key)".utf8)) }
    var json: String { #"{"v":\#(number),"tag":\#(number % FenceWorkload.tags)}"# }
    var put: ClientOperation { .put(path, body: Array(json.utf8), .none) }
  }

  private unowned let clients: SQLClients
  private let log: FenceLog
  /// The calls in progress, by table. Never iterated.
  private var running: [String: Int] = [:]

  /// Bounds the calls that wait for a locked or unavailable table.
  private static let runningMax = 5
  private static let attemptsMax = 4

  init(_ clients: SQLClients, log: FenceLog) {
    self.clients = clients
    self.log = log
  }

  private var world: Simulation { clients.world }
  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  /// Starts a random call, without waiting for its reply.
  func startCall(on table: FencedTable) {
    guard table.isCreated, running[table.name, default: 0] < Self.runningMax else { return }
    running[table.name, default: 0] += 1
    clients.spawn(after: .zero) { [self] coroutine in
      defer { running[table.name, default: 0] -= 1 }
      switch clients.phase == .primary ? below(10) : 0 {
      case 0..<4: read(table, at: clients.anyNode(), fromFollower: below(2) == 0, coroutine)
      case 4: transact(on: table, coroutine) { clients.sleep(.milliseconds(below(50)), coroutine) }
      default: write(table, coroutine)
      }
    }
  }

  private func someName(of table: FencedTable) -> String {
    table.promise?.rule == .rename && below(2) == 0 ? table.otherName : table.name
  }

  // MARK: - Writes

  private func beginWrite(to table: FencedTable, key: Int) -> Write {
    let number = log.beginWrite(to: FenceLog.Row(table: table.name, key: key))
    return Write(table: table, name: someName(of: table), key: key, number: number, promise: table.promise)
  }

  /// The keys are far apart, and the second row is sometimes in another table.
  private func beginTwoWrites(to table: FencedTable) -> [Write] {
    let key = clients.pick(FencedTable.keys)
    let count = FencedTable.keys.count
    let second = below(3) == 0 ? clients.pick(log.tables.filter(\.isCreated)) : table
    return [beginWrite(to: table, key: key), beginWrite(to: second, key: (key + count / 2) % count)]
  }

  private func operation(for writes: [Write]) -> ClientOperation {
    guard writes.count > 1 else {
      return below(3) == 0 ? .patch(writes[0].path, body: Array(writes[0].json.utf8), .none) : writes[0].put
    }
    let puts = writes.map { #"{"op":"put","table":"\#($0.name)","key":\#($0.key),"row":\#($0.json)}"# }
    return .batch(body: Array(#"{"operations":[\#(puts.joined(separator: ","))]}"#.utf8))
  }

  private func write(_ table: FencedTable, _ coroutine: Coroutine) {
    let writes =
      below(3) == 0 ? beginTwoWrites(to: table) : [beginWrite(to: table, key: clients.pick(FencedTable.keys))]
    let hasKey = below(3) == 0
    var operation = operation(for: writes)
    if hasKey {
      let key = IdempotencyKey(user: Role.administratorName, key: Array("fence \(writes[0].number)".utf8), sequence: 0)
      operation = .idempotent(key, operation)
    }
    var isAcknowledged = false
    for attempt in 0..<Self.attemptsMax {
      let (reply, usedSession) = clients.workers.call(operation, at: clients.anyNode(), coroutine)
      if let problem = reply?.problem {
        if problem.code == .idempotencyMismatch { world.fail("an idempotency key matches its request", problem.detail) }
        if attempt == 0, problem.retry != .unknown { return reject(writes) }
      } else if let reply {
        if isAcknowledged, !reply.isReplayed {
          log.report("exactly once", "write \(writes[0].number) was executed again", in: world)
        }
        isAcknowledged = true
        acknowledge(writes, etag: reply.etag)
        if !reply.isReplayed { countWrite(to: table, usedSession: usedSession) }
      }
      // An acknowledged write is repeated too. The pause lets the repetition take the other path.
      guard hasKey, clients.isActive, !isAcknowledged || below(2) == 0 else { return }
      clients.sleep(.milliseconds(below(500)), coroutine)
    }
  }

  private func countWrite(to table: FencedTable, usedSession: Bool) {
    world.counters.count(usedSession ? .fencedWrite : .unfencedWrite)
    if !usedSession, exchange(&table.awaitsLowering, with: false) { world.counters.count(.fenceLowered) }
  }

  /// Writes two rows in a transaction of the row API. It calls `pause` between them, or before the commit.
  func transact(on table: FencedTable, _ coroutine: Coroutine, pause: () -> Void) {
    let node = clients.anyNode()
    func call(_ action: TransactionCall.Action) -> NodeReply? {
      let operation = ClientOperation.transaction(TransactionCall(user: Role.administratorName, action))
      return clients.workers.call(operation, at: below(8) == 0 ? clients.anyNode() : node, coroutine).reply
    }
    let writes = beginTwoWrites(to: table)
    let isolation: Isolation = clients.pick([.readCommitted, .readCommitted, .repeatableRead, .serializable])
    guard let begun = call(.begin(isolation, isReadOnly: false, now: DateTime(microseconds: 0))),
      let text = TransactionClients.json(begun)?["id"]?.text, let id = TransactionID(text: text.utf8)
    else { return reject(writes) }
    let pausesAfter = clients.pick(writes).number
    for write in writes {
      guard let reply = call(.on(id, .execute(write.put, lock: nil))), reply.problem == nil else {
        _ = call(.on(id, .rollback))
        return reject(writes)
      }
      if write.number == pausesAfter { pause() }
    }
    guard let reply = call(.on(id, .commit)) else { return }
    if reply.problem == nil { acknowledge(writes, etag: nil) }
    if reply.problem?.code == .serializationFailure { reject(writes) }
  }

  private func reject(_ writes: [Write]) { for write in writes { log.reject(write.number, in: world) } }

  private func acknowledge(_ writes: [Write], etag: Timestamp?) {
    for write in writes {
      log.acknowledge(write.number, etag: etag, in: world)
      guard let rule = write.promise?.rule, write.promise == write.table.promise else { continue }
      if rule.rejects(write: write.number) || rule == .rename && write.name == write.table.name {
        log.report(FenceWorkload.writeRule, "write \(write.number) to \(write.name) has ignored \(rule)", in: world)
      }
    }
  }

  // MARK: - Reads

  /// Sends a get, a lookup or a scan as the restricted role, and checks the result.
  func read(_ table: FencedTable, at node: Int, fromFollower: Bool, _ coroutine: Coroutine) {
    let name = someName(of: table)
    let row = FenceLog.Row(table: table.name, key: clients.pick(FencedTable.keys))
    let get = ClientOperation.get(RowPath(table: name, key: Array("\(row.key)".utf8)), columns: nil)
    let lookup = ClientOperation.lookup(body: Array(#"{"table":"\#(name)","keys":\#(FencedTable.keys)}"#.utf8))
    let operation = clients.pick([get, get, lookup, .scan(ScanQuery(table: name))])
    let promise = table.promise
    // The other cluster learns of a policy later. There it binds the nodes that have its marker, for the rows written after it.
    let hasMarker = world.machines[node].node?.catalog.fenceMarkers.level(of: table.name) == .all
    let required = fromFollower ? nil : log.lastWrite(to: row, acknowledgedBy: world.clusterID)
    let (reply, usedSession) = clients.workers.call(
      fromFollower ? .follower(operation) : operation, at: node, as: FenceRule.restrictedRole, coroutine)
    if reply?.problem?.code == .rowNotFound, !usedSession || !FenceRule.policy.hides(key: row.key) {
      log.checkRead(of: row, found: nil, required: required, in: world)
    }
    guard let reply, let json = TransactionClients.json(reply) else { return }
    world.counters.count(usedSession ? .fencedRead : .unfencedRead)
    for found in json["rows"]?.elements ?? [json] {
      guard let key = found["k"]?.integer, let number = found["v"]?.integer else { continue }
      log.checkRead(
        of: FenceLog.Row(table: table.name, key: key), found: number, etag: operation == get ? reply.etag : nil,
        required: key == row.key ? required : nil, in: world)
      guard let promise, promise == table.promise else { continue }
      let isNew = number >= promise.firstWrite
      if promise.rule.hides(key: key), promise.clusterID == world.clusterID || hasMarker && isNew {
        log.report(
          "a read obeys an acknowledged policy", "\(world.machines[node].id) has shown row \(key) of \(name)", in: world
        )
      }
      if promise.rule == .trigger, isNew, found["stamp"]?.integer != number {
        log.report(FenceWorkload.writeRule, "write \(number) to \(name) has not fired the trigger", in: world)
      }
    }
  }
}

extension JSONValue {
  fileprivate var integer: Int? {
    if case .number(let digits) = self { Int(String(decoding: digits, as: UTF8.self)) } else { nil }
  }
}
