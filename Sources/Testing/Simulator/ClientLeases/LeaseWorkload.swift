import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

/// The clients of `simulate --leases`. `LeaseChecker` judges what they see.
///
/// - *Holders* attach rows of two tables to a lease, and renew it at irregular times. They then revoke it, or watch it expire.
/// - The *deserter* never renews its leases, which are long enough to meet several leaders.
/// - *Contenders* compete for one lock, which is a row under a lease.
/// - The *observer* reads all attached rows at one snapshot.
/// - The *prober* finds the periods in which the leases' shard is available, for the bound on a lease's life.
///
/// Meanwhile the leaders keep changing, and `SQLShards` detaches and splits the tables.
final class LeaseWorkload {
  private typealias Lease = LeaseChecker.Lease

  static let tables = rowTables + [lockTable, "leases"]
  private static let rowTables = ["leased_left", "leased_right"]
  private static let lockTable = "leased_lock"
  private static let holders = 4
  private static let contenders = 3
  private static let desertedTime = Nanoseconds.seconds(7)
  private static let probeInterval = Nanoseconds.milliseconds(100)

  private unowned let clients: SQLClients
  private let checker: LeaseChecker
  /// The rows that were written again without their lease, and must remain.
  private var detached: [String] = []
  private var lastIdempotencyKey = 0

  init(_ clients: SQLClients) {
    self.clients = clients
    checker = LeaseChecker(clients.world)
  }

  private var world: Simulation { clients.world }
  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  func createSchema(_ connection: SQLConnection) throws(SQLError) {
    let columns = "(slot integer, lease bigint, attached boolean not null, primary key (slot, lease))"
    try connection.query(
      """
      create table if not exists leased_left \(columns);
      create table if not exists leased_right \(columns);
      create index if not exists leased_right_lease on leased_right (lease);
      create table if not exists leased_lock (id integer primary key, lease bigint not null)
      """)
  }

  func start() {
    func repeating(_ body: @escaping (Coroutine) -> Void) {
      clients.spawn(after: .zero) { [clients] coroutine in
        while clients.isActive {
          body(coroutine)
          clients.sleep(.milliseconds(50 + clients.random.below(200)), coroutine)
        }
      }
    }
    for _ in 0..<Self.holders { repeating(hold) }
    repeating(desert)
    for _ in 0..<Self.contenders { repeating(contend) }
    repeating { [self] coroutine in _ = clients.connected(coroutine, observe) }
    clients.spawn(after: .zero, probe)
    clients.after(.seconds(2), disturb)
  }

  // MARK: - Calls

  private func call(_ operation: ClientOperation, _ coroutine: Coroutine) -> NodeReply? {
    let running = below(8) == 0 ? nil : clients.someRunningMachine()
    return clients.workers.call(operation, at: running?.index ?? clients.anyNode(), coroutine).reply
  }

  private func call(_ action: ClientLeaseCall.Action, _ coroutine: Coroutine) -> NodeReply? {
    call(.clientLease(ClientLeaseCall(action, owner: Role.administratorName)), coroutine)
  }

  private func write(_ operation: ClientOperation, under lease: Lease, _ coroutine: Coroutine) -> NodeReply? {
    var scope = TableScope()
    scope.lease = lease.id
    let reply = call(operation.scoped(scope), coroutine)
    if reply?.problem?.code == .leaseNotFound { checker.ended(lease, by: world.now, "a write") }
    return reply
  }

  private func grant(_ coroutine: Coroutine) -> Lease? { grant(for: .seconds(1 + below(4)), coroutine) }

  private func grant(for timeToLive: Nanoseconds, _ coroutine: Coroutine) -> Lease? {
    let sentAt = world.now
    guard let reply = call(.grant(timeToLive: timeToLive), coroutine),
      let id = TransactionClients.json(reply)?["id"]?.text.flatMap({ UInt64($0) })
    else { return nil }
    return checker.granted(ClientLeaseID(id), timeToLive: timeToLive, sentAt: sentAt)
  }

