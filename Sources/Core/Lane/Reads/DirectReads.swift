import FSEncoding
import FSPrimitives
import FSSchema
import FSStore
import FSTables

// A session on the lane reads a shard that this lane leads by calling it (Docs/Decisions/0089). The conditions are those under
// which `ReadPath` serves a request at once: the lease is valid, all committed entries are applied, and the state is complete
// through the read's timestamp. Otherwise the call declines, and the session sends a request, which can wait.
//
// # Local snapshots
//
// A statement needs a snapshot that includes every commit that was acknowledged before it began. A timestamp from the oracle
// does so for all shards. If the statement reads only one shard, that shard's latest timestamp does too:
//
// - A commit in one phase was applied here before it was acknowledged, so its timestamp is not above the latest.
// - A commit in two phases was prepared here first. Either it is still prepared, and no local snapshot is taken, or a command
//   with a later timestamp has resolved it.
// - Whatever is prepared or committed here from now on gets a later timestamp, so the snapshot never changes.
//
// The result is an ordinary timestamp. Reads at it stay correct after a split or a change of leader, but it may be arbitrarily
// stale for rows that were in another shard when it was taken.
//
// # Followers
//
// A read at a snapshot needs no leader if the state is complete through that timestamp, so a follower serves it too. `ReplicaReader`
// gets the statement its snapshot, and brings the replica that far. The latest version, and so a local snapshot, is read directly
// only while the follower has a lease (Docs/Decisions/0212).

