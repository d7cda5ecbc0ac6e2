import FSPrimitives
import FSSchema
import FSTables

/// Divides a transaction into the parts of a parallel commit, one command for each shard.
///
/// It is a class so that completions can capture it without copying its commands.
final class ParallelCommitPlan {
  /// In the order of their numbers. The first is the anchor's, unless that is a last agent.
  let parts: [WriteRequest]
  /// The anchor's command, if it commits in one phase after the parts are prepared (Docs/Decisions/0214). It still lacks their timestamp.
  let lastAgentCommit: ShardRequest?

  /// What the transaction has in one shard, in key order.
  private struct Share {
    let shard: ShardID
    let firstKey: [UInt8]
    var rows: [RowWrite] = []
    /// The rows that are only locked.
    var locks: [RowCheck] = []
    /// The locks on schema keys, whose versions are epochs.
    var schemaKeys: [RowCheck] = []
    var weight = 0

    var rowCount: Int { rows.count + locks.count }

    /// Whether it writes or locks a row of the table. The loops use indices, because iterating over the elements copies them.
    func hasRows(of table: TableID) -> Bool {
      rows.indices.contains { StateKey.table(of: rows[$0].key) == table }
        || locks.indices.contains { StateKey.table(of: locks[$0].key) == table }
    }

    func part(_ number: Int, anchor: [UInt8], of transaction: Transaction) -> WriteRequest {
      var part = CommitPart(number: number)
      part.locks = locks.map { check in
        guard let mode = transaction.buffer[check.key]?.mode else { preconditionFailure("a check is in the buffer") }
        var lock = RowWrite(key: check.key, version: check.version, row: nil, generation: 0)
        lock.mode = mode
        return lock
      }
      part.epochs = schemaKeys.map { CommitPart.Epoch(table: StateKey.table(of: $0.key), seen: $0.version) }
      var write = WriteRequest(key: rows.first?.key ?? firstKey, rows: rows, anchor: anchor, prepares: true)
      write.part = part
      return write
    }
  }

  /// The rows of a whole transaction, in commands. It bounds the work of a turn.
  private static let commandsMax = 4
  /// The rows for which a share has space at first.
  private static let reservedRowsMax = 16

  /// Returns nil if the transaction has to commit in two phases.
  init?(_ transaction: Transaction, lane: Lane, client: ShardClient) {
    let settings = lane.settings.transactions
    guard settings.allowsParallelCommits, transaction.lockedShards.count > 1, lane.catalog.clusterVersion >= .third,
      transaction.buffer.count <= Self.commandsMax * settings.commandRows, Self.isAllInBuffer(transaction),
      Self.needsNoValidation(transaction), var shares = Self.shares(of: transaction, lane.catalog, client),
      (2...CommitPart.countMax).contains(shares.count)
    else { return nil }
    for share in shares {
      guard share.shard != lane.system.shard, share.weight <= ShardClient.requestBytes,
        max(share.rowCount, share.schemaKeys.count) <= settings.commandRows
      else { return nil }
    }
    let lastAgent =
      lane.economizesOnCommits && transaction.anchor == nil ? Self.lastAgent(among: shares, settings) : nil
    guard
      let anchor = lastAgent.map({ shares[$0].rows[0].key }) ?? transaction.anchor
        ?? shares.first(where: { !$0.rows.isEmpty })?.rows.first?.key,
      let position = lastAgent ?? shares.firstIndex(where: { share in share.rows.contains { $0.key == anchor } }),
      // A search for the transaction's status may have missed a new table.
      StateKey.table(of: anchor) < transaction.firstNewTable
    else { return nil }
    shares.swapAt(0, position)
    var parts: [WriteRequest] = []
    for number in (lastAgent == nil ? 0 : 1)..<shares.count {
      parts.append(shares[number].part(number, anchor: anchor, of: transaction))
    }
    let otherKeys = parts.suffix(shares.count - 1).map { StateKey.routingPrefix($0.key) }
    if lastAgent == nil {
      parts[0].part?.otherKeys = otherKeys
      lastAgentCommit = nil
    } else {
      var commit = transaction.request(.commit(shares[0].rows, shares[0].schemaKeys + shares[0].locks))
      commit.preparedParts = PreparedParts(keys: otherKeys, timestamp: .zero)
      lastAgentCommit = commit
    }
    self.parts = parts
  }

  /// Returns the position of the written share that would store the most intents and locks, if it fits a commit in one phase.
  private static func lastAgent(among shares: [Share], _ settings: TransactionSettings) -> Int? {
    var largest: Int?
    for position in shares.indices where !shares[position].rows.isEmpty {
      let count = shares[position].rowCount
      guard count + shares[position].schemaKeys.count <= settings.commandRows else { continue }
      if largest.map({ count > shares[$0].rowCount }) ?? true { largest = position }
    }
    return largest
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
    shares.reserveCapacity(2)
    let reservedRows = min(transaction.buffer.count, reservedRowsMax)
    // The table of the previous key, if it has only one shard.
    var whole: (table: TableID, position: Int)?
    func position(of key: [UInt8]) -> Int {
      let table = StateKey.table(of: key)
      if let whole, whole.table == table { return whole.position }
      let isSplit = catalog.isSplit(table)
      let shard = isSplit ? client.shard(of: key) : catalog.firstShard(of: table)
      let position = shares.firstIndex { $0.shard == shard } ?? shares.count
      if position == shares.count { shares.append(Share(shard: shard, firstKey: key)) }
      whole = isSplit ? nil : (table, position)
      return position
    }
    var schemaKeys: [RowCheck] = []
    var changesSchema = false
    var previousTable: TableID?
    transaction.buffer.forEach { sized in
      let table = StateKey.table(of: sized.write.key)
      if table != previousTable, catalog.table(table).map({ KeyValueTable.isMetadata($0.name) }) ?? true {
        changesSchema = true
      }
      previousTable = table
      let place = position(of: sized.write.key)
      shares[place].weight += sized.weight
      if shares[place].rows.isEmpty { shares[place].rows.reserveCapacity(reservedRows) }
      shares[place].rows.append(sized.write)
    } locked: { sized in
      guard !SchemaEpoch.isSchemaKey(sized.check.key) else { return schemaKeys.append(sized.check) }
      let place = position(of: sized.check.key)
      shares[place].weight += sized.weight
      shares[place].locks.append(sized.check)
    }
    guard !changesSchema,
      schemaKeys.allSatisfy({ check in transaction.buffer[check.key].map { LockMode.share.covers($0.mode) } == true })
    else { return nil }
    // A schema change raises the epoch in every shard of its table, so any one of them can check it.
    for check in schemaKeys {
      let table = StateKey.table(of: check.key)
      let withRows = shares.firstIndex { $0.hasRows(of: table) }
      let place = withRows ?? position(of: check.key)
      shares[place].schemaKeys.append(check)
    }
    return shares
  }
}
