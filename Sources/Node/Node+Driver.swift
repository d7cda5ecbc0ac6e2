import Journal
import Primitives
import Raft
import Store
import Tables

// What the driver asks besides stepping: bytes to write, bytes that were read, facts for probes and metrics.

extension Node {
  /// The bytes of a log write: 4096-aligned, stable until its completion is told.
  package func bytes(of write: JournalWrite) -> UnsafeRawBufferPointer { journal.bytes(of: write) }

  /// The bytes of a page or superblock that a checkpoint ordered to be written; aligned and stable likewise.
  package func bytes(of page: PageID) -> UnsafeRawBufferPointer { store.bytes(of: page) }

  /// A log read has completed.
  package func logRead(
    _ id: ReadID, bytes: UnsafeRawBufferPointer, at time: Instant, into output: inout NodeEffects
  ) {
    now = max(now, time)
    swap(&effects, &output)
    defer { swap(&effects, &output) }
    guard fault == nil else { return }
    journal.completeRead(id, bytes: bytes, into: &journalEffects)
    takeJournalResults()
  }

  /// Whether a token or certificate was revoked, as far as this node has applied the log.
  package func isRevoked(_ kind: Revocation.Kind, serial: String) -> Bool {
    let catalog = system.machine.catalog
    return !catalog.revoked.isEmpty && catalog.isRevoked(Revocation(kind, spelled: serial))
  }

  /// Rises with every change of tables or revocations: what was derived from them may be kept until it does.
  package var catalogGeneration: UInt64 { system.machine.catalog.generation }

  /// As far as this node has applied the log.
  package func table(named name: String) -> TableDescription? { system.machine.catalog.table(named: name)?.description }

  package var leader: NodeID? { system.leader }
  package var isLeader: Bool { system.isLeader }
  package var waitingRequests: Int { requests.count }
  /// The newest checkpoint and log block that are durable.
  package var durableEpoch: Epoch { store.durableEpoch }
  package var durableSequence: UInt64 { journal.watermark }
  /// This start, once its start block is durable. To be made durable in `Boots` before anything is taken from anybody.
  package var openedStart: OpenedStart? { journal.openedStart }
  package var journalStatistics: JournalStatistics { journal.statistics }
  /// Of the segments that hold the log, and what they may have.
  package var logBytes: UInt64 { journal.liveBytes }
  package var logBytesMax: UInt64 { journal.capBytes }
  package var storeStatistics: StoreStatistics { store.statistics }
  package var storeRoom: StoreRoom { store.room }
  /// How near the memory of pages is to the processor that asks.
  package var frameNearness: (near: Int, resident: Int) { store.limits.memory.nearness() }

  /// Rot would not lose the page: a tree leads to it, and it is in memory as it is on the disk.
  package func isCleanInMemory(_ page: PageID) -> Bool { store.isCleanInMemory(page) }
  /// A peer has said that this is an old copy of the data directory.
  package var isOutdated: Bool { admission.memory.refusedBy != nil }
  /// For observers: shards of which the state is lost here, until it comes anew.
  package var lostStates: Int { attention.lostStates }
  /// Shards of whose logs damage has taken a part that they do not have again yet.
  package var lostLogs: Int { replicas.count { $0.raft.hardState.promised != nil } }

  /// For tests: some page of a shard's tree that is not in memory, and the shard.
  package func pageOnDiskOnly(after count: Int) -> (ShardID, PageID)? {
    var (scrub, left) = (PageScrub(), count)
    while true {
      do throws(PageMissing) {
        guard case .next(let read, _) = try scrub.next(store) else { return nil }
        guard let read, let shard = read.shard, !shard.isIncoming, !store.isInMemory(read.page) else { continue }
        left -= 1
        if left < 0 { return (shard, read.page) }
      } catch { return scrub.shard.map { ($0, error.page) } }
    }
  }
  /// For observers: of the system's shard, if nothing else is said.
  package var raft: RaftGroup { system.raft }
  package var appliedIndex: LogIndex { system.appliedIndex }
  /// Of the state at exactly `appliedIndex`; nil while it is not known.
  package var stateHash: UInt64? { system.stateHash }
  /// The state is exactly that of `appliedIndex`.
  package var isBetweenEntries: Bool { system.isBetweenEntries }
  /// How many commands of the entry behind `appliedIndex` are applied.
  package var appliedOrdinal: UInt32 { system.appliedOrdinal }
  package var totals: ShardTotals { system.machine.totals }
  package var keptSnapshotCount: Int { system.machine.catalog.pins.count }

