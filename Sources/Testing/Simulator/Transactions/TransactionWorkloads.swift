import FSAPI
import FSCheckers
import FSEncoding
import FSNode
import FSPrimitives
import FSTables

// Three workloads share the two tables, each under its own key prefix. Every row's content is the text in `pad`.
//
// - Lists (`l`): transactions read lists and append to them, at the seed's isolation level. The history may have only the
//   anomalies that this level allows.
// - Bank (`a`): transfers at any level keep the total at zero. An account with a balance of zero has no row.
// - Slots (`s`): a serializable transaction adds a row only if it sees fewer than two, so a phantom would add a third.

extension TransactionClients {
  private typealias Row = (table: String, key: String)
  /// The contents of rows, by `name(of:)`. Iterated only where the order does not matter.
  private typealias Contents = [String: String]

  private static let keysPerTable = 3
  private static let slotsMax = 2

  private static func rows(_ prefix: String) -> [Row] {
    tables.flatMap { table in (0..<keysPerTable).map { (table, "\(prefix)\($0)") } }
  }

  private static func name(of row: Row) -> String { "\(row.table)/\(row.key)" }
  private static func path(_ row: Row) -> RowPath { RowPath(table: row.table, key: Array(row.key.utf8)) }

  func act() {
    switch random.below(40) {
    case 0..<20: appendToLists()
    case 20..<28: transfer()
    case 28..<31: transferByBatch()
    case 31..<35: audit()
    case 35..<39: fillSlot()
    default: splitOrMerge()
    }
  }

  private func splitOrMerge() {
    defer { actLater() }
    let row = pick(Self.rows(pick(["a", "l", "s"])))
    guard world.traits.hasPlacement, let machine = world.leader(of: Node.systemShard),
      let catalog = machine.node?.catalog,
      let table = catalog.table(named: row.table)
    else { return }
    let shard = catalog.shard(of: table.id, .at(table.key([.string(row.key)])))
    if catalog.isShared(shard) {
      // Most transactions of such a seed should run while the tables still share the shard.
      guard random.chance(1, outOf: 8) else { return }
      return world.sendAsOperator(.job(.detach(shard, table: row.table)), of: machine, after: .zero)
    }
    world.sendAsOperator(
      .job(random.chance(1, outOf: 2) ? .split(shard, at: row.key) : .merge(shard)), of: machine, after: .zero)
  }

  // MARK: - Statements

  private func read(_ row: Row, lock: LockMode?, in session: Session, then next: @escaping (String?) -> Void) {
    run(.execute(.get(Self.path(row), columns: nil), lock: lock), in: session) { next(Self.json($0)?["pad"]?.text) }
  }

  /// Reads a row in order to write it. Read committed needs a lock for that.
  private func readToWrite(_ row: Row, in session: Session, then next: @escaping (String?) -> Void) {
    let locks = session.isolation == .readCommitted || random.chance(1, outOf: 4)
    read(row, lock: locks ? .update : nil, in: session, then: next)
  }

