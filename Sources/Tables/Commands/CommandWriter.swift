import Primitives

/// Makes commands from requests. One command at a time stands in `bytes`; keep the writer and use it again.
///
/// Every method but `makeOnce` starts a new command; when it throws, `bytes` holds no command.
package struct CommandWriter {
  package private(set) var bytes: [UInt8] = []
  private var encoder = RowEncoder()
  /// Of the command in `bytes`: operations on rows, and whether there is one that takes something in.
  private var operations = 0
  package private(set) var takesIn = false
  /// The bytes do not say how much there will be: a patch makes a row of what is there.
  package private(set) var hasPatches = false

  /// What the store may ask for to keep its outcome; and what has to stay free for `expire`, since with a key even a delete takes room.
  private var recordPages = 0
  private static let pagesOfRecordMax = 20 + pagesOfOwnMax
  private var isBatch = false
  private var hasDeletes = false

  package init() {}

  // MARK: Room

  /// Pages that the store may ask for to prepare the command. It takes far fewer in the end: a copy of each leaf, and what
  /// its rows fill; but it asks for the worst case, in which each row splits every level of the tree. Where older versions are kept,
  /// a row that goes leaves its last one and two notes of that behind.
  package func pagesMax(keepingHistory: Bool) -> Int {
    let perRow = keepingHistory ? (takesIn && !hasDeletes ? 12 : 20) : (takesIn ? 8 : 3)
    return 16 + recordPages + operations * perRow + bytes.count / 8192
  }
  /// The same of the cluster's own commands, whose rows are neighbours.
  package static let pagesOfOwnMax = 96

  // MARK: One row

  /// `path`: the key's path segment, percent-encoded. `json`: the body.
  package mutating func put(
    _ table: Table, path: UnsafeRawBufferPointer, json: UnsafeRawBufferPointer, condition: Condition = .none
  ) throws(Refusal) {
    try single(.put, table, path, json, condition)
  }

  package mutating func patch(
    _ table: Table, path: UnsafeRawBufferPointer, json: UnsafeRawBufferPointer, condition: Condition = .none
  ) throws(Refusal) {
    try single(.patch, table, path, json, condition)
  }

  package mutating func delete(
    _ table: Table, path: UnsafeRawBufferPointer, condition: Condition = .none
  ) throws(Refusal) {
    try single(.delete, table, path, UnsafeRawBufferPointer(start: nil, count: 0), condition)
  }

  private mutating func single(
    _ kind: OperationKind, _ table: Table, _ path: UnsafeRawBufferPointer, _ json: UnsafeRawBufferPointer,
    _ condition: Condition
  ) throws(Refusal) {
    begin(.operation)
    let key = try operation(kind, table, condition) { (out) throws(Refusal) in try table.appendKey(path: path, to: &out)
    }
    try body(kind, table, json, 0..<json.count, key)
  }

  /// Appends an operation up to its key, which `appendKey` appends; returns where the key stands.
  private mutating func operation(
    _ kind: OperationKind, _ table: Table, _ condition: Condition,
    _ appendKey: (inout [UInt8]) throws(Refusal) -> Void
  ) throws(Refusal) -> Range<Int> {
    guard !table.id.isSystem else {
      throw Refusal(
        .forbidden, "Table \(table.name) belongs to the system and is changed by the cluster only.", table: table.name)
    }
    operations += 1
    if kind == .put || kind == .patch { takesIn = true }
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

  private mutating func body(
    _ kind: OperationKind, _ table: Table, _ json: UnsafeRawBufferPointer, _ part: Range<Int>, _ key: Range<Int>
  ) throws(Refusal) {
    let start = bytes.count
    bytes.appendLittleEndian(UInt32(0))
    switch kind {
    case .put: try encoder.appendRow(table, json: json, part: part, key: key, to: &bytes)
    case .patch: try encoder.appendPatch(table, json: json, part: part, key: key, to: &bytes)
    case .delete, .check: break
    }
    bytes.patch(UInt32(bytes.count - start - 4), at: start)
  }

  // MARK: Batches

  /// The body of `POST /v1/batch`: `{"operations":[…]}`. A refusal names the operation.
  package mutating func batch(json: UnsafeRawBufferPointer, catalog: Catalog) throws(Refusal) {
    begin(.batch)
    if json.count > TableLimits.partBytesMax { bytes.reserveCapacity(json.count) }
    let countOffset = bytes.count
    bytes.appendLittleEndian(UInt16(0))
    var scanner = JSONScanner(json)
    var reader = BatchReader()
    try reader.open(&scanner)
    var count = 0
    var table: Table?
    while let request = try reader.next(&scanner) {
      guard count < TableLimits.batchOperationsMax else {
        throw Refusal(
          .tooLarge, "A batch has at most \(TableLimits.batchOperationsMax) operations: split it.",
          limit: TableLimits.batchOperationsMax)
      }
      do throws(Refusal) {
        table = try append(request, json, catalog, last: table)
      } catch { throw error.of(operation: count) }
      guard bytes.count <= TableLimits.batchBytesMax else {
        throw Refusal(
          .tooLarge, "The batch is over \(TableLimits.batchBytesMax) bytes when encoded: split it.", operation: count,
          limit: TableLimits.batchBytesMax)
      }
      count += 1
    }
    guard count > 0 else { throw Refusal(.invalidArgument, "The batch has no operations: give at least one.") }
    bytes.patch(UInt16(count), at: countOffset)
  }

  /// Returns the operation's table: mostly that of the next one, too.
  private mutating func append(
    _ request: BatchRequest, _ json: UnsafeRawBufferPointer, _ catalog: Catalog, last: Table?
  ) throws(Refusal) -> Table {
    let table: Table
    if let last, Name(last.name) == Name(request.table) {
      table = last
    } else {
      table = try withText(request.table) { (name) throws(Refusal) in try catalog.find(name) }
    }
    var scanner = JSONScanner(json, from: request.key.lowerBound, count: request.key.count)
    let key = try operation(request.kind, table, request.condition) { (out) throws(Refusal) in
      try table.appendKey(&scanner, to: &out)
      do throws(JSONFault) { try scanner.expectEnd() } catch { throw error.refusal.of(table: table.name) }
    }
    try body(request.kind, table, json, request.row ?? 0..<0, key)
    return table
  }

  // MARK: Staged batches

  /// What stands in `bytes` is a batch of more operations or bytes than a command may have.
  package func needsStaging(partOperations: Int) -> Bool {
    isBatch && (operations > partOperations || bytes.count > TableLimits.partBytesMax)
  }

  /// Such a batch, in parts; `bytes` gives its memory back.
  package mutating func takeBatch(partOperations: Int) throws(Refusal) -> StagedBatch {
    defer { bytes = [] }
    return try StagedBatch(bytes, hasDeletes: hasDeletes, partOperations: partOperations)
  }

  /// Puts a part into the tree, for at least so many milliseconds of `expire` commands.
  package mutating func stage(part: Int, of batch: StagedBatch, keepMilliseconds: UInt32) {
    begin(.stagePart)
    bytes.append(UInt8(part))
    bytes.appendLittleEndian(keepMilliseconds)
    bytes.appendLittleEndian(batch.fingerprint)
    bytes.appendLittleEndian(UInt16(batch.parts[part].count))
    for position in batch.parts[part] {
      bytes.appendLittleEndian(position)
      bytes.append(contentsOf: batch.command[batch.operations[Int(position)]])
    }
    (takesIn, operations) = (true, 2)
  }

  /// For the last entry, which has a check of each part, the conclusion and a write of each part, one behind the other.
  package mutating func check(part: Int, of batch: StagedBatch) {
    begin(.checkPart)
    bytes += [UInt8(part), UInt8(batch.parts.count)]
    bytes.appendLittleEndian(UInt16(batch.operations.count))
    bytes.appendLittleEndian(batch.fingerprint)
  }

  /// Its reply is that of the batch. `pagesMax` is that of the largest command of its entry.
  package mutating func conclude(_ batch: StagedBatch) {
    begin(.concludeBatch)
    bytes.appendLittleEndian(UInt16(batch.operations.count))
    appendOperation(.check, .none, schema: 0, to: &bytes)
    bytes.appendLittleEndian(UInt16(batch.firstKey.count))
    bytes += batch.firstKey
    bytes.appendLittleEndian(UInt32(0))
    bytes.appendLittleEndian(batch.fingerprint)
    bytes.insert(contentsOf: batch.command[..<batch.onceBytes], at: 0)
    (takesIn, operations, recordPages) = (true, batch.parts.map(\.count).max() ?? 0, Self.pagesOfRecordMax)
    hasDeletes = batch.hasDeletes
  }

  package mutating func write(part: Int, of batch: StagedBatch) {
    begin(.writePart)
    bytes += [UInt8(part), UInt8(batch.parts.count)]
  }

  // MARK: Exactly once

  /// The operation or batch in `bytes` is to take effect once. Its outcome is kept for so many milliseconds; it is refused while the
  /// shard's records have `bytesMax`.
  package mutating func makeOnce(_ key: IdempotencyKey, keepMilliseconds: UInt32, bytesMax: UInt64) {
    var header = [CommandFormat.version, CommandKind.once.rawValue]
    header.reserveCapacity(OnceView.headerBytes)
    key.appendName(to: &header)
    header.appendLittleEndian(key.sequence)
    header.appendLittleEndian(keepMilliseconds)
    header.appendLittleEndian(bytesMax)
    bytes.insert(contentsOf: header, at: 0)
    recordPages = Self.pagesOfRecordMax
  }

  /// So many milliseconds have passed: outcomes that were kept long enough go. To be repeated while the reply says that more is due.
  package mutating func expire(elapsed: UInt32) {
    begin(.expire)
    bytes.appendLittleEndian(elapsed)
  }

  // MARK: The catalog

  /// - Parameter founders: the replicas that the table's shard begins with.
  package mutating func createTable(_ description: TableDescription, founders: [TableHome.Founder]) {
    precondition((1...TableLimits.foundersMax).contains(founders.count), "a shard has replicas")
    begin(.createTable)
    TableHome.append(founders, to: &bytes)
    bytes.append(contentsOf: description.encoded())
  }

  package mutating func dropTable(_ id: TableID) {
    begin(.dropTable)
    bytes.appendLittleEndian(id.rawValue)
  }

  /// The shard with this number is closed, since its table was dropped.
  package mutating func removeTable(_ id: TableID) {
    begin(.removeTable)
    bytes.appendLittleEndian(id.rawValue)
  }

  /// Begins a job without an id; otherwise sets its state and reason.
  package mutating func set(_ job: Job) {
    begin(.job)
    var writer = ByteWriter()
    writer.write(job.id)
    writer.writeSized(SystemTables.jobs.row(job.row))
    bytes += writer.bytes
  }

  package mutating func reshape(_ order: Reshape) {
    begin(.reshape)
    var writer = ByteWriter()
    order.encode(into: &writer)
    bytes += writer.bytes
    switch order.step {
    case .fence: break
    case .split, .freeze: takesIn = true
    // A record comes with its expiry.
    case .absorb(let piece): (takesIn, operations) = (true, 2 * ((try? MergePiece(piece))?.entries.count ?? 0))
    }
  }

  /// For a table's shard: it takes no commands any more.
  package mutating func close() { begin(.close) }

  /// `expires`: when the token or certificate ends anyway.
  package mutating func revoke(_ revocation: Revocation, expires: Moment? = nil) throws(Refusal) {
    let serial = Array(revocation.serial.utf8)
    guard !serial.isEmpty, serial.count <= TableLimits.serialBytesMax else {
      throw Refusal(
        .invalidArgument, "A serial has 1 to \(TableLimits.serialBytesMax) bytes.", limit: TableLimits.serialBytesMax)
    }
    begin(.revoke)
    bytes.append(revocation.kind.rawValue)
    bytes.appendLittleEndian(expires?.microseconds ?? Int64.min)
    var writer = ByteWriter()
    writer.writeSized(serial)
    bytes.append(contentsOf: writer.bytes)
  }

  /// Records a node, in the place of what was recorded of its number.
  package mutating func setNode(_ record: NodeRecord) throws(Refusal) {
    guard record.node.rawValue > 0 else { throw Refusal(.invalidArgument, "A node's number is 1 or more.") }
    guard record.hasAddress else {
      throw Refusal(
        .invalidArgument, "A node's address has 1 to \(TableLimits.addressBytesMax) printable characters: HOST:PORT.",
        limit: TableLimits.addressBytesMax)
    }
    begin(.setNode)
    record.append(to: &bytes)
  }

  /// Records a node that never was, and that it has used its token.
  package mutating func join(_ join: JoinRecord, at address: String) throws(Refusal) {
    guard join.isWellFormed else {
      throw Refusal(.invalidArgument, "A token's serial and a public key have 1 to \(JoinRecord.textBytesMax) bytes.")
    }
    try setNode(NodeRecord(node: join.node, incarnation: join.incarnation, address: address))
    bytes[1] = CommandKind.join.rawValue
    var writer = ByteWriter()
    writer.writeSized(join.token)
    writer.writeSized(join.publicKey)
    bytes += writer.bytes
  }

  /// Moves the shard's clock on, and drops older versions that are older than `retention`, a bounded step at a time: to be
  /// repeated while the reply says that more is due. Both in milliseconds. `pinned` is the oldest moment that the system's shard keeps.
  package mutating func advance(elapsed: UInt32, retention: UInt32, pinned: Timestamp? = nil) {
    begin(.advance)
    bytes.appendLittleEndian(elapsed)
    bytes.appendLittleEndian(retention)
    bytes.appendLittleEndian(pinned?.rawValue ?? 0)
  }

  /// Keeps what is replaced from here on: a moment is about to be pinned. Zero: nobody's holds last any longer.
  package mutating func hold(milliseconds: UInt32) {
    precondition(milliseconds <= TableLimits.holdMillisecondsMax, "a hold within its limit")
    begin(.hold)
    bytes.appendLittleEndian(milliseconds)
  }

  /// Keeps the moment at which it is applied for `milliseconds`, whatever older versions are kept otherwise.
  package mutating func pin(owner: String, milliseconds: UInt32) throws(Refusal) {
    guard SnapshotPin.isOwner(owner) else {
      throw Refusal(
        .invalidArgument, "Who keeps a snapshot has a name of 1 to \(TableLimits.pinOwnerBytesMax) bytes.",
        limit: TableLimits.pinOwnerBytesMax)
    }
    guard (1...TableLimits.pinMillisecondsMax).contains(milliseconds) else {
      throw Refusal(.invalidArgument, "A snapshot is kept for 1 second to 168 hours.")
    }
    begin(.pin)
    bytes.appendLittleEndian(milliseconds)
    var writer = ByteWriter()
    writer.writeSized(owner)
    bytes.append(contentsOf: writer.bytes)
  }

  package mutating func release(_ snapshot: Timestamp) {
    begin(.release)
    bytes.appendLittleEndian(snapshot.rawValue)
  }

  /// Makes a pinned snapshot expire `milliseconds` after the command is applied. Throws `invalid-argument` beyond 168 hours.
  package mutating func renew(_ snapshot: Timestamp, milliseconds: UInt32) throws(Refusal) {
    guard (1...TableLimits.pinMillisecondsMax).contains(milliseconds) else {
      throw Refusal(.invalidArgument, "A snapshot is kept for 1 second to 168 hours.")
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
    takesIn = kind == .createTable || kind == .pin
    (hasPatches, hasDeletes, isBatch) = (false, false, kind == .batch)
  }
}
