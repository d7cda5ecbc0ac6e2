import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSchema
import FSTables

/// A client that rebuilds the clients' table, or all tables, from a change feed. It often disconnects, and then resumes
/// from its last checkpoint on any node.
///
/// It checks that:
/// - every change follows from the previous state of its row, and lies between the checkpoints around it;
/// - the bank's total is zero at every checkpoint;
/// - the feed has every write that was acknowledged;
/// - a subscription loses no change unless a node has reported that it removed some;
/// - at the end, the copy equals the tables.
final class FeedConsumer: ScriptedClient {
  private struct TableCopy {
    let table: Table
    /// By encoded key. Iterated only where the order does not matter.
    var rows: [[UInt8]: (row: [UInt8], version: Timestamp)] = [:]
  }

  private let options: FeedOptions
  /// The tables as of `checkpoint`, and the events since then.
  private var copies: [TableCopy] = []
  private var checkpoint: Timestamp?
  private var events: [FeedEvent] = []
  /// The timestamps that the feed has covered since each snapshot, and those at which it had a change.
  private var covered: [(after: Timestamp, through: Timestamp)] = []
  private var timestamps: Set<Timestamp> = []
  private var acknowledgedWrites: [Timestamp] = []
  private var mayHaveLostChanges = false

  private static let subscription = "copy"

  override init(_ world: Simulation) {
    let table = world.traits.feedsOneTable ? Workload.table : nil
    options = world.traits.hasSubscription ? FeedOptions(subscription: Self.subscription) : FeedOptions(table: table)
    super.init(world)
  }

  func start() { after(.milliseconds(1000 + random.below(3000))) { self.subscribe() } }

  /// Notes a reply to any client. Only that to a single write has an etag and no body.
  func note(_ reply: NodeReply) {
    if reply.problem == nil, reply.body.isEmpty, let etag = reply.etag, etag > .zero { acknowledgedWrites.append(etag) }
  }

  func noteEviction() { mayHaveLostChanges = true }

  // MARK: - Following the feed

  private func subscribe() {
    guard options.subscription != nil else { return open() }
    let table = world.traits.feedsOneTable ? Workload.table : nil
    call(.feed(.subscribe(name: Self.subscription, table: table, owner: "u")), at: anyNode()) { [self] reply in
      if reply?.outcome == .created || reply?.problem?.code == .subscriptionExists { return open() }
      after(.milliseconds(200)) { self.subscribe() }
    }
  }

  private func open() {
    var options = options
    (options.after, options.startsWithSnapshot, options.user, events) = (checkpoint, checkpoint == nil, "u", [])
    follow(.open(options), at: anyNode())
  }

  private func follow(_ feedCall: FeedCall, at node: Int) {
    let process = world.machines[node].generation
    call(.feed(feedCall), at: node) { [self] reply in
      guard let page = reply?.page, let cursor = page.next else { return failed(reply?.problem) }
      for event in page.events { take(event) }
      if !world.isHealing, checkpoint != nil, random.chance(1, outOf: 40) {
        world.counters.count(.feedResumed)
        return after(.milliseconds(random.below(random.chance(1, outOf: 3) ? 8000 : 500))) { self.open() }
      }
      after(.milliseconds(random.below(random.chance(1, outOf: 10) && !world.isHealing ? 500 : 2))) { [self] in
        if world.machines[node].generation == process { follow(.next(cursor), at: node) } else { open() }
      }
    }
  }

  private func failed(_ problem: Problem?) {
    if let problem, problem.code == .cursorTooOld {
      world.counters.count(.cursorTooOld)
      // The changes of a dropped table are removed on a full disk, and when its drop waits too long for a job.
      if options.subscription != nil, !mayHaveLostChanges, problem.table != nil {
        world.fail("a subscription retains its changes", problem.detail)
      }
      checkpoint = nil
    }
    after(.milliseconds(100)) { self.open() }
  }

  private func take(_ event: FeedEvent) {
    guard case .checkpoint(let mark) = event else { return events.append(event) }
    if checkpoint == nil {
      copies = []
      covered.append((mark.timestamp, mark.timestamp))
    }
    if mark.timestamp < checkpoint ?? .zero { world.fail("checkpoints never go back", "\(mark.timestamp)") }
    for event in events { apply(event, through: mark.timestamp) }
    (events, checkpoint, covered[covered.count - 1].through) = ([], mark.timestamp, mark.timestamp)
    checkBank()
    if options.subscription != nil, random.chance(1, outOf: 10) {
      call(.subscription(.acknowledge(name: Self.subscription, mark.timestamp)), at: anyNode()) { _ in }
    }
  }