  private func write(_ row: Row, _ content: String?, exists: Bool, in session: Session, then next: @escaping () -> Void)
  {
    let operation: ClientOperation =
      switch content {
      case nil: .delete(Self.path(row), .none)
      case let text? where exists && random.chance(1, outOf: 3):
        .patch(Self.path(row), body: Array(#"{"pad":"\#(text)"}"#.utf8), .none)
      case let text?: .put(Self.path(row), body: Array(#"{"v":0,"pad":"\#(text)"}"#.utf8), .none)
      }
    run(.execute(operation, lock: nil), in: session) { _ in next() }
  }

  private static func add(_ reply: NodeReply, of table: String, to contents: inout Contents) {
    for row in json(reply)?["rows"]?.elements ?? [] {
      if let key = row["k"]?.text { contents[name(of: (table, key))] = row["pad"]?.text }
    }
  }

  private static func lookup(_ prefix: String, in table: String) -> ClientOperation {
    .lookup(body: Array(#"{"table":"\#(table)","keys":\#((0..<keysPerTable).map { "\(prefix)\($0)" })}"#.utf8))
  }

  /// Reads all rows with a prefix from each table, by a lookup or by a scan with pages of a random size.
  private func readAll(
    _ prefix: String, from tables: ArraySlice<String> = TransactionClients.tables[...], in session: Session,
    found: Contents = [:], then next: @escaping (Contents) -> Void
  ) {
    guard let table = tables.first else { return next(found) }
    var query = ScanQuery(table: table)
    (query.prefix, query.limit) = (Array(prefix.utf8), Array(pick(["1", "2", "100", "100"]).utf8))
    query.order = Array(pick(["asc", "desc"]).utf8)
    let read = prefix != "s" && random.chance(1, outOf: 3) ? Self.lookup(prefix, in: table) : .scan(query)
    readPages(read, of: table, in: session, found: found) {
      self.readAll(prefix, from: tables.dropFirst(), in: session, found: $0, then: next)
    }
  }

  private func readPages(
    _ read: ClientOperation, of table: String, in session: Session, found: Contents,
    then next: @escaping (Contents) -> Void
  ) {
    run(.execute(read, lock: nil), in: session) { [self] reply in
      var found = found
      Self.add(reply, of: table, to: &found)
      guard case .scan(var query) = read, let cursor = reply.cursor else { return next(found) }
      query.cursor = cursor
      readPages(.scan(query), of: table, in: session, found: found, then: next)
    }
  }

  // MARK: - Lists

  private static func list(_ content: String?) -> [UInt64] {
    content?.split(separator: " ").compactMap { UInt64($0) } ?? []
  }

  private func appendToLists() {
    let began = world.now.nanoseconds
    begin(world.traits.isolation) { [self] session in
      session.entry = history.count
      history.append(ListTransaction(began: began))
      listSteps(1 + Int(random.below(4)), session, history.count - 1)
    }
  }

  private func listSteps(_ count: Int, _ session: Session, _ entry: Int) {
    guard count > 0 else { return end(session) }
    let (row, next) = (pick(Self.rows("l")), { self.listSteps(count - 1, session, entry) })
    switch random.below(20) {
    case 0..<7:
      read(row, lock: random.chance(1, outOf: 8) ? .share : nil, in: session) { [self] content in
        history[entry].steps.append(.read(Self.name(of: row), Self.list(content)))
        next()
      }
    case 7..<9:
      readAll("l", from: [row.table], in: session) { [self] found in
        for other in Self.rows("l") where other.table == row.table {
          history[entry].steps.append(.read(Self.name(of: other), Self.list(found[Self.name(of: other)])))
        }
        next()
      }
    case 9..<11:
      run(.savepoint("s"), in: session) { [self] _ in
        append(to: row, in: session, recordingIn: nil) {
          self.run(.rollBackTo(savepoint: "s"), in: session) { _ in next() }
        }
      }
    case 11:
      run(.savepoint("s"), in: session) { _ in self.append(to: row, in: session, recordingIn: entry, then: next) }
    default: append(to: row, in: session, recordingIn: entry, then: next)
    }
  }

  private func append(to row: Row, in session: Session, recordingIn entry: Int?, then next: @escaping () -> Void) {
    readToWrite(row, in: session) { [self] content in
      lastValue += 1
      if let entry {
        history[entry].steps += [.read(Self.name(of: row), Self.list(content)), .append(Self.name(of: row), lastValue)]
      }
      let list = "\(content ?? "") \(lastValue)"
      session.uniqueWrites.append((Self.path(row), list))
      write(row, list, exists: content != nil, in: session, then: next)
    }
  }

  // MARK: - Bank

  private func twoAccounts() -> (Row, Row) {
    let first = pick(Self.rows("a"))
    return (first, pick(Self.rows("a").filter { $0 != first }))
  }

  private static func balance(_ content: String?, plus amount: Int) -> String? {
    let balance = (content.flatMap { Int($0) } ?? 0) + amount
    return balance == 0 ? nil : String(balance)
  }

  private func transfer() {
    let (from, to) = twoAccounts()
    begin(pick(Isolation.allCases)) { [self] session in
      change(from, by: -1, in: session) { self.change(to, by: 1, in: session) { self.end(session) } }
    }
  }

  private func change(_ account: Row, by amount: Int, in session: Session, then next: @escaping () -> Void) {
    readToWrite(account, in: session) { content in
      self.write(account, Self.balance(content, plus: amount), exists: content != nil, in: session, then: next)
    }
  }

  /// Transfers outside a transaction, with a batch that is conditional on the versions that were read.
  private func transferByBatch() {
    let (from, to) = twoAccounts()
    conditionalChange(from, by: -1) { [self] first in
      conditionalChange(to, by: 1) { [self] second in
        call(.batch(body: Array(#"{"operations":[\#(first),\#(second)]}"#.utf8)), at: anyNode()) { [self] reply in
          if reply?.outcome == .batch, from.table != to.table { world.counters.count(.crossShardBatch) }
          actLater()
        }
      }
    }
  }

  private func conditionalChange(_ account: Row, by amount: Int, then next: @escaping (String) -> Void) {
    call(.get(Self.path(account), columns: nil), at: anyNode()) { [self] reply in
      guard let reply, reply.problem == nil || reply.problem?.code == .rowNotFound else { return actLater() }
      let balance = Self.balance(Self.json(reply)?["pad"]?.text, plus: amount)
      let change = balance.map { #""op":"put","row":{"v":0,"pad":"\#($0)"}"# } ?? #""op":"delete""#
      let condition = reply.etag.map { #""if_match":"\#($0)""# } ?? #""if_none_match":true"#
      next(#"{\#(change),"table":"\#(account.table)","key":"\#(account.key)",\#(condition)}"#)
    }
  }

  private func audit() {
    begin(pick([.repeatableRead, .serializable]), isReadOnly: true) { [self] session in
      after(.milliseconds(random.chance(1, outOf: 10) ? random.below(1000) : 0)) { [self] in
        readAll("a", in: session) { [self] accounts in
          checkTotal(accounts)
          end(session)
        }
      }
    }
  }

  private func checkTotal(_ accounts: Contents) {
    let total = accounts.values.reduce(0) { $0 + (Int($1) ?? 0) }
    if total != 0 { world.fail("the bank's total never changes", "\(accounts.sorted { $0.key < $1.key })") }
  }

  // MARK: - Slots

  private func fillSlot() {
    begin(.serializable) { [self] session in
      readAll("s", in: session) { [self] slots in
        checkSlots(slots)
        let isFull = slots.count >= Self.slotsMax
        let row = pick(Self.rows("s").filter { (slots[Self.name(of: $0)] != nil) == isFull })
        after(.milliseconds(random.below(300))) {
          self.write(row, isFull ? nil : "taken", exists: false, in: session) { self.end(session) }
        }
      }
    }
  }

  private func checkSlots(_ slots: Contents) {
    if slots.count > Self.slotsMax { world.fail("serializable transactions see no phantoms", "\(slots.keys.sorted())") }
  }

  // MARK: - The end of a run

  /// Waits until every transaction has a final status and has left nothing behind, and checks the final state.
  func finish() {
    var contents: Contents?
    wait(for: "every transaction has a final status") { isIdle }
    wait(for: "all locks and intents are gone") { !hasLeftovers }
    readFinalState(of: Self.tables[...], found: [:]) { contents = $0 }
    wait(for: "the tables of the transactions can be read") { contents != nil }
    guard let contents, world.violation == nil else { return }
    func select(_ prefix: String) -> Contents { contents.filter { $0.key.dropFirst(4).hasPrefix(prefix) } }
    checkTotal(select("a"))
    checkSlots(select("s"))
    for anomaly in findAnomalies(in: history, lists: select("l").mapValues(Self.list)) { check(anomaly) }
  }

  private func check(_ anomaly: Anomaly) {
    switch (world.traits.isolation, anomaly.kind) {
    case (.readCommitted, .gSingle): world.counters.count(.readSkew)
    case (.repeatableRead, .g2Item): world.counters.count(.writeSkew)
    case (.readCommitted, .g2Item), (.readCommitted, .realTime), (.repeatableRead, .realTime): break
    default: world.fail("\(world.traits.isolation.rawValue) forbids \(anomaly.kind.rawValue)", anomaly.detail)
    }
  }

  private var hasLeftovers: Bool {
    world.members.compactMap(\.node).contains { node in
      let gauges = node.transactionGauges
      return gauges.active + gauges.locks + gauges.lockWaits > 0
        || node.shards.contains {
          node.view(of: $0).map { $0.isLeader && $0.totals.transactions.participants > 0 } ?? false
        }
    }
  }

  private func readFinalState(
    of tables: ArraySlice<String>, cursor: [UInt8]? = nil, found: Contents, then done: @escaping (Contents) -> Void
  ) {
    guard let table = tables.first else { return done(found) }
    var query = ScanQuery(table: table)
    query.cursor = cursor
    call(.scan(query), at: pick(world.members).index) { [self] reply in
      guard let reply, reply.problem == nil else {
        return after(.milliseconds(200)) { self.readFinalState(of: tables, cursor: cursor, found: found, then: done) }
      }
      var found = found
      Self.add(reply, of: table, to: &found)
      readFinalState(
        of: reply.cursor == nil ? tables.dropFirst() : tables, cursor: reply.cursor, found: found, then: done)
    }
  }
}
