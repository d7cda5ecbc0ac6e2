import FSEncoding
import FSPrimitives
import FSRaft
import FSStore
import FSTables

// At startup, entries that the log marks as committed are applied while the rest of the log is still being read, which
// overlaps CPU work with disk I/O. The result is the same as if the event loop applied them later.
//
// Early apply stops where the event loop would have to wait: when the dirty pages need a checkpoint, or when space runs
// out. It also stops after too many page misses, because it reads one page at a time and the event loop reads many.

/// The state of one shard during early apply.
final class EarlyShard {
  let machine: ShardMachine
  /// The initial record: from the checkpoint, or that of a table created since.
  let begun: ReplicaRecord
  /// The record as of the last applied command.
  private(set) var record: ReplicaRecord
  /// Why the shard's table definitions could not be read. Such a replica starts out corrupt.
  var damage: String?

  init(_ machine: ShardMachine, _ record: ReplicaRecord) {
    (self.machine, begun, self.record) = (machine, record, record)
  }

  fileprivate func applied(_ entry: Entry) {
    (record.appliedIndex, record.appliedTerm, record.appliedOrdinal) = (entry.index, entry.term, 0)
  }

  fileprivate func applied(_ ordinal: UInt32, _ version: Timestamp) {
    (record.appliedOrdinal, record.latestVersion) = (ordinal, version)
  }

  var state: ReplicaRecord {
    var state = record
    (state.totals, state.isClosed, state.span) = (machine.totals, machine.isClosed, machine.span)
    state.tally = machine.tally
    return state
  }
}

final class EarlyApply {
  /// The maximum number of synchronous page reads.
  private static let loadsMax = 64

  private(set) var shards: [ShardID: EarlyShard]
  private let system: EarlyShard
  private let settings: NodeSettings
  private let store: Store
  private let load: (PageMissing) -> Bool
  private let lookahead = Lookahead()
  private var loads = 0

  /// `load` reads a page into memory and returns false if it fails.
  init(
    _ shards: [ShardID: EarlyShard], _ system: EarlyShard, _ settings: NodeSettings, _ store: Store,
    load: @escaping (PageMissing) -> Bool
  ) {
    self.shards = shards
    self.system = system
    self.settings = settings
    self.store = store
    self.load = load
  }

  /// Applies the next entry of a shard. Returns false if this entry and the following ones are left to the event loop;
  /// some of its commands may have been applied.
  func take(_ id: ShardID, _ entry: Entry) -> Bool {
    guard let shard = shards[id] ?? begin(id), !shard.record.isPlaceholder, shard.damage == nil else { return false }
    precondition(entry.index == shard.record.appliedIndex.next, "entries are applied in order, each once")
    guard store.statistics.dirtyPages < store.dirtyPagesMax, entry.kind != .command || applyCommands(of: entry, shard)
    else { return false }
    shard.applied(entry)
    return true
  }

  /// Creates the first shard of a table that was created after the checkpoint.
  private func begin(_ id: ShardID) -> EarlyShard? {
    let catalog = system.machine.catalog
    guard let shardRecord = catalog.shard(id), shardRecord.startsEmpty, let table = catalog.table(shardRecord.table)
    else {
      return nil
    }
    let isReady = preparing { () throws(PrepareFailure) in
      defer { store.endWrite() }
      try store.prepareShard(id)
      store.createShard(id)
    }
    guard isReady else { return nil }
    let record = ReplicaRecord.bootstrap(shardRecord, system.machine.catalog, settings)
    let shard = EarlyShard(ShardMachine(table, shard: id, totals: record.totals, beside: system.machine), record)
    shards[id] = shard
    return shard
  }

  /// Returns true if all commands were applied. A malformed entry is left to the event loop, which reports it.
  private func applyCommands(of entry: Entry, _ shard: EarlyShard) -> Bool {
    do throws(DecodeError) {
      var cursor = try EntryCursor(entry.payload, skipping: shard.record.appliedOrdinal)
      lookahead.begin(cursor)
      return try entry.payload.withBytes { raw throws(DecodeError) in
        while !cursor.isAtEnd {
          let range = try cursor.command(raw)
          let ahead = try lookahead.prefetch(from: cursor.ordinal, shard.machine.shard, store)
          let version = cursor.version
          shard.machine.rejectsClientWrites = cursor.rejectsClientWrites
          let command = UnsafeRawBufferPointer(rebasing: raw[range])
          var isDeferred = false
          let isApplied = preparing { () throws(PrepareFailure) in
            switch try shard.machine.apply(command, version: version, store: store, ahead: ahead) {
            case .splitPending, .definitionPending, .unknownCommand: isDeferred = true
            default: break
            }
          }
          guard isApplied, !isDeferred else { return false }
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
