import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Hands out the values of SQL's sequences on the leader of their counters' shard (Docs/Decisions/0095).
///
/// One transaction advances the counter's row by many values, which the leader then hands out from memory. All nodes ask
/// the leader, so the values are in real-time order.
///
///     request ─► from the reserve, if the row is known to be unchanged
///        └─► queue ─► read the row ─► from the reserve, or else lock the row, write it and commit ─► from the new reserve
///
/// A reserve belongs to one version of the row, and only the node that committed that version has it. Any other source of
/// values writes the row first: a later leader, or `setval`. A
/// reserve is therefore used only for requests that arrived while its version was the latest, which makes them
/// linearizable.
///
/// Before a planned change takes a counter away, `releaseReserves` stores its exact value, so that the next leader skips nothing.
///
/// Invariants:
/// - The committed row is never before a value that was handed out.
/// - A sequence has at most one read or transaction in progress. Meanwhile, all its requests are queued.
package final class SequenceService {
  private typealias Leadership = SequenceReserve.Leadership

  /// A counter's state key. It is hashed at once instead of byte by byte.
  private struct Key: Hashable {
    let bytes: [UInt8]

    func hash(into hasher: inout Hasher) { bytes.withUnsafeBytes { hasher.combine(bytes: $0) } }
  }

  private final class Entry {
    let key: [UInt8]
    var reserve: SequenceReserve?
    var size = ReserveSize()
    /// In order of arrival. A read or a transaction is in progress exactly while there are some.
    /// A release for a planned change has no handle.
    var waiting: [(handle: RequestHandle?, operation: SequenceOperation)] = []
    /// Until this time a planned change is expected, and a refill reserves no spare values.
    var exactUntil = Instant.zero

    var isReleasing: Bool { waiting.contains { $0.handle == nil } }

    init(key: [UInt8]) { self.key = key }
  }

  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let router: RequestRouter
  private let readPath: ReadPath
  private let client: ShardClient
  private let coordinator: TransactionCoordinator
  private let statements: StatementRunner

  /// Iterated only where the order does not matter.
  private var entries: [Key: Entry] = [:]

  /// Beyond this many sequences, the reserves are dropped and their values are skipped.
  private static let entriesMax = 16_384
  /// The time for one read or transaction. It serves many requests, so it does not depend on their deadlines.
  private static let stepTime = Nanoseconds.seconds(10)
  /// How long after its release a counter stays exact, unless its shard is still being drained.
  private static let exactTime = Nanoseconds.seconds(1)
  /// The releases that one planned change runs at the same time.
  private static let releasesMax = 64
  private static let invalidRow = Problem(
    .internalError, "The counter of a sequence is invalid. Repair it with setval.")

  /// The user of the transactions that write counters. No role has this name.
  static let user = ""

  init(
    lane: Lane, replicaSet: ReplicaSet, router: RequestRouter, readPath: ReadPath, client: ShardClient,
    coordinator: TransactionCoordinator, statements: StatementRunner
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.router = router
    self.readPath = readPath
    self.client = client
    self.coordinator = coordinator
    self.statements = statements
  }

  /// Executes an operation on the counter with this state key. Returns nil, and has no effect, if it would have to wait.
  func executeAtOnce(_ operation: SequenceOperation, on key: [UInt8]) -> SequenceValues? {
    guard let entry = entries[Key(bytes: key)], entry.waiting.isEmpty, isCurrent(entry) else { return nil }
    return entry.reserve?.execute(operation)
  }

  /// Executes a request that has been routed to this leader.
  package func execute(_ operation: SequenceOperation, on key: [UInt8], _ replica: Replica, _ handle: RequestHandle) {
    if let values = executeAtOnce(operation, on: key) { return router.finish(handle, Reply(.sequence(values))) }
    // The read path tells a stale route from a dropped table.
    guard replica.machine.owns(key) else { return readPath.read(replica, handle) }
    guard router.detach(handle) != nil else { return }
    let entry = entries[Key(bytes: key)] ?? addEntry(for: key)
    entry.waiting.append((handle, operation))
    if entry.waiting.count == 1 { readRow(of: entry) }
  }

  /// Starts to store the exact values of the counters that a change takes from this leader. Returns true once none is left to store.
  package func releaseReserves(in replica: Replica, before change: PlannedChange) -> Bool {
    var running = 0
    var unreleased: [Entry] = []
    for entry in entries.values where replica.machine.owns(entry.key) && change.moves(entry.key) {
      if entry.isReleasing {
        running += 1
      } else if lane.now >= entry.exactUntil, !entry.waiting.isEmpty || entry.reserve?.values.count ?? 0 > 0 {
        unreleased.append(entry)
      } else {
        entry.exactUntil = lane.now + Self.exactTime
      }
    }
    unreleased.sort { [UInt8].precedes($0.key, $1.key) }
    for entry in unreleased.prefix(max(0, Self.releasesMax - running)) {
      entry.exactUntil = lane.now + Self.exactTime
      entry.waiting.append((nil, .release))
      if entry.waiting.count == 1 { readRow(of: entry) }
    }
    return running == 0 && unreleased.isEmpty
  }

  private func addEntry(for key: [UInt8]) -> Entry {
    if entries.count >= Self.entriesMax { entries = entries.filter { !$0.value.waiting.isEmpty } }
    let entry = Entry(key: key)
    entries[Key(bytes: key)] = entry
    return entry
  }

  /// Returns whether it is certain, without a message, that the reserve belongs to the latest version of its row.
  private func isCurrent(_ entry: Entry) -> Bool {
    guard let leadership = entry.reserve?.leadership, let version = entry.reserve?.version,
      let replica = replicaSet.replica(leadership.shard)
    else { return false }
    #if PLANTED_BUGS
      if PlantedBug.reserveOutlivesLeader.isPlanted, !replica.isLeader { return true }
    #endif
    // A standby rejects the commit of a refill, but would not notice values from an earlier one.
    guard replica.raft.term == leadership.term, !replica.apply.isInBatch, !lane.rejectsClientWrites,
      replica.canRead(at: lane.now)
    else { return false }
    #if PLANTED_BUGS
      if PlantedBug.reserveOutlivesCounter.isPlanted { return true }
    #endif
    return (try? replica.machine.settledVersion(of: entry.key, store: lane.store)) == version
  }

  // MARK: - The queue

  /// Replies to the first requests, as far as the reserve allows. Returns whether all `count` of them have ended.
  @discardableResult private func reply(toFirst count: Int, of entry: Entry) -> Bool {
    var ended = 0
    for (handle, operation) in entry.waiting.prefix(count) {
      if handle.map({ router.requests[$0] != nil }) ?? true {
        guard let values = entry.reserve?.execute(operation) else { break }
        if let handle { router.finish(handle, Reply(.sequence(values))) }
      }
      ended += 1
    }
    entry.waiting.removeFirst(ended)
    return ended == count
  }

  /// Continues with the requests that have arrived during a read or a transaction.
  private func proceed(_ entry: Entry) {
    if isCurrent(entry) { reply(toFirst: entry.waiting.count, of: entry) }
    guard entry.waiting.isEmpty else { return readRow(of: entry) }
    if entry.size.isUnused { entries[Key(bytes: entry.key)] = nil }
  }

  /// After a change of leader, the requests are retried there, whatever has failed here.
  private func endAll(of entry: Entry, with failure: Reply) {
    let reply = replicaSet.replica(client.shard(of: entry.key))?.isLeader == false ? Reply.staleRoute : failure
    for case (let handle?, _) in exchange(&entry.waiting, with: []) { router.finish(handle, reply, isFinal: true) }
    proceed(entry)
  }

  /// Keeps the reserve if it belongs to this state of the row, and otherwise replaces it with an empty one. Returns false if
  /// the row is invalid.
  private func reconcile(_ entry: Entry, with state: RowState, _ leadership: Leadership) -> Bool {
    if entry.reserve?.leadership != leadership || entry.reserve?.version != state.version
      || lane.catalog.rejectsClientWrites
    {
      entry.reserve = SequenceReserve(state, leadership)
    }
    return entry.reserve != nil
  }

  // MARK: - Reading and writing the row

  /// Reads the row like any client, which waits for a confirmation of the leadership, for pages and for intents.
  private func readRow(of entry: Entry) {
    guard let replica = replicaSet.replica(client.shard(of: entry.key)), replica.isLeader else {
      return endAll(of: entry, with: .staleRoute)
    }
    let leadership = Leadership(shard: replica.shard, term: replica.raft.term)
    let count = entry.waiting.count
    let request = ShardRequest(.placeholder(on: lane.settings.me.node), .get([entry.key], at: nil))
    client.send(request, until: lane.now + Self.stepTime) { [self] result in
      guard case .success(.rows(let states, _)) = result else {
        return endAll(of: entry, with: Reply(client.problem(result, for: request)))
      }
      guard reconcile(entry, with: states[0], leadership) else {
        return endAll(of: entry, with: Reply(Self.invalidRow))
      }
      if reply(toFirst: count, of: entry) { proceed(entry) } else { lockRow(of: entry, leadership) }
    }
  }

  private func lockRow(of entry: Entry, _ leadership: Leadership) {
    let deadline = lane.now + Self.stepTime
    coordinator.begin(user: Self.user, for: .system, .readCommitted, isReadOnly: false, until: deadline) {
      [self] result in
      switch result {
      case .failure(let problem): endAll(of: entry, with: Reply(problem))
      case .success(let transaction):
        statements.lock([entry.key], SessionLock(.update), in: transaction, until: deadline) { [self] result in
          switch result {
          case .success(let states) where reconcile(entry, with: states[0], leadership):
            return writeRow(of: entry, in: transaction, until: deadline)
          case .success: endAll(of: entry, with: Reply(Self.invalidRow))
          case .failure(let problem): endAll(of: entry, with: Reply(problem))
          }
          coordinator.rollBack(transaction)
        }
      }
    }
  }

  private func writeRow(of entry: Entry, in transaction: Transaction, until deadline: Instant) {
    // The row may be written with an earlier value, and even after a timeout, so the old reserve must not be used again.
    guard var reserve = entry.reserve.take() else { preconditionFailure("the locked row has been read") }
    guard let counter = change(&reserve, forFirstOf: entry) else {
      entry.reserve = reserve
      coordinator.rollBack(transaction)
      return proceed(entry)
    }
    if let problem = statements.buffer([(entry.key, counter.row)], in: transaction) {
      return endAll(of: entry, with: Reply(problem))
    }
    let count = entry.waiting.count
    coordinator.commit(transaction, until: deadline) { [self] end in
      switch end {
      case .committed(let timestamp):
        reserve.version = timestamp
        entry.reserve = reserve
        reply(toFirst: count, of: entry)
        proceed(entry)
      case .aborted(let problem): endAll(of: entry, with: Reply(problem))
      case .rolledBack, .notExecuted, .inDoubt: endAll(of: entry, with: Reply(.commitInDoubt))
      }
    }
  }

  /// Changes a reserve so that it serves the first request, and all others that take values by the same rule. Returns the
  /// counter to store, or nil if the row need not be written.
  private func change(_ reserve: inout SequenceReserve, forFirstOf entry: Entry) -> SequenceCounter? {
    guard let rule = entry.waiting[0].operation.demand?.rule else { return reserve.release() }
    var total = 0
    for (_, operation) in entry.waiting {
      if let demand = operation.demand, demand.rule == rule { total += demand.count }
    }
    guard lane.now >= entry.exactUntil, let replica = replicaSet.replica(reserve.leadership.shard), replica.isLeader,
      replica.machine.owns(entry.key), entry.exactUntil == .zero || replica.lockGate == nil
    else { return reserve.refill(by: rule, count: total, spare: 0) }
    entry.exactUntil = .zero
    return reserve.refill(by: rule, count: total, spare: entry.size.noteRefill(at: lane.now))
  }
}