  /// Returns false if the lease has ended.
  private func renew(_ lease: Lease, _ coroutine: Coroutine) -> Bool {
    let sentAt = world.now
    let reply = call(.renew(lease.id), coroutine)
    if reply?.problem?.code == .leaseNotFound {
      checker.ended(lease, by: world.now, "a renewal")
      return false
    }
    if reply?.outcome == .result { checker.renewed(lease, sentAt: sentAt) } else { checker.renewalFailed(lease) }
    return true
  }

  /// Some renewals come early enough to write nothing, some after the silence has been logged, and some too late.
  private func pauseBeforeRenewal(of lease: Lease, _ coroutine: Coroutine) {
    let percent: UInt64 = clients.pick([10, 30, 30, 60, 80, 95, 103])
    clients.sleep(Nanoseconds(lease.timeToLive.rawValue / 100 * percent), coroutine)
  }

  // MARK: - Holders

  private func hold(_ coroutine: Coroutine) {
    guard let lease = grant(coroutine) else { return }
    var slots = Array<UInt64>(1...16)
    for _ in 0...below(4) where clients.isActive {
      let slot = slots.remove(at: Int(below(UInt64(slots.count))))
      attach(slot, to: lease, coroutine)
      guard below(5) > 0 else { break }
      pauseBeforeRenewal(of: lease, coroutine)
      guard renew(lease, coroutine) else { return }
    }
    if below(4) == 0 { revoke(lease, coroutine) } else { watchExpiry(of: lease, coroutine) }
  }

  private func desert(_ coroutine: Coroutine) {
    if let lease = grant(for: Self.desertedTime, coroutine) { watchExpiry(of: lease, coroutine) }
  }

  private static func name(_ table: String, _ slot: UInt64, _ lease: ClientLeaseID) -> String {
    "\(table) \(slot) \(lease)"
  }

