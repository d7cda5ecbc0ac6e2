import FSAPI
import FSPrimitives
import FSRaft
import FSSchema
import FSStore
import FSTables

/// The only way for a component to call a component above it.
///
/// Every call is synchronous and may re-enter the caller. `HookDispatcher` implements the protocol, and
/// `Lane.hooks` refers to it without retaining it.
package protocol NodeHooks: AnyObject {
  // MARK: From Lane and Liveness

  /// The node has failed and must end all requests.
  func failed(_ text: String)
  /// A peer has sent nothing for an election timeout.
  func peerFellSilent(_ node: NodeID)

  // MARK: From RequestRouter

  /// Offers a new request before it enters the request table. Returns true if the request was taken.
  func serveAtOnce(_ replica: Replica, _ request: RoutedRequest) -> Bool
  /// Executes a request that has been routed to this node.
  func dispatch(_ replica: Replica, _ handle: RequestHandle, _ request: RoutedRequest)
  /// Offers a request that is about to be forwarded to the leader. Returns true if a replica of this node takes it.
  func readFromReplica(_ replica: Replica, _ handle: RequestHandle, _ request: RoutedRequest) -> Bool
  /// Holds the calls of the row API that the driver's SQL engine serves.
  var sqlTables: SQLTableRequests { get }
  /// Delivers the reply to a request that a component has made.
  func internalReply(_ origin: Origin, _ reply: Reply)
  /// Runs a read of several rows at a new timestamp instead of at the latest version.
  func readAtNewTimestamp(_ handle: RequestHandle)

  // MARK: From LockDrain

  /// See `SequenceService.releaseReserves`.
  func releaseSequenceReserves(in replica: Replica, before change: PlannedChange) -> Bool

  // MARK: From RaftDriver

  /// A replica's role, leader or membership has changed.
  func roleChanged(_ replica: Replica, _ change: RaftEffects.Change)
  /// Raft has confirmed a read at `index`, or has rejected it if `index` is nil.
  func readIndexDecided(_ replica: Replica, _ handle: RequestHandle, at index: LogIndex?)
  /// Committed entries are in memory and can be applied.
  func entriesCommitted(_ replica: Replica)
  /// Offers entries that were read from the log to a salvage attempt. Returns true if it had requested them.
  func takeToReplay(_ entries: [Entry], _ request: LoadRequest, _ replica: Replica) -> Bool
  /// A log write of a removed shard is durable.
  func removedShardPersisted(_ shard: ShardID, _ id: PersistID)
  /// All effects of the journal have been handled, so more of the log may be durable.
  func journalDrained()

  // MARK: From ReadPath, WritePath and Proposer

  /// A read barrier has confirmed that the catalog is current for this write.
  func writeConfirmed(_ replica: Replica, _ handle: RequestHandle, _ request: RoutedRequest)
  /// Returns the reply to a query about jobs.
  func listJobs(_ query: JobQuery) -> Reply
  /// Encodes a write that is not about rows into `Lane.commands`.
  func encodeCatalogChange(_ replica: Replica, _ operation: Operation, _ catalog: Catalog) throws(Rejection)
  /// Raft has rejected an entry that contained internal commands.
  func internalCommandsRejected()

  /// Continues a read from a follower's replica that has waited for a page.
  func resumeReplicaRead(_ handle: RequestHandle)
  /// Runs a transaction's read on the applied state.
  func read(_ replica: Replica, _ request: ShardRequest) throws(PageMissing) -> ShardResponse
  /// Makes a request wait until another transaction's intents are resolved.
  func waitForIntents(_ replica: Replica, _ handle: RequestHandle, _ blocker: Blocker)
  /// Makes the write in `Lane.commands` wait if one of its rows is locked. Returns true if it waits.
  func waitsForLock(_ replica: Replica, _ handle: RequestHandle) -> Bool
  /// Runs a batch whose rows are in several shards.
  func runAcrossShards(_ handle: RequestHandle)

  // MARK: From HistoryGC and the components of transactions

  /// The begin of the oldest active transaction in the cluster, as far as this node knows.
  var oldestTransaction: Timestamp? { get }
  /// The number of transactions that this lane coordinates.
  var transactionCount: Int { get }
  /// The oldest timestamp at which a transaction or a statement in the cluster may still read.
  var oldestSnapshot: Timestamp? { get }
  /// There is periodic work for transactions.
  func startTransactionTimer()
  /// A request waits for an intent in this shard.
  func watchIntents(_ replica: Replica)
  /// Reclaims the locks of this lane's transactions after a change of leader.
  var lockReclaimer: LockReclaimer { get }
  /// Requests and releases this lane's leases on cached tables.
  var tableLeaseHolder: TableLeaseHolder { get }
  /// Protects the rows that this lane's transactions have found in cached tables.
  var cachedReferences: CachedReferences { get }

  // MARK: From Applier

  /// A command that this leader proposed has been applied. `handle` is nil for an internal command.
  func commandApplied(_ replica: Replica, _ handle: RequestHandle?, _ outcome: CommandResult)
  /// An entry without commands has been applied: a configuration, or the first entry of a term.
  func configurationApplied(_ replica: Replica, _ entry: Entry)
  /// The replica has reached an index at which state hashes may be compared.
  func stateHashDue(_ replica: Replica)
  /// Continues the split that is the parent's next command. Returns false if the split is not finished.
  func applySplit(_ parent: Replica, _ command: UnsafeRawBufferPointer, _ version: Timestamp) throws(PrepareFailure)
    -> Bool
  /// Applies the definition of a table that is the shard's next command. Returns false if it has to wait.
  func applyDefinition(_ replica: Replica, of table: TableID, _ command: UnsafeRawBufferPointer, _ version: Timestamp)
    throws(PrepareFailure) -> Bool
}

/// The transaction whose intent a request has met.
package enum Blocker {
  /// A request outside a transaction learns only when the other one began.
  case begunAt(Timestamp)
  case transaction(TransactionID, key: [UInt8])
}