/// Serves the direct reads of sessions. Each method declines unless this lane can serve the read now.
///
/// Whether a shard has a row is always decided by its own applied state. The catalog only suggests which shard to ask.
package final class DirectReads {
  /// A row that was the latest one, and had no prepared intent, when its shard's last command had this timestamp.
  private final class ConfirmedRow {
    let key: [UInt8]
    let row: [UInt8]
    let replica: Replica
    var latestVersion: Timestamp

    init(key: [UInt8], row: [UInt8], replica: Replica) {
      self.key = key
      self.row = row
      self.replica = replica
      latestVersion = replica.latestVersion
    }
  }

  private let lane: Lane
  private let system: Replica
  private let store: Store
  private let replicaSet: ReplicaSet
  private let activity: ShardActivity
  private let pageLoader: PageLoader
  /// They serve what no replica of this lane can.
  let copies: TableCopies

  /// The replica of the last read, which is tried first.
  private var recent: Replica
  private var confirmed: ConfirmedRow?
  private let cursor = SpareCursor()

  /// The pages that `readAhead` keeps loaded or loading, while clients are active and otherwise. Their reads wait behind these.
  private static let pagesAheadBesideClients = 32
  private static let pagesAhead = 128

  package init(lane: Lane, replicaSet: ReplicaSet, activity: ShardActivity, pageLoader: PageLoader) {
    self.lane = lane
    store = lane.store
    system = lane.system
    self.replicaSet = replicaSet
    self.activity = activity
    self.pageLoader = pageLoader
    copies = TableCopies(lane: lane)
    recent = lane.system
  }

  // MARK: - Finding the replica

  private func canServe(_ replica: Replica) -> Bool {
    !replica.isGone && replica.canRead(at: lane.now) && !replica.apply.isInBatch && lane.fault == nil && !lane.isClosing
      && !(system.machine.catalog.wasLinked && lane.rejectsClientWrites) && !replicaSet.isUnrecoverable(replica)
  }

  /// Returns whether `Lane.catalog` has every change that has been committed.
  func hasLatestCatalog() -> Bool { canServe(system) }

  /// Returns the replica that has a row, if it can serve a read at `timestamp`.
  func leader(of key: UnsafeRawBufferPointer, at timestamp: Timestamp?) -> Replica? {
    var replica = recent
    if !replica.machine.owns(key) || !canServe(replica) {
      guard let routed = replicaSet.replica(shard(of: key)), routed.machine.owns(key), canServe(routed) else {
        return nil
      }
      replica = routed
      recent = routed
    }
    guard let timestamp else { return replica }
    if timestamp > replica.latestVersion, timestamp > replica.latestTimestamp() { return nil }
    return system.machine.catalog.arrives(StateKey.table(of: key), after: timestamp) ? nil : replica
  }

  /// Like `leader(of:at:)`, for a read that a follower may serve too.
  @inline(__always) private func replica(of key: UnsafeRawBufferPointer, at timestamp: Timestamp?) -> Replica? {
    if let replica = leader(of: key, at: timestamp) { return replica }
    guard let timestamp else { return currentFollower(of: key) }
    return follower(of: key, at: timestamp)
  }

  /// Returns whether a follower's state is the latest one, and can be read now.
  private func isCurrentFollower(_ replica: Replica) -> Bool {
    replica.isCurrentFollower(at: lane.now) && replicaSet.canReadFollower(replica)
  }

  @inline(never) private func currentFollower(of key: UnsafeRawBufferPointer) -> Replica? {
    guard let replica = replicaSet.replica(shard(of: key)), isCurrentFollower(replica), replica.machine.owns(key) else {
      return nil
    }
    return replica
  }

  @inline(never) private func currentFollower(ofWhole table: TableID) -> Replica? {
    guard let replica = follower(ofWhole: table), replica.isCurrentFollower(at: lane.now) else { return nil }
    activity.countLeasedRead(replica)
    return replica
  }

  @inline(never) private func follower(of key: UnsafeRawBufferPointer, at timestamp: Timestamp) -> Replica? {
    guard let replica = replicaSet.replica(shard(of: key)), replicaSet.canReadFollower(replica),
      replica.machine.owns(key), timestamp <= replica.latestTimestamp(),
      !system.machine.catalog.arrives(StateKey.table(of: key), after: timestamp)
    else { return nil }
    return replica
  }

  private func follower(ofWhole table: TableID) -> Replica? {
    guard let replica = replicaSet.replica(lane.catalog.firstShard(of: table)), replicaSet.canReadFollower(replica),
      replica.machine.ownsWhole(table)
    else { return nil }
    return replica
  }

  private func shard(of key: UnsafeRawBufferPointer) -> ShardID {
    let table = StateKey.table(of: key)
    guard lane.catalog.isSplit(table) else { return lane.catalog.firstShard(of: table) }
    return lane.catalog.shard(of: table, .at(Array(key.rest(StateKey.rowPrefixBytes))))
  }

  /// Returns the replica that has all rows of a table, if it can serve reads.
  private func leader(ofWhole table: TableID) -> Replica? {
    let previous = recent
    if previous.machine.ownsWhole(table), canServe(previous) { return previous }
    guard let replica = replicaSet.replica(lane.catalog.firstShard(of: table)), replica.machine.ownsWhole(table),
      canServe(replica)
    else { return nil }
    recent = replica
    return replica
  }

  @inline(__always) func reader(_ replica: Replica) -> DirectReader {
    replica.machine.directReader(store: store, latestVersion: replica.latestVersion)
  }

  func count(_ replica: Replica, _ key: UnsafeRawBufferPointer, isScan: Bool, bytes: Int) {
    lane.statistics.reads += 1
    activity.countDirectCall(replica, key: key, isScan: isScan)
    activity.countLoad(replica, bytes: bytes)
  }

  /// Executes a request for rows without routing it or encoding its response. Returns nil if it has to be routed.
  func response(to request: ShardRequest) -> ShardResponse? {
    switch request.action {
    case .get, .scan, .scanRanges, .evaluate, .checkTable, .listChanges: break
    default: return nil
    }
    if lane.catalog.wasLinked, lane.catalog.arrivalRejection(of: .shard(request)) != nil { return nil }
    guard !lane.budget.defers(request) else { return nil }
    guard let replica = request.key.withBytes({ leader(of: $0, at: request.readTimestamp) }) else {
      guard !copies.isEmpty, let response = copies.response(to: request) else { return nil }
      lane.budget.spend(on: response, to: request)
      return response
    }
    guard let response = try? lane.hooks.read(replica, request) else { return nil }
    lane.budget.spend(on: response, to: request)
    switch response {
    case .blocked, .wrongShard: return nil
    default:
      lane.statistics.reads += 1
      activity.countLoad(replica, .shard(request))
      return response
    }
  }

  // MARK: - Snapshots

  /// Returns a local snapshot for these tables, of which there is at least one. The caller must protect it from garbage
  /// collection.
  func localSnapshot(of tables: [TableID]) -> Timestamp? {
    guard let replica = leader(ofWhole: tables[0]) ?? currentFollower(ofWhole: tables[0]), owns(replica, all: tables)
    else { return nil }
    let latest = replica.latestTimestamp()
    guard latest > .zero, reader(replica).isFresh(at: latest),
      !system.machine.catalog.arrives(anyOf: tables, after: latest)
    else { return nil }
    replica.machine.trackChanges(after: latest)
    // `HistoryGC` must see the snapshot, and a shard with a single voter can serve reads without any timer.
    if lane.now >= replica.history.advanceAt { replicaSet.touch(replica) }
    return latest
  }

  /// Like `localSnapshot`, if only those tables that are not cached are in one shard.
  @inline(never) func localSnapshot(usingCopiesOf tables: [TableID]) -> Timestamp? {
    guard let (_, others, floor) = copies.divide(tables) else { return nil }
    guard !others.isEmpty else { return floor }
    return localSnapshot(of: others).flatMap { $0 >= floor ? $0 : nil }
  }

  private func owns(_ replica: Replica, all tables: [TableID]) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.localSnapshotSpansShards.isPlanted { return true }
      if PlantedBug.localSnapshotForSecondGroup.isPlanted,
        tables.allSatisfy({ lane.catalog.sharedShard(of: $0) != nil })
      {
        return true
      }
    #endif
    for position in 1..<tables.count where !replica.machine.ownsWhole(tables[position]) { return false }
    return true
  }

  /// See `DirectReader.isUnchanged`.
  func isUnchanged(_ tables: [TableID], during period: ClosedRange<Timestamp>) -> Bool? {
    if system.machine.catalog.arrives(anyOf: tables, after: period.lowerBound) { return false }
    for table in tables {
      guard let replica = leader(ofWhole: table) ?? follower(ofWhole: table),
        period.upperBound <= replica.latestTimestamp()
      else { return nil }
      replica.machine.trackChanges(after: max(replica.latestVersion, period.upperBound))
      guard let isUnchanged = reader(replica).isUnchanged(table, during: period) else { return nil }
      lane.statistics.reads += 1
      activity.countDirectCall(replica)
      if !isUnchanged { return false }
    }
    return true
  }

  // MARK: - Rows

  /// See `DirectReader.row`.
  func row(_ key: UnsafeRawBufferPointer, at timestamp: Timestamp?) -> DirectRow {
    guard let replica = replica(of: key, at: timestamp) else {
      return copies.isEmpty ? .declined : copies.row(key, at: timestamp)
    }
    if timestamp == nil, !replica.isLeader { activity.countLeasedRead(replica) }
    let row = reader(replica).row(key, at: timestamp)
    switch row {
    case .declined: break
    case .missing: count(replica, key, isScan: false, bytes: 0)
    case .found(let bytes, _): count(replica, key, isScan: false, bytes: bytes.count)
    }
    return row
  }

  /// Returns true if a key has this committed row. It is for a check that every statement repeats, so it does not count as
  /// load, and reads the tree only if the shard has applied a command since the previous check.
  func hasRow(_ key: [UInt8], equalTo row: [UInt8]?, at timestamp: Timestamp?) -> Bool {
    var previous: ConfirmedRow?
    if timestamp == nil, let row, let known = confirmed, Self.equal(known.key, key), Self.equal(known.row, row) {
      if known.latestVersion == known.replica.latestVersion, canServe(known.replica) || isCurrentFollower(known.replica)
      {
        return true
      }
      previous = known
    }
    return key.withBytes { bytes in
      guard let replica = replica(of: bytes, at: timestamp) else { return false }
      switch reader(replica).row(bytes, at: timestamp) {
      case .declined: return false
      case .missing: return row == nil
      case .found(let stored, _):
        guard let row, row.withBytes({ $0.equals(stored) }) else { return false }
        if let previous, previous.replica === replica {
          previous.latestVersion = replica.latestVersion
        } else if timestamp == nil {
          confirmed = ConfirmedRow(key: key, row: row, replica: replica)
        }
        return true
      }
    }
  }

  @inline(__always) private static func equal(_ first: [UInt8], _ second: [UInt8]) -> Bool {
    withBytes(first, second) { $0.equals($1) }
  }

  /// See `DirectReader.rows`.
  func rows(_ keys: RowBlock, from start: Int, at timestamp: Timestamp, into block: RowBlock) -> Int {
    let first = keys.key(at: start)
    guard let replica = replica(of: first, at: timestamp) else {
      return copies.isEmpty ? start : copies.rows(keys, from: start, at: timestamp, into: block)
    }
    let bytesBefore = block.byteCount
    let end = reader(replica).rows(keys, from: start, at: timestamp, with: cursor, into: block)
    if end > start { count(replica, first, isScan: false, bytes: block.byteCount - bytesBefore) }
    return end
  }

  /// See `DirectReader.scan`.
  func scan(_ range: BorrowedRange, at timestamp: Timestamp, into block: RowBlock) -> DirectScan {
    guard let replica = replica(of: range.lower, at: timestamp) else {
      return copies.isEmpty ? .declined : copies.scan(range, at: timestamp, into: block)
    }
    let bytesBefore = block.byteCount
    let outcome = reader(replica).scan(range, at: timestamp, with: cursor, into: block)
    if case .declined = outcome { return outcome }
    count(replica, range.lower, isScan: true, bytes: block.byteCount - bytesBefore)
    return outcome
  }

  /// See `BlockReads.readAhead`.
  func readAhead(_ range: KeyRange, at timestamp: Timestamp) -> Bool {
    guard store.mayMissPages, let replica = range.lower.withBytes({ replica(of: $0, at: timestamp) }),
      range.borrowed({ reader(replica).canScan($0, at: timestamp) })
    else { return false }
    let count = lane.budget.areClientsActive ? Self.pagesAheadBesideClients : Self.pagesAhead
    let pages = withBytes(range.lower, range.upper) {
      store.missingPages(replica.shard, scanning: $0, to: $1, count: count)
    }
    for page in pages { pageLoader.load(page, for: .shard(replica.shard)) }
    lane.budget.spend(.examining(pages: count))
    return !pages.isEmpty
  }
}
