import FSPrimitives
import FSRaft
import FSStore
import FSTables

// At a start, entries that the log itself calls committed are applied while what stands behind them is still being read: reading waits
// for the disk, applying for the processor. It is the same as what the loop would do with them later, and ends where it would have
// to wait there: when the dirty pages want a checkpoint, when there is no room, or when too many pages are not in memory, since
// the loop reads many of those at a time and this one at a time.

/// One shard's state while that goes on.
final class EarlyShard {
  let machine: ShardMachine
  /// Of the checkpoint, or of a table that was created since.
  let begun: ReplicaRecord
  /// What is applied by now.
  private(set) var record: ReplicaRecord

  init(_ machine: ShardMachine, _ record: ReplicaRecord) {
    (self.machine, begun, self.record) = (machine, record, record)
  }

  fileprivate func applied(_ entry: Entry) {
    (record.appliedIndex, record.appliedTerm, record.appliedOrdinal) = (entry.index, entry.term, 0)
  }

  fileprivate func applied(_ ordinal: UInt32, _ version: Timestamp) {
    (record.appliedOrdinal, record.presentVersion) = (ordinal, version)
  }

  var state: ReplicaRecord {
    var state = record
    (state.totals, state.isClosed, state.span) = (machine.totals, machine.isClosed, machine.span)
    return state
  }
}

final class EarlyApply {
  /// Pages that are read here, one after the other.
  private static let loadsMax = 64

  private(set) var shards: [ShardID: EarlyShard]
  private let system: EarlyShard
  private let me: Member
  private let store: Store
  private let load: (PageMissing) -> Bool
  private let lookahead = Lookahead()
  private var loads = 0

  /// `load` brings a page into memory; false when it cannot.
  init(
    _ shards: [ShardID: EarlyShard], _ system: EarlyShard, _ me: Member, _ store: Store,
    load: @escaping (PageMissing) -> Bool
  ) {
    self.shards = shards
    self.system = system
    self.me = me
    self.store = store
    self.load = load
  }

  /// Applies the next entry of a shard. False when that is for later, with what follows; some of its commands may be applied.
  func take(_ id: ShardID, _ entry: Entry) -> Bool {
    guard let shard = shards[id] ?? begin(id), !shard.record.isVacant else { return false }
    precondition(entry.index == shard.record.appliedIndex.next, "entries are applied in order, each once")
    guard store.statistics.dirtyPages < store.dirtyPagesMax, entry.kind != .command || applyCommands(of: entry, shard)
    else { return false }
    shard.applied(entry)
    return true
  }

  /// A table that was created after the checkpoint.
  private func begin(_ id: ShardID) -> EarlyShard? {
    let catalog = system.machine.catalog
    guard let home = catalog.shard(id), home.isFirst, let table = catalog.table(home.table) else { return nil }
    let isReady = preparing { () throws(PrepareFailure) in
      defer { store.endWrite() }
      try store.prepareShard(id)
      store.createShard(id)
    }
    guard isReady else { return nil }
    let shard = EarlyShard(
      ShardMachine(table, shard: id, beside: system.machine), ReplicaRecord.bootstrap(home, on: me))
    shards[id] = shard
    return shard
  }

  /// True when all of them are applied. An entry that cannot be read is left to the loop, which says so.
  private func applyCommands(of entry: Entry, _ shard: EarlyShard) -> Bool {
    do throws(DecodeError) {
      var cursor = try EntryCursor(entry.payload, skipping: shard.record.appliedOrdinal)
      lookahead.begin(cursor)
      return try entry.payload.withBytes { raw throws(DecodeError) in
        while !cursor.isAtEnd {
          let range = try cursor.command(raw)
          let ahead = try lookahead.look(from: cursor.ordinal, shard.machine.shard, store)
          let version = cursor.version
          let command = UnsafeRawBufferPointer(rebasing: raw[range])
          var isSplit = false
          let isApplied = preparing { () throws(PrepareFailure) in
            if case .splitPending = try shard.machine.apply(command, version: version, store: store, ahead: ahead) {
              isSplit = true
            }
          }
          guard isApplied, !isSplit else { return false }
          cursor.advance(over: range)
          shard.applied(cursor.ordinal, version)
        }
        return true
      }
    } catch { return false }
  }

  private func preparing(_ body: () throws(PrepareFailure) -> Void) -> Bool {
    while true {
      do throws(PrepareFailure) {
        try body()
        return true
      } catch {
        guard case .missing(let missing) = error, loads < Self.loadsMax, load(missing) else { return false }
        loads += 1
      }
    }
  }
}
