import FSPrimitives
import FSSchema
import FSTables

/// Divides a transaction into the parts of a parallel commit, one command for each shard.
struct ParallelCommitPlan {
  /// At least two, in the order of their numbers. The first is the anchor's.
  let parts: [WriteRequest]

  /// What the transaction has in one shard, in key order.
  private struct Share {
    let shard: ShardID
    let firstKey: [UInt8]
    var rows: [RowWrite] = []
    var locks: [RowWrite] = []
    var epochs: [CommitPart.Epoch] = []
    var weight = 0
  }

  /// The rows of a whole transaction, in commands. It bounds the work of a turn.
  private static let commandsMax = 4

  /// Returns nil if the transaction has to commit in two phases.
  init?(_ transaction: Transaction, lane: Lane, client: ShardClient) {
    let settings = lane.settings.transactions
    guard settings.allowsParallelCommits, transaction.lockedShards.count > 1, lane.catalog.clusterVersion >= .third,
      transaction.buffer.count <= Self.commandsMax * settings.commandRows, Self.isAllInBuffer(transaction),
      Self.needsNoValidation(transaction), var shares = Self.shares(of: transaction, lane.catalog, client),
      (2...CommitPart.countMax).contains(shares.count),
      let anchor = transaction.anchor ?? shares.first(where: { !$0.rows.isEmpty })?.rows.first?.key,
      let position = shares.firstIndex(where: { share in share.rows.contains { $0.key == anchor } }),
      // A search for the transaction's status may have missed a new table.
      StateKey.table(of: anchor) < transaction.firstNewTable
    else { return nil }
    for share in shares {
      guard share.shard != lane.system.shard, share.weight <= ShardClient.requestBytes,
        max(share.rows.count + share.locks.count, share.epochs.count) <= settings.commandRows
      else { return nil }
    }
    shares.swapAt(0, position)
    var parts: [WriteRequest] = []
    for (number, share) in shares.enumerated() {
      var part = CommitPart(number: number)
      part.locks = share.locks
      part.epochs = share.epochs
      var write = WriteRequest(
        key: share.rows.first?.key ?? share.firstKey, rows: share.rows, anchor: anchor, prepares: true)
      write.part = part
      parts.append(write)
    }
    let otherKeys = parts.dropFirst().map { StateKey.routingPrefix($0.key) }
    parts[0].part?.otherKeys = otherKeys
    self.parts = parts
  }

  /// Whether no shard has, or is about to get, anything of the transaction but locks in memory.
  private static func isAllInBuffer(_ transaction: Transaction) -> Bool {
    transaction.participants.isEmpty && transaction.tablesWithIntents.isEmpty && transaction.runs == nil
      && !transaction.hasStoredLocks && !transaction.isReplicated
  }

  /// A read without a lock can be validated only once the commit timestamp is known.
  private static func needsNoValidation(_ transaction: Transaction) -> Bool {
    transaction.reads.ranges.isEmpty && transaction.reads.checks { transaction.buffer.validatesVersion(of: $0) }.isEmpty
  }

  /// Returns nil for a schema change. Leases and table locks rely on the validation of its locks.
  private static func shares(of transaction: Transaction, _ catalog: Catalog, _ client: ShardClient) -> [Share]? {
    var shares: [Share] = []
    func position(of key: [UInt8]) -> Int {
      let shard = client.shard(of: key)
      if let found = shares.firstIndex(where: { $0.shard == shard }) { return found }
      shares.append(Share(shard: shard, firstKey: key))
      return shares.count - 1
    }
    var writes: [SizedWrite] = []
    var checks: [SizedCheck] = []
    transaction.buffer.forEach { sized in
      writes.append(sized)
    } locked: { sized in
      checks.append(sized)
    }
    var previousTable: TableID?
    for sized in writes {
      let table = StateKey.table(of: sized.write.key)
      guard table == previousTable || catalog.table(table).map({ KeyValueTable.isMetadata($0.name) }) == false else {
        return nil
      }
      previousTable = table
      let place = position(of: sized.write.key)
      shares[place].rows.append(sized.write)
      shares[place].weight += sized.weight
    }
    var epochs: [CommitPart.Epoch] = []
    for sized in checks {
      let key = sized.check.key
      guard let mode = transaction.buffer[key]?.mode else { preconditionFailure("a check is in the buffer") }
      if SchemaEpoch.isSchemaKey(key) {
        guard LockMode.share.covers(mode) else { return nil }
        epochs.append(CommitPart.Epoch(table: StateKey.table(of: key), seen: sized.check.version))
        continue
      }
      var lock = RowWrite(key: key, version: sized.check.version, row: nil, generation: 0)
      lock.mode = mode
      let place = position(of: key)
      shares[place].locks.append(lock)
      shares[place].weight += sized.weight
    }
    // A schema change raises the epoch in every shard of its table, so any one of them can check it.
    for epoch in epochs {
      let isInTable = { (row: RowWrite) in StateKey.table(of: row.key) == epoch.table }
      let withRows = shares.firstIndex { $0.rows.contains(where: isInTable) || $0.locks.contains(where: isInTable) }
      let place = withRows ?? position(of: SchemaEpoch.schemaKey(of: epoch.table))
      shares[place].epochs.append(epoch)
    }
    return shares
  }
}