  /// Puts one row into each table, and sometimes detaches the first again.
  private func attach(_ slot: UInt64, to lease: Lease, _ coroutine: Coroutine) {
    let puts = Self.rowTables.map {
      #"{"op":"put","table":"\#($0)","key":[\#(slot),\#(lease.id)],"row":{"attached":true}}"#
    }
    let batch = ClientOperation.batch(body: Array(#"{"operations":[\#(puts.joined(separator: ","))]}"#.utf8))
    guard write(batch, under: lease, coroutine)?.outcome == .batch else { return }
    let names = Self.rowTables.map { Self.name($0, slot, lease.id) }
    checker.attached(names, to: lease)
    guard below(6) == 0 else { return }
    checker.mayBeDetached(names[0], from: lease)
    let path = RowPath(table: Self.rowTables[0], key: Array("\(slot),\(lease.id)".utf8))
    guard let reply = call(.put(path, body: Array(#"{"attached":false}"#.utf8), .none), coroutine) else { return }
    if reply.problem == nil { detached.append(names[0]) }
  }

  private func revoke(_ lease: Lease, _ coroutine: Coroutine) {
    lease.mayBeRevoked = true
    guard call(.revoke(lease.id), coroutine)?.outcome == .done else { return }
    checker.ended(lease, by: world.now, "its revocation")
    _ = renew(lease, coroutine)
    _ = clients.connected(coroutine) { (connection) throws(SQLError) in
      let left = try attachedRows(connection).filter { $0.lease == lease.id }
      if !left.isEmpty { world.fail("a revocation deletes the rows of its lease", "\(left)") }
    }
  }

  private func watchExpiry(of lease: Lease, _ coroutine: Coroutine) {
    while clients.isActive {
      clients.sleep(.milliseconds(100), coroutine)
      let sentAt = world.now
      guard let reply = call(.describe(lease.id), coroutine) else { continue }
      let description = TransactionClients.json(reply)
      let state = description?["state"]?.text
      if state == "active" {
        guard let remaining = description?["remaining_ms"]?.unsigned else {
          return world.fail("an active lease has a remaining time", "lease \(lease.id)")
        }
        checker.checkActive(lease, at: sentAt, remaining: .milliseconds(remaining))
      }
      if state == "ended" || reply.problem?.code == .leaseNotFound {
        return checker.ended(lease, by: world.now, "its description")
      }
    }
  }

  // MARK: - Contenders

  private func contend(_ coroutine: Coroutine) {
    guard let lease = grant(coroutine) else { return }
    let path = RowPath(table: Self.lockTable, key: Array("1".utf8))
    while clients.isActive, below(25) > 0, renew(lease, coroutine) {
      if let acquisition = acquire(path, under: lease, coroutine) {
        read(path, after: acquisition, coroutine)
        clients.sleep(.milliseconds(below(600)), coroutine)
        // The others then wait for the lease to expire.
        guard below(8) > 0 else { return }
        acquisition.mayBeReleased = true
        _ = call(.delete(path, .ifMatch(acquisition.token)), coroutine)
        // The lease later ends while another one has its former row.
        guard below(3) > 0 else { return }
      }
      clients.sleep(.milliseconds(below(300)), coroutine)
    }
  }

  /// Repeats the write with its idempotency key while its outcome is unknown.
  private func acquire(_ path: RowPath, under lease: Lease, _ coroutine: Coroutine) -> LeaseChecker.Acquisition? {
    lastIdempotencyKey += 1
    let key = IdempotencyKey(user: Role.administratorName, key: Array("lock-\(lastIdempotencyKey)".utf8), sequence: 0)
    let put = ClientOperation.put(path, body: Array(#"{"lease":\#(lease.id)}"#.utf8), .ifNoneMatch)
    let sentAt = world.now
    for _ in 0..<3 {
      guard let reply = write(.idempotent(key, put), under: lease, coroutine), reply.problem?.retry != .unknown else {
        continue
      }
      guard reply.problem == nil else { return nil }
      return checker.acquired(token: reply.etag ?? .zero, under: lease, sentAt: sentAt)
    }
    return nil
  }

  private func read(_ path: RowPath, after acquisition: LeaseChecker.Acquisition, _ coroutine: Coroutine) {
    guard let reply = call(.get(path, columns: nil), coroutine), reply.problem == nil else { return }
    guard let etag = reply.etag, let holder = TransactionClients.json(reply)?["lease"]?.unsigned else {
      return world.fail("the row of a lock has an etag and a lease", String(decoding: reply.body, as: UTF8.self))
    }
    checker.checkRow(after: acquisition, holder: ClientLeaseID(holder), etag: etag)
  }

  // MARK: - The observer and the prober

  private func rows(where condition: String, _ connection: SQLConnection) throws(SQLError) -> [(
    lease: ClientLeaseID, name: String
  )] {
    let selects = Self.rowTables.enumerated().map { "select \($0), slot, lease from \($1) where \(condition)" }
    return try connection.query(selects.joined(separator: " union all ")).map { row in
      let lease = ClientLeaseID(UInt64(row[2]) ?? 0)
      return (lease, Self.name(Self.rowTables[Int(row[0]) ?? 0], UInt64(row[1]) ?? 0, lease))
    }
  }

  private func attachedRows(_ connection: SQLConnection) throws(SQLError) -> [(lease: ClientLeaseID, name: String)] {
    try rows(where: "attached", connection)
  }

  private func observe(_ connection: SQLConnection) throws(SQLError) {
    while clients.isActive, connection.isUsable, below(20) > 0 {
      let sentAt = world.now
      checker.check(rows: try attachedRows(connection), sentAt: sentAt)
      connection.sleep(.milliseconds(below(200)))
    }
  }

  private func shard(of table: String) -> ShardID? {
    guard let catalog = world.leader(of: Node.systemShard)?.node?.catalog else { return nil }
    return catalog.userTables.first { $0.name.hasSuffix("." + table) }.map { catalog.firstShard(of: $0.id) }
  }

  /// Identifies the leadership of the leases' shard.
  private var leadership: (machine: Machine, shard: ShardID, term: Term)? {
    guard let shard = shard(of: "leases"), let machine = world.leader(of: shard),
      let term = machine.node?.view(of: shard)?.raft.term
    else { return nil }
    return (machine, shard, term)
  }

  /// Writes a row of its own into the table of leases. A period is steady while one leader acknowledges each write within 50 ms.
  private func probe(_ coroutine: Coroutine) {
    let path = RowPath(table: ClientLeaseTable.name, key: Base64.url.encode(Array("probe".utf8)))
    let put = ClientOperation.put(path, body: Array(#"{"value":""}"#.utf8), .none).scoped(.storage)
    var steady: (since: Instant, shard: ShardID, term: Term)?
    while clients.isActive {
      clients.sleep(Self.probeInterval, coroutine)
      let sentAt = world.now
      guard let leader = leadership, !world.isPaused(leader.machine),
        let reply = clients.workers.call(put, at: leader.machine.index, coroutine).reply, reply.problem == nil,
        world.now - sentAt <= .milliseconds(50), leadership?.term == leader.term
      else {
        steady = nil
        continue
      }
      if let steady, (steady.shard, steady.term) == (leader.shard, leader.term) {
        checker.noteSteady(since: steady.since)
      } else {
        steady = (world.now, leader.shard, leader.term)
      }
    }
  }

  /// Most faults hit the leader that keeps the leases, sooner than a long lease can expire.
  private func disturb() {
    guard clients.isActive else { return }
    clients.after(.milliseconds(1_500 + below(1_500)), disturb)
    guard let shard = shard(of: below(5) == 0 ? clients.pick(Self.tables) : "leases"),
      let leader = world.leader(of: shard), let voters = leader.node?.view(of: shard)?.raft.configuration.voters
    else { return }
    let victim = Victim.node(leader.index)
    let others = voters.map(\.node).filter { $0 != leader.id }
    switch below(10) {
    case 0: world.inject(.crash(victim, .atOnce, restartAfter: .milliseconds(100 + below(900))))
    case 1: world.inject(.isolate(victim, .milliseconds(400 + below(1_500))))
    case 2, 3: world.inject(.pause(victim, .milliseconds(below(2_500))))
    case _ where others.isEmpty: break
    default: world.sendAsOperator(.transferLeadership(shard, to: clients.pick(others)), after: .microseconds(100))
    }
  }

  // MARK: - The end

  /// Returns once nobody's lease is left, and checks that only the detached rows are.
  func checkAtTheEnd(_ coroutine: Coroutine) {
    while !clients.isStopped {
      let list = call(.list(after: ClientLeaseID(0)), coroutine).flatMap(TransactionClients.json)
      if list?["leases"]?.elements.isEmpty == true, clients.connected(coroutine, checkRemainingRows) { return }
      clients.sleep(.milliseconds(200), coroutine)
    }
  }

  private func checkRemainingRows(_ connection: SQLConnection) throws(SQLError) {
    let left = try attachedRows(connection).map(\.name) + connection.query("select lease from leased_lock").joined()
    if !left.isEmpty { world.fail("the end of a lease deletes its rows", "\(left)") }
    let kept = try rows(where: "not attached", connection).map(\.name)
    if let lost = detached.first(where: { !kept.contains($0) }) {
      world.fail("a row that was written without its lease remains", lost)
    }
  }
}

extension JSONValue {
  fileprivate var unsigned: UInt64? {
    if case .number(let digits) = self { UInt64(String(decoding: digits, as: UTF8.self)) } else { nil }
  }
}
