import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Decides which tables this lane caches, holds their leases, and loads their copies. `TableLeaseGrantor` describes the protocol.
///
/// A table is wanted once it has been used several times together with another shard, so a database in one shard never has a copy. All
/// work is done in the background: no statement waits for a lease or a copy, and an idle lane renews nothing.
///
/// Invariants:
/// - The copies of a lane, complete or not, take at most `TransactionSettings.cacheBytes` and one page.
/// - The timer runs while the lane has the state of any table.
package final class TableLeaseHolder {
  private let lane: Lane
  private let client: ShardClient
  private let copies: TableCopies
  private let references: CachedReferences
  private var isTimerRunning = false

  /// The uses after which a table is wanted.
  private static let missesMin = 16
  private static let tablesMax = 1_024
  private static let tableBytesMax = 24 << 20
  private static let pageRows = 500
  private static let pageTime = Nanoseconds.seconds(5)
  /// The pauses after a lease was declined or revoked, after a load has failed, and after one has found the table too large.
  private static let retryPause = Nanoseconds.milliseconds(250)
  private static let failurePause = Nanoseconds.seconds(2)
  private static let tooLargePause = Nanoseconds.seconds(600)
  /// A copy is freed after this time without a use.
  private static let idleTime = Nanoseconds.seconds(60)

  init(lane: Lane, client: ShardClient, copies: TableCopies, references: CachedReferences) {
    self.lane = lane
    self.client = client
    self.copies = copies
    self.references = references
  }

  /// The complete copies, and the memory of all.
  var usage: (tables: Int, bytes: Int) {
    (copies.tables.values.count { $0.copy != nil }, copies.tables.values.reduce(0) { $0 + $1.byteCount })
  }

  // MARK: - Demand

  /// Notes that a table is used together with another shard.
  @inline(never) func noteDemand(for table: TableID) {
    if copies.tables[table] == nil {
      guard lane.mayHoldLeases, lane.settings.transactions.cachesTables(at: lane.catalog.clusterVersion),
        copies.tables.count < Self.tablesMax, lane.catalog.mayCache(table)
      else { return }
      copies.add(CachedTableState(table))
      startTimer()
    }
    guard let state = copies.tables[table] else { return }
    state.usedAt = lane.now
    state.misses = min(state.misses + 1, Self.missesMin)
    if state.holder.isDue(at: lane.now) { renew(state) }
  }

  private func startTimer() {
    guard !isTimerRunning, !copies.isEmpty else { return }
    isTimerRunning = true
    lane.noteWork()
    lane.tasks.at(lane.now + Self.idleTime) { [self] in
      isTimerRunning = false
      copies.removeIdle(for: Self.idleTime)
      startTimer()
    }
  }

  // MARK: - Leases

  /// Requests a lease if the table is wanted. The request must be due.
  func renew(_ state: CachedTableState) {
    guard state.misses == Self.missesMin else { return }
    guard !lane.rejectsClientWrites, lane.catalog.mayCache(state.table) else {
      return state.holder.pause(until: lane.now + Self.failurePause)
    }
    let sent = state.holder.beginRequest(at: lane.now)
    let request = ShardRequest(.placeholder(on: lane.settings.me.node), .leaseTable(StateKey.rowPrefix(state.table)))
    // The caller may be in the middle of a read.
    lane.noteWork()
    lane.tasks.soon { [self] in
      client.send(request, until: sent.expiry) { [self] response in
        // A load may have failed meanwhile.
        guard state.holder.isRequesting else { return }
        guard case .success(.tableLeased(let lease)) = response, state.holder.accept(sent) else {
          state.holder.pause(until: lane.now + Self.retryPause)
          // A table that is written often is requested again only for further uses together with another shard.
          if state.copy == nil { state.misses = Self.missesMin - 1 }
          return
        }
        accept(lease, for: state)
      }
    }
  }

  private func accept(_ lease: TableLease, for state: CachedTableState) {
    if state.lease?.period != lease.period {
      state.copy = nil
      state.partialCopy = nil
    }
    state.lease = lease
    guard state.copy == nil, state.partialCopy == nil else { return }
    let copy = TableCopy(for: lease)
    state.partialCopy = copy
    load(KeyRange(lower: StateKey.rowPrefix(state.table), upper: StateKey.rowsEnd(of: state.table)), into: copy, state)
  }

  /// Releases a lease, including one that has been requested but not yet received. Returns false if the leader has to ask again,
  /// because a transaction still relies on the lease.
  package func revoke(_ table: TableID) -> Bool {
    if let state = copies.tables[table] {
      let retryAt = max(state.holder.renewAt, lane.now + Self.retryPause)
      state.holder.revoke(pausingUntil: retryAt)
      state.lease = nil
      state.copy = nil
      state.partialCopy = nil
    }
    return references.release(table)
  }

  // MARK: - Loading

  /// Reads the next rows. A scan does not return their versions, so a get follows it.
  private func load(_ range: KeyRange, into copy: TableCopy, _ state: CachedTableState) {
    let reader = TransactionID.placeholder(on: lane.settings.me.node)
    let deadline = lane.now + Self.pageTime
    client.send(ShardRequest(reader, .scan(range, limit: Self.pageRows, at: copy.snapshot)), until: deadline) {
      [self] response in
      guard state.partialCopy === copy else { return }
      guard case .success(.page(let rows, let covered)) = response else {
        return abandonLoad(of: state, for: Self.failurePause)
      }
      let rest = range.rest(after: covered)
      guard !rows.isEmpty else { return continueLoad(rest, into: copy, state) }
      var fits = true
      client.sendAll(rows.map { $0.key }, until: deadline) { keys in
        ShardRequest(reader, .get(keys, at: copy.snapshot))
      } take: { response, keys in
        guard case .rows(let states, _) = response else { return nil }
        for (key, row) in zip(keys, states) where fits { fits = copy.append(key, row) }
        return states.count
      } then: { [self] problem in
        guard state.partialCopy === copy else { return }
        guard problem == nil else { return abandonLoad(of: state, for: Self.failurePause) }
        guard fits, copy.byteCount <= Self.tableBytesMax else { return abandonLoad(of: state, for: Self.tooLargePause) }
        if usage.bytes > lane.settings.transactions.cacheBytes { abandonLargestLoad() }
        if state.partialCopy === copy { continueLoad(rest, into: copy, state) }
      }
    }
  }

  private func continueLoad(_ rest: KeyRange?, into copy: TableCopy, _ state: CachedTableState) {
    guard copies.tables[state.table] === state else { return }
    if let rest { return load(rest, into: copy, state) }
    copy.trim()
    state.partialCopy = nil
    state.copy = copy
    lane.statistics.tableCacheLoads += 1
  }

  private func abandonLargestLoad() {
    func rank(_ state: CachedTableState) -> (Int, TableID) { (state.partialCopy?.byteCount ?? -1, state.table) }
    guard let largest = copies.tables.values.max(by: { rank($0) < rank($1) }) else { return }
    abandonLoad(of: largest, for: Self.tooLargePause)
  }

  private func abandonLoad(of state: CachedTableState, for pause: Nanoseconds) {
    state.partialCopy = nil
    state.holder.pause(until: lane.now + pause)
  }
}