  // MARK: - The copy

  private func apply(_ event: FeedEvent, through end: Timestamp) {
    switch event {
    case .sql: preconditionFailure("the simulator reads feeds of stored tables")
    case .created(let table, let mark):
      check(mark.timestamp, through: end)
      if copies.contains(where: { $0.table.name == table.name }) { world.fail("a table is created once", table.name) }
      copies.append(TableCopy(table: table))
    case .dropped(let table, let mark):
      check(mark.timestamp, through: end)
      guard let index = index(of: table) else { return }
      copies.remove(at: index)
      world.counters.count(.dropInFeed)
    case .change(let change, let table, _), .row(let change, let table, _):
      check(change.timestamp, through: end)
      guard let index = index(of: table) else { return }
      let old = copies[index].rows[change.key]
      if old?.row != change.before || old?.version ?? .zero >= change.timestamp {
        world.fail("a change follows from its row's previous state", "\(table.name) at \(change.timestamp)")
      }
      copies[index].rows[change.key] = change.after.map { ($0, change.timestamp) }
      timestamps.insert(change.timestamp)
    case .checkpoint: break
    }
  }

  private func check(_ timestamp: Timestamp, through end: Timestamp) {
    guard timestamp <= checkpoint ?? .zero || timestamp > end else { return }
    world.fail("an event lies between its checkpoints", "\(timestamp) is not in (\(checkpoint ?? .zero), \(end)]")
  }

  private func index(of table: Table) -> Int? {
    if let index = copies.firstIndex(where: { $0.table.id == table.id }) { return index }
    // The feed of one table does not announce it.
    guard world.traits.feedsOneTable else {
      world.fail("a table is created before its other events", table.name)
      return nil
    }
    copies.append(TableCopy(table: table))
    return copies.count - 1
  }

  /// Returns the rows as JSON, in no particular order.
  private func lines(of copy: TableCopy) -> [[UInt8]] {
    copy.rows.map { key, value in
      var line: [UInt8] = []
      withBytes(key, value.row) { copy.table.appendJSON(key: $0, row: $1, columns: nil, to: &line) }
      return line
    }
  }

  private func checkBank() {
    var total = 0
    for line in copies.filter({ TransactionClients.tables.contains($0.table.name) }).flatMap(lines) {
      guard let row = line.withBytes({ try? JSONValue(parsing: $0) }), row["k"]?.text?.hasPrefix("a") == true else {
        continue
      }
      total += row["pad"]?.text.flatMap { Int($0) } ?? 0
    }
    if total != 0 { world.fail("the bank's total is right at every checkpoint", "\(total) at \(checkpoint ?? .zero)") }
  }

  // MARK: - The end of a run

  /// Compares the copy with the tables. A write that had timed out may still take effect, so a difference has to last.
  func finish() {
    var difference: String?
    for _ in 0..<3 {
      difference = compare()
      if difference == nil { break }
    }
    if let difference { return world.fail("the feed rebuilds an exact copy", difference) }
    guard !world.traits.feedsOneTable else { return }
    for timestamp in acknowledgedWrites where !timestamps.contains(timestamp) {
      guard covered.contains(where: { $0.after < timestamp && timestamp <= $0.through }) else { continue }
      return world.fail("the feed has every acknowledged write", "\(timestamp)")
    }
  }

  private func compare() -> String? {
    let names = world.traits.feedsOneTable ? [Workload.table] : (world.tableNames + [Workload.table]).sorted()
    let tables = names.map { Set(scan($0)) }
    guard let latest = ask(.takeTimestamps(1))?.snapshot else { return nil }
    wait(for: "the feed has caught up") { checkpoint ?? .zero > latest }
    if !world.traits.feedsOneTable, copies.map(\.table.name).sorted() != names {
      return "tables \(copies.map(\.table.name).sorted()), not \(names)"
    }
    return zip(names, tables).first { name, rows in
      Set(copies.filter { $0.table.name == name }.flatMap(lines)) != rows
    }.map { "table \($0.0)" }
  }
}
