import FSPrimitives
import FSSchema
import FSTables

/// Divides a transaction into the parts of a parallel commit, one command for each shard.
///
/// It is a class so that completions can capture it without copying its commands.
final class ParallelCommitPlan {
  /// In the order of their numbers. The first is the anchor's, unless that is a last agent.
  let parts: [WriteRequest]
  /// The anchor's command, if it commits in one phase after the parts are prepared (Docs/Internals/Commits.md). It still lacks their timestamp.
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

  /// The rows for which a share has space at first.
  private static let reservedRowsMax = 16

  /// `CommitShape.refusalOfParts` must be nil.
  init(_ transaction: Transaction, usesLastAgent: Bool, lane: Lane, client: ShardClient) throws(CommitRefusal) {
    let settings = lane.settings.transactions
    // A read without a lock can be validated only once the commit timestamp is known.
    let reads = transaction.reads.checks { transaction.buffer.validatesVersion(of: $0) }
    guard reads.isEmpty else { throw .hasUnlockedReads }
    guard var shares = Self.shares(of: transaction, lane.catalog, client) else { throw .changesSchema }
    guard shares.count > 1 else { throw .oneShard }
    guard shares.count <= CommitPart.countMax else { throw .tooManyShards }
    for share in shares {
      guard share.shard != lane.system.shard else { throw .usesSystemShard }
      guard share.weight <= ShardClient.requestBytes else { throw .tooManyBytes }
      guard max(share.rowCount, share.schemaKeys.count) <= settings.commandRows else { throw .tooManyRows }
    }
    let lastAgent = usesLastAgent ? Self.lastAgent(among: shares, settings) : nil
    if usesLastAgent, lastAgent == nil { throw .noLastAgent }
    guard
      let anchor = lastAgent.map({ shares[$0].rows[0].key }) ?? transaction.anchor
        ?? shares.first(where: { !$0.rows.isEmpty })?.rows.first?.key,
      let position = lastAgent ?? shares.firstIndex(where: { share in share.rows.contains { $0.key == anchor } })
    else { throw .hasNoWrites }
    guard StateKey.table(of: anchor) < transaction.firstNewTable else { throw .anchorIsNew }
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
