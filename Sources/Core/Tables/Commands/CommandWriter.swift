import FSEncoding
import FSPrimitives
import FSSchema

/// Holds a writer's row encoder. Calling a method of a stored `CommandWriter` from another module copies the writer, which
/// would otherwise retain each of the encoder's arrays.
private final class EncoderBuffers {
  @exclusivity(unchecked) var encoder = RowEncoder()
}

/// Encodes requests as commands. `bytes` holds one command at a time, and the writer is meant to be reused.
///
/// Every method except `makeIdempotent` starts a new command. After a method throws, `bytes` is not a valid command.
package struct CommandWriter {
  package private(set) var bytes: [UInt8] = []
  private let buffers = EncoderBuffers()
  /// The number of row operations in the current command. `addsData` is true if the command can add data.
  private var operations = 0
  package private(set) var addsData = false
  /// Whether the command is admitted like a delete although it adds data, because it is a step towards freeing space.
  package var usesReserve = false
  /// Whether the command has patches. Their resulting size depends on the existing rows, not only on `bytes`.
  package private(set) var hasPatches = false

  /// The pages that the store may reserve for the idempotency record, plus those that must stay free for `expire`. With
  /// an idempotency key, even a delete takes space.
  private var recordPages = 0
  private static let recordPagesMax = 20 + internalCommandPagesMax
  package private(set) var isBatch = false
  package private(set) var groupCommitRole = GroupCommitRole.other
  private var hasDeletes = false

  package init() {}

  // MARK: Space estimates

  /// Returns the maximum number of pages that the store may reserve to prepare the command. The store normally uses far
  /// fewer (a copy of each leaf, plus the row data), but it reserves for the worst case, in which every row splits
  /// every level of the tree. If history is retained, a deleted row also leaves its last version and two tombstones. If
  /// changes are captured, every row adds two entries to the change index.
  package func pagesMax(retainingHistory: Bool, capturingChanges: Bool = false) -> Int {
    let perRow = retainingHistory ? (addsData && !hasDeletes ? 12 : 20) : (addsData ? 8 : 3)
    let captured = capturingChanges ? operations * Self.capturedRowPages + bytes.count / 8192 : 0
    return 16 + recordPages + operations * perRow + bytes.count / 8192 + captured
  }
  package static let capturedRowPages = 14
  /// The same bound for the cluster's internal commands, whose rows are adjacent.
  package static let internalCommandPagesMax = 96

  // MARK: One row

  /// Encodes a put. `path` is the key's percent-encoded path segment, and `json` is the request body.
  package mutating func put(
    _ table: Table, path: UnsafeRawBufferPointer, json: UnsafeRawBufferPointer, condition: Condition = .none
  ) throws(Rejection) {
    try single(.put, table, path, json, condition)
  }

  package mutating func patch(
    _ table: Table, path: UnsafeRawBufferPointer, json: UnsafeRawBufferPointer, condition: Condition = .none
  ) throws(Rejection) {
    try single(.patch, table, path, json, condition)
  }

  package mutating func delete(
    _ table: Table, path: UnsafeRawBufferPointer, condition: Condition = .none
  ) throws(Rejection) {
    try single(.delete, table, path, UnsafeRawBufferPointer(start: nil, count: 0), condition)
  }

  private mutating func single(
    _ kind: OperationKind, _ table: Table, _ path: UnsafeRawBufferPointer, _ json: UnsafeRawBufferPointer,
    _ condition: Condition
  ) throws(Rejection) {
    begin(.operation)
    let key = try operation(kind, table, condition) { (out) throws(Rejection) in
      try table.appendKey(path: path, to: &out)
    }
    try body(kind, table, json, 0..<json.count, key)
  }

  /// Appends an operation's header and then its key, which `appendKey` writes. Returns the key's byte range.
  private mutating func operation(
    _ kind: OperationKind, _ table: Table, _ condition: Condition,
    _ appendKey: (inout [UInt8]) throws(Rejection) -> Void
  ) throws(Rejection) -> Range<Int> {
    guard !table.id.isSystem else {
      throw Rejection(
        .forbidden, "Table \(table.name) is a system table and is read-only.", table: table.name)
    }
    operations += 1
    if kind == .put || kind == .patch { addsData = true }
    if kind == .patch { hasPatches = true }
    if kind == .delete { hasDeletes = true }
    appendOperation(kind, condition, schema: table.schema, to: &bytes)
    let start = bytes.count
    bytes.appendLittleEndian(UInt16(0))
    StateKey.appendRowPrefix(table.id, to: &bytes)
    try appendKey(&bytes)
    bytes.patch(UInt16(bytes.count - start - 2), at: start)
    return start + 2 + StateKey.rowPrefixBytes..<bytes.count
  }

  /// Appends an operation's row or patch. `part` is its range in `json`, or nil if the encoder has already scanned it.
  private mutating func body(
    _ kind: OperationKind, _ table: Table, _ json: UnsafeRawBufferPointer, _ part: Range<Int>?, _ key: Range<Int>
  ) throws(Rejection) {
    let start = bytes.count
    bytes.appendLittleEndian(UInt32(0))
    switch (kind, part) {
    case (.put, nil): try buffers.encoder.finishRow(table, json, key, to: &bytes)
    case (.put, let part?): try buffers.encoder.appendRow(table, json: json, part: part, key: key, to: &bytes)
    case (.patch, nil): try buffers.encoder.finishPatch(table, json, key, to: &bytes)
    case (.patch, let part?): try buffers.encoder.appendPatch(table, json: json, part: part, key: key, to: &bytes)
    case (.delete, _), (.check, _): break
    }
    bytes.patch(UInt32(bytes.count - start - 4), at: start)
  }

  // MARK: Batches

  /// Encodes the body of `POST /v1/batch`, `{"operations":[…]}`. A rejection identifies the failing operation.
  package mutating func batch(json: UnsafeRawBufferPointer, catalog: Catalog) throws(Rejection) {
    begin(.batch)
    if json.count > TableLimits.partBytesMax { bytes.reserveCapacity(json.count) }
    let countOffset = bytes.count
    bytes.appendLittleEndian(UInt16(0))
    var scanner = JSONScanner(json)
    var reader = BatchReader()
    try reader.open(&scanner)
    var count = 0
    // The table of the last operation, which the next one usually shares.
    var last: Table?
    var isRowScanned = false
    // A row with an error is scanned again by `append`, so that errors in the operation and its key take precedence.
    func scanRow(ofTable name: String, _ scanner: inout JSONScanner) -> Bool {
      guard let table = try? catalog.find(name, last: &last) else { return false }
      do throws(Rejection) { try buffers.encoder.scanObject(&scanner, table) } catch { return false }
      isRowScanned = true
      return true
    }
    while let request = try reader.next(&scanner, parseRow: scanRow) {
      guard count < TableLimits.batchOperationsMax else {
        throw Rejection(
          .tooLarge, "A batch has at most \(TableLimits.batchOperationsMax) operations: split it.",
          limit: TableLimits.batchOperationsMax)
      }
      do throws(Rejection) {
        try append(request, json, to: try catalog.find(request.table, last: &last), isRowScanned: isRowScanned)
      } catch { throw error.of(operation: count) }
      isRowScanned = false
      try checkBatchSize(at: count)
      count += 1
    }
    guard count > 0 else { throw Rejection(.invalidArgument, "The batch has no operations: give at least one.") }
    bytes.patch(UInt16(count), at: countOffset)
  }

  private func checkBatchSize(at position: Int) throws(Rejection) {
    guard bytes.count <= TableLimits.batchBytesMax else {
      throw Rejection(
        .tooLarge, "The batch is over \(TableLimits.batchBytesMax) bytes when encoded: split it.", operation: position,
        limit: TableLimits.batchBytesMax)
    }
  }

  private mutating func append(
    _ request: BatchRequest, _ json: UnsafeRawBufferPointer, to table: Table, isRowScanned: Bool
  ) throws(Rejection) {
    var scanner = JSONScanner(json, from: request.key.lowerBound, count: request.key.count)
    let key = try operation(request.kind, table, request.condition) { (out) throws(Rejection) in
      try table.appendKey(&scanner, to: &out)
      do throws(JSONError) { try scanner.expectEnd() } catch { throw error.rejection.of(table: table.name) }
    }
    try body(request.kind, table, json, isRowScanned ? nil : request.row, key)
  }

  // MARK: Typed writes

  /// Encodes a typed write as an operation or a batch. A rejection of a batch identifies the failing operation.
  package mutating func write(_ write: TypedWrite, catalog: Catalog) throws(Rejection) {
    begin(write.isBatch ? .batch : .operation)
    if write.isBatch { bytes.appendLittleEndian(UInt16(write.count)) }
    if let rows = write.packed { return try append(rows, to: catalog.find(rows.table)) }
    for (position, change) in write.changes.enumerated() {
      do throws(Rejection) { try append(change, to: try catalog.find(change.table)) } catch {
        throw write.isBatch ? error.of(operation: position) : error
      }
      try checkBatchSize(at: position)
    }
  }

  private mutating func append(_ rows: PackedRows, to table: Table) throws(Rejection) {
    try rows.forEach(first: rows.count) { (key, row) throws(Rejection) in
      guard table.isValidKey(key), row.isEmpty || table.isValidRow(row) else {
        throw Rejection(.invalidRow, "A row was not encoded for its table.", table: table.name)
      }
      _ = try operation(row.isEmpty ? .delete : .put, table, .none) { $0.appendBytes(key) }
      bytes.appendLittleEndian(UInt32(row.count))
      bytes.appendBytes(row)
    }
    try checkBatchSize(at: rows.count - 1)
  }

  private mutating func append(_ change: TypedWrite.Change, to table: Table) throws(Rejection) {
    _ = try operation(change.kind, table, change.condition) { (out) throws(Rejection) in
      try appendEncodedKey(change.key, of: table, to: &out)
    }
    // A patch is checked when it is applied.
    guard
      change.kind == .put
        ? change.body.withBytes({ table.isValidRow($0) }) : change.kind == .patch || change.body.isEmpty
    else {
      throw Rejection(
        .invalidRow, "The row was not encoded for table \(table.name). This is a bug: please report it.",
        table: table.name)
    }
    bytes.appendLittleEndian(UInt32(change.body.count))
    bytes += change.body
  }

  // MARK: Staged batches

  /// Whether `bytes` is a batch with more operations or bytes than one command allows.
  package func needsStaging(partOperations: Int) -> Bool {
    isBatch && (operations > partOperations || bytes.count > TableLimits.partBytesMax)
  }

  /// Returns the current batch divided into parts, and frees `bytes`.
  package mutating func takeBatch(partOperations: Int) throws(Rejection) -> StagedBatch {
    defer { bytes = [] }
    return try StagedBatch(bytes, hasDeletes: hasDeletes, partOperations: partOperations)
  }

  /// Stores a part in the tree for at least `ttlMilliseconds`, as counted by `expire` commands.
  package mutating func stage(part: Int, of batch: StagedBatch, ttlMilliseconds: UInt32) {
    begin(.stagePart)
    bytes.append(UInt8(part))
    bytes.appendLittleEndian(ttlMilliseconds)
    bytes.appendLittleEndian(batch.fingerprint)
    bytes.appendLittleEndian(UInt16(batch.parts[part].count))
    for position in batch.parts[part] {
      bytes.appendLittleEndian(position)
      bytes.append(contentsOf: batch.command[batch.operations[Int(position)]])
    }
    (addsData, operations) = (true, 2)
  }

  /// Encodes the check of one part. The final entry contains a check of each part, the conclusion, and a write of each
  /// part, in that order.
  package mutating func check(part: Int, of batch: StagedBatch) {
    begin(.checkPart)
    bytes += [UInt8(part), UInt8(batch.parts.count)]
    bytes.appendLittleEndian(UInt16(batch.operations.count))
    bytes.appendLittleEndian(batch.fingerprint)
  }

  /// Encodes the conclusion, whose reply is the batch's reply. Afterwards `pagesMax` covers the largest command in the
  /// entry.
  package mutating func conclude(_ batch: StagedBatch) {
    begin(.concludeBatch)
    bytes.appendLittleEndian(UInt16(batch.operations.count))
    appendOperation(.check, .none, schema: 0, to: &bytes)
    bytes.appendLittleEndian(UInt16(batch.firstKey.count))
    bytes += batch.firstKey
    bytes.appendLittleEndian(UInt32(0))
    bytes.appendLittleEndian(batch.fingerprint)
    bytes.insert(contentsOf: batch.command[..<batch.idempotencyHeaderBytes], at: 0)
    (addsData, operations, recordPages) = (true, batch.parts.map(\.count).max() ?? 0, Self.recordPagesMax)
    hasDeletes = batch.hasDeletes
  }

  package mutating func write(part: Int, of batch: StagedBatch) {
    begin(.writePart)
    bytes += [UInt8(part), UInt8(batch.parts.count)]
  }

  // MARK: Idempotency

  /// Makes the current operation or batch take effect at most once. Its outcome is recorded for `ttlMilliseconds`. The
  /// command is rejected while the shard's records occupy `bytesMax` bytes or more.
  package mutating func makeIdempotent(_ key: IdempotencyKey, ttlMilliseconds: UInt32, bytesMax: UInt64) {
    var header = [CommandFormat.version, CommandKind.idempotent.rawValue]
    header.reserveCapacity(IdempotentWriteView.headerBytes)
    key.appendName(to: &header)
    header.appendLittleEndian(key.sequence)
    header.appendLittleEndian(ttlMilliseconds)
    header.appendLittleEndian(bytesMax)
    bytes.insert(contentsOf: header, at: 0)
    recordPages = Self.recordPagesMax
  }

  /// Advances the idempotency clock by `elapsed` milliseconds and removes expired records. Propose it again while the
  /// reply reports more work.
  package mutating func expire(elapsed: UInt32) {
    begin(.expire)
    bytes.appendLittleEndian(elapsed)
  }

  // MARK: Transactions

  /// Encodes a request that is a write.
  package mutating func transaction(_ request: ShardRequest) {
    begin(.transaction)
    // Lend the buffer to the writer. A second reference would make the writer copy it.
    var writer = ByteWriter()
    swap(&writer.bytes, &bytes)
    request.encode(into: &writer)
    swap(&writer.bytes, &bytes)
    switch request.action {
    case .write(let write):
      (operations, addsData) = (2 * write.rowCount + 1, write.addsData)
      if write.part != nil { groupCommitRole = .commit }
    case .stage(let run): (operations, addsData) = (run.entries.count + 2, run.entries.addsData)
    case .commit(let writes, _):
      (operations, addsData) = (writes.count + 1, writes.contains { $0.addsData })
      if request.preparedParts != nil { operations += 1 }
      hasDeletes = writes.contains { $0.row == nil }
      groupCommitRole = .commit
    case .decide, .resolve:
      operations = 2 * request.intentsMax
      groupCommitRole = .completion
    case .forget:
      operations = 1
      groupCommitRole = .completion
    case .forgetAll(_, let ids):
      operations = ids.count
      groupCommitRole = .completion
    case .releaseTable, .raiseSchemaEpoch: operations = 1
    case .lockTable, .changeFence: operations = 2
    default: operations = 2 * request.intentsMax
    }
  }

  /// The pages that `pagesMax` allows for each intent that a command may resolve.
  package static let resolvedIntentPages = 40

  /// Removes a bounded number of transaction records that are older than `retention` milliseconds and than the transaction
  /// that began at `oldestActive`. Propose it again while the reply reports more work.
  package mutating func expireRecords(retention: UInt32, oldestActive: Timestamp?) {
    begin(.expireRecords)
    bytes.appendLittleEndian(retention)
    bytes.appendLittleEndian(oldestActive?.rawValue ?? .max)
    bytes.appendLittleEndian(UInt16(TransactionLimits.expiredRecordsMax))
  }

  // MARK: The catalog

  /// Creates a table whose first shard starts with the replicas in `initialVoters`.
  package mutating func createTable(_ description: TableDescription, initialVoters: [InitialPlacement.InitialVoter]) {
    precondition(
      (1...TableLimits.initialVotersMax).contains(initialVoters.count),
      "the number of initial voters must be within its limits")
    begin(.createTable)
    InitialPlacement.append(initialVoters, to: &bytes)
    bytes.append(contentsOf: description.encoded())
    // TRUNCATE needs empty storage. On a full disk, SQL's other statements fail earlier, when they allocate an OID.
    usesReserve = description.name.utf8.starts(with: KeyValueTable.namePrefix.utf8)
  }

  package mutating func dropTable(_ id: TableID) {
    begin(.dropTable)
    bytes.appendLittleEndian(id.rawValue)
  }

  /// Removes the shard or the colocated table with this number, which was closed because of a drop.
  package mutating func removeTable(_ id: TableID) {
    begin(.removeTable)
    bytes.appendLittleEndian(id.rawValue)
  }

  /// Starts the job if it has no id. Otherwise updates its state and reason. A `time` needs cluster version 4.
  package mutating func set(_ job: Job, at time: DateTime?) {
    begin(.job)
    var writer = ByteWriter()
    writer.write(job.id)
    writer.writeSized(SystemTables.jobs.row(job.row))
    if let time { writer.write(time.microseconds) }
    bytes += writer.bytes
  }

  package mutating func splitOrMerge(_ splitMerge: SplitMergeCommand) {
    begin(.splitOrMerge)
    var writer = ByteWriter()
    splitMerge.encode(into: &writer)
    bytes += writer.bytes
    switch splitMerge.step {
    case .fence, .tally: break
    case .split, .detach, .freeze: addsData = true
    // Each idempotency record also needs an expiry entry.
    case .absorb(let chunk): (addsData, operations) = (true, 2 * ((try? MergeChunk(chunk))?.entries.count ?? 0))
    }
  }

  package mutating func sharedTable(_ command: SharedTableCommand) {
    begin(.sharedTable)
    var writer = ByteWriter(continuing: bytes)
    command.encode(into: &writer)
    (bytes, operations) = (writer.bytes, 3)
    guard case .define = command else { return }
    // The table's creation has been admitted, and the shard purges no dropped table until it has defined this one.
    addsData = true
    usesReserve = true
  }

  package mutating func capture(_ command: CaptureCommand) {
    begin(.capture)
    var writer = ByteWriter(continuing: bytes)
    command.encode(into: &writer)
    bytes = writer.bytes
  }

  package mutating func subscription(_ command: SubscriptionCommand) {
    begin(.subscription)
    var writer = ByteWriter(continuing: bytes)
    command.encode(into: &writer)
    (bytes, operations) = (writer.bytes, 3)
    if case .create = command { addsData = true }
  }

  /// `initialVoters` are for a new table.
  package mutating func link(_ command: LinkCommand, initialVoters: [InitialPlacement.InitialVoter] = []) {
    begin(.link)
    var writer = ByteWriter(continuing: bytes)
    command.encode(into: &writer)
    (bytes, operations) = (writer.bytes, 3)
    guard case .create = command else { return }
    InitialPlacement.append(initialVoters, to: &bytes)
    addsData = true
  }

  package mutating func replicaRule(_ command: ReplicaRuleCommand) {
    begin(.replicaRule)
    var writer = ByteWriter(continuing: bytes)
    command.encode(into: &writer)
    bytes = writer.bytes
    operations = 1
  }

  package mutating func laneLease(_ command: LaneLeaseCommand) {
    begin(.laneLease)
    var writer = ByteWriter(continuing: bytes)
    command.encode(into: &writer)
    bytes = writer.bytes
    operations = 1
  }

  package mutating func upgrade(_ command: UpgradeCommand) {
    begin(.upgrade)
    var writer = ByteWriter(continuing: bytes)
    command.encode(into: &writer)
    (bytes, operations) = (writer.bytes, 1)
  }

  package mutating func setting(_ command: SettingCommand) {
    begin(.setting)
    var writer = ByteWriter(continuing: bytes)
    command.encode(into: &writer)
    bytes = writer.bytes
    operations = 1
  }

  package mutating func markTime(_ time: DateTime) {
    begin(.markTime)
    bytes.appendLittleEndian(time.microseconds)
  }

  /// Closes a user shard, which then accepts no more commands.
  package mutating func close() { begin(.close) }

  /// Revokes a token or certificate. `expires` is its original expiry time.
  package mutating func revoke(_ revocation: Revocation, expires: DateTime? = nil) throws(Rejection) {
    let serial = Array(revocation.serial.utf8)
    guard !serial.isEmpty, serial.count <= TableLimits.serialBytesMax else {
      throw Rejection(
        .invalidArgument, "A serial must have 1 to \(TableLimits.serialBytesMax) bytes.",
        limit: TableLimits.serialBytesMax)
    }
    begin(.revoke)
    bytes.append(revocation.kind.rawValue)
    bytes.appendLittleEndian(expires?.microseconds ?? Int64.min)
    var writer = ByteWriter()
    writer.writeSized(serial)
    bytes.append(contentsOf: writer.bytes)
  }

  /// Records a node, replacing any earlier record with the same number.
  package mutating func setNode(_ record: NodeRecord) throws(Rejection) {
    guard record.node.rawValue > 0, record.node.isHost else {
      throw Rejection(.invalidArgument, "A node number must be between 1 and \(NodeID.numberMax).")
    }
    guard record.hasAddress else {
      throw Rejection(
        .invalidArgument,
        "A node address must have 1 to \(TableLimits.addressBytesMax) printable characters: HOST:PORT.",
        limit: TableLimits.addressBytesMax)
    }
    begin(.setNode)
    record.append(to: &bytes)
  }

  /// Records a new node and marks its join token as used.
  package mutating func join(_ join: JoinRecord, at address: String) throws(Rejection) {
    guard join.isWellFormed else {
      throw Rejection(
        .invalidArgument, "A token serial and a public key must have 1 to \(JoinRecord.textBytesMax) bytes.")
    }
    try setNode(NodeRecord(node: join.node, incarnation: join.incarnation, address: address))
    bytes[1] = CommandKind.join.rawValue
    var writer = ByteWriter()
    writer.writeSized(join.token)
    writer.writeSized(join.publicKey)
    bytes += writer.bytes
  }

  /// Advances the shard's clock by `elapsed` and garbage-collects versions older than `retention`, both in
  /// milliseconds. Each command does a bounded amount of work, so propose it again while the reply reports more.
  /// `pinned` is the oldest snapshot pinned in the system shard. `startsCuts` turns on `HistoryTotals.cutsChains`, and requires
  /// cluster version 4.
  package mutating func advance(elapsed: UInt32, retention: UInt32, pinned: Timestamp? = nil, startsCuts: Bool = false)
  {
    begin(.advance)
    bytes.appendLittleEndian(elapsed)
    bytes.appendLittleEndian(retention)
    bytes.appendLittleEndian(pinned?.rawValue ?? 0)
    if startsCuts { bytes.append(1) }
  }

  /// Retains replaced versions from now on, because a snapshot is about to be pinned. Zero cancels all holds.
  package mutating func hold(milliseconds: UInt32) {
    precondition(milliseconds <= TableLimits.holdMillisecondsMax, "a hold must not exceed its limit")
    begin(.hold)
    bytes.appendLittleEndian(milliseconds)
  }

  /// Pins the command's own timestamp, or `past`, for `milliseconds`, regardless of the history retention setting.
  package mutating func pin(owner: String, milliseconds: UInt32, past: Timestamp? = nil) throws(Rejection) {
    guard SnapshotPin.isOwner(owner) else {
      throw Rejection(
        .invalidArgument, "A snapshot owner's name must have 1 to \(TableLimits.pinOwnerBytesMax) bytes.",
        limit: TableLimits.pinOwnerBytesMax)
    }
    guard (1...TableLimits.pinMillisecondsMax).contains(milliseconds) else {
      throw Rejection(.invalidArgument, "A snapshot can be pinned for 1 second to 168 hours.")
    }
    begin(.pin)
    bytes.appendLittleEndian(milliseconds)
    var writer = ByteWriter()
    writer.writeSized(owner)
    if let past { writer.write(past.rawValue) }
    bytes.append(contentsOf: writer.bytes)
  }

  package mutating func release(_ snapshot: Timestamp) {
    begin(.release)
    bytes.appendLittleEndian(snapshot.rawValue)
  }

  /// Makes a pinned snapshot expire `milliseconds` after the command is applied. Throws `invalid-argument` beyond 168
  /// hours.
  package mutating func renew(_ snapshot: Timestamp, milliseconds: UInt32) throws(Rejection) {
    guard (1...TableLimits.pinMillisecondsMax).contains(milliseconds) else {
      throw Rejection(.invalidArgument, "A snapshot can be pinned for 1 second to 168 hours.")
    }
    begin(.renew)
    bytes.appendLittleEndian(snapshot.rawValue)
    bytes.appendLittleEndian(milliseconds)
  }

  private mutating func begin(_ kind: CommandKind) {
    bytes.removeAll(keepingCapacity: bytes.capacity <= 4 * TableLimits.partBytesMax)
    bytes.append(CommandFormat.version)
    bytes.append(kind.rawValue)
    (operations, recordPages) = (0, 0)
    addsData = kind == .createTable || kind == .pin
    usesReserve = false
    groupCommitRole = .other
    (hasPatches, hasDeletes, isBatch) = (false, false, kind == .batch)
  }
}

extension Catalog {
  /// Returns the table with this name. It tries `last` first, and stores the result there.
  @inline(__always) fileprivate func find(_ name: String, last: inout Table?) throws(Rejection) -> Table {
    try withText(name) { (name) throws(Rejection) in
      if let last, last.isNamed(name) { return last }
      let table = try find(name)
      last = table
      return table
    }
  }
}