  /// Of clients, as far as this node has applied the log.
  package var tableNames: [String] { system.machine.catalog.allTables.filter { !$0.id.isSystem }.map(\.name) }
  package var catalog: Catalog { system.machine.catalog }
  package var shards: [ShardID] { replicas.map(\.shard) }
  /// Those to which something may have happened since the turn before this one.
  package var activeShards: [ShardID] {
    var shards = attention.touched.filter { !$0.isGone }.map(\.shard)
    for replica in attention.settled where !replica.isTouched && !replica.isGone { shards.append(replica.shard) }
    return shards
  }
  /// The same without a list: in the middle of a turn those of this one, behind its end those of the one that has ended too.
  package func forEachActive(isTurnOver: Bool, _ body: (ShardID, ReplicaView) -> Void) {
    for replica in attention.touched where !replica.isGone { body(replica.shard, ReplicaView(replica)) }
    guard isTurnOver else { return }
    for replica in attention.settled where !replica.isTouched && !replica.isGone {
      body(replica.shard, ReplicaView(replica))
    }
  }
  /// What observers see of a shard; nil when there is no replica here.
  package func view(of shard: ShardID) -> ReplicaView? { replica(shard).map(ReplicaView.init) }
}

/// A replica, for observers.
package struct ReplicaView {
  private let replica: Replica
  init(_ replica: Replica) { self.replica = replica }

  package var raft: RaftGroup { replica.raft }
  package var isLeader: Bool { replica.isLeader }
  package var isVacant: Bool { replica.isVacant }
  package var span: ShardSpan { replica.machine.span }
  package var appliedIndex: LogIndex { replica.appliedIndex }
  package var appliedOrdinal: UInt32 { replica.appliedOrdinal }
  package var isBetweenEntries: Bool { replica.isBetweenEntries }
  /// Of the state at exactly `appliedIndex`; nil while it is not known.
  package var stateHash: UInt64? { replica.stateHash }
  package var totals: ShardTotals { replica.machine.totals }
  /// Snapshots that took the state's place in this process.
  package var installed: UInt64 { replica.installed }

  /// Equal for as long as nothing has changed of log, state, members, term, vote and role.
  package struct Marks: Equatable {
    let last, commit, durable, applied, configuration, appliedConfiguration: LogIndex
    let term, lastTerm: Term
    let vote, stateHash, totalHash, installed: UInt64
    let ordinal: UInt32
    let isLeader, isQuiescent, isHardStateDurable, hasPromised, isVacant, isBetweenEntries: Bool
  }

  package var marks: Marks {
    let raft = replica.raft
    let hardState = raft.hardState
    return Marks(
      last: raft.lastIndex, commit: raft.commitIndex, durable: raft.durableIndex, applied: replica.appliedIndex,
      configuration: raft.configurationIndex, appliedConfiguration: raft.appliedConfigurationIndex,
      term: hardState.term,
      lastTerm: raft.lastTerm, vote: hardState.vote?.incarnation.rawValue ?? 0, stateHash: replica.stateHash ?? 0,
      totalHash: replica.machine.totals.stateHash, installed: replica.installed, ordinal: replica.appliedOrdinal,
      isLeader: raft.isLeader, isQuiescent: raft.isQuiescent, isHardStateDurable: raft.isHardStateDurable,
      hasPromised: hardState.promised != nil, isVacant: replica.isVacant, isBetweenEntries: replica.isBetweenEntries)
  }
}
