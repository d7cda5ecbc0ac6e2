import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

// What a shard stores for transactions (Docs/Decisions/0048). It is in the same tree as the rows, so checkpoints,
// snapshots and the state hash include it, and nothing has to be rebuilt in memory after a restart.
//
//     state key                                                  value
//     2C                                                         the horizon: records up to this begin may be gone
//     2C 00                                                      the `SchemaEpoch`
//     2C | transaction id                                        a `TransactionRecord`
//     2C FF | table id 4                                         the `SchemaEpoch` of a table in a shared shard
//     34 | state key without its kind | begin 8 | generation 4   an intent: an `IntentTag`, and the row unless it is deleted
//     35 | begin 8 | generation 4 | state key                    nothing; lists a transaction's intents in order
//     36 | begin 8                                               a `Participant`
//     37 | table id 4                                            a `TableLock`
//     38 | begin 8 | table id 4                                  a `RunExtent`; covers the intents that are not listed
//     39 | state key without its kind | begin 8                  a stored lock (`StoredLocks`): its mode
//     3A | begin 8 | state key                                   nothing; lists a transaction's stored locks
//
// Numbers in keys are big-endian. All intents on one row belong to one transaction. Records are copied by a split and
// transferred by a merge. A shard that has participants cannot be split, merged into its neighbour or closed, and a
// colocated table that they use cannot be detached or closed.

enum TransactionKey {
  static let recordKind: UInt8 = 0x2C
  static let intentKind: UInt8 = 0x34
  static let listKind: UInt8 = 0x35
  static let participantKind: UInt8 = 0x36

  static let horizon = [recordKind]
  static let schemaEpoch = [recordKind, 0]
  /// The bytes of `begin` and `generation`.
  static let writerBytes = 12

  /// Sorts after the record of every transaction that has begun.
  static func schemaEpoch(of table: TableID) -> [UInt8] { withSchemaEpoch(of: table) { Array($0) } }

  /// Calls `body` with the key of a table's epoch, without allocating.
  @inline(__always) static func withSchemaEpoch<Result, Failure: Error>(
    of table: TableID, _ body: (UnsafeRawBufferPointer) throws(Failure) -> Result
  ) throws(Failure) -> Result {
    var storage: UInt64 = 0
    return try withUnsafeMutablePointer(to: &storage) { (start) throws(Failure) in
      var fields = FieldWriter(start, capacity: 6)
      fields.write(recordKind)
      fields.write(UInt8.max)
      fields.write(table.rawValue.byteSwapped)
      return try body(UnsafeRawBufferPointer(start: start, count: fields.count))
    }
  }

  /// Whether a key of the kind `recordKind` is that of a table's epoch.
  static func isEpochOfTable(_ key: UnsafeRawBufferPointer) -> Bool { key.count == 6 && key[1] == UInt8.max }

  static func record(_ id: TransactionID) -> [UInt8] { withRecord(id) { Array($0) } }

  /// Calls `body` with the key of a transaction's record, without allocating.
  @inline(__always) static func withRecord<Result, Failure: Error>(
    _ id: TransactionID, _ body: (UnsafeRawBufferPointer) throws(Failure) -> Result
  ) throws(Failure) -> Result {
    var storage: (UInt64, UInt64, UInt64) = (0, 0, 0)
    return try withUnsafeMutablePointer(to: &storage) { (start) throws(Failure) in
      var fields = FieldWriter(start, capacity: 1 + TransactionID.byteCount)
      fields.write(recordKind)
      id.write(to: &fields)
      return try body(UnsafeRawBufferPointer(start: start, count: fields.count))
    }
  }

  /// Calls `body` with the key of an intent on a row.
  @inline(__always) static func withIntent(
    _ row: UnsafeRawBufferPointer, _ begin: Timestamp, _ generation: UInt32,
    _ body: (UnsafeRawBufferPointer) throws(PrepareFailure) -> Void
  ) throws(PrepareFailure) {
    try withTemporaryBytes(
      bytesMax: row.count + writerBytes,
      { fields in
        fields.write(intentKind)
        fields.writeBytes(row.rest(1))
        fields.write(begin.rawValue.byteSwapped)
        fields.write(generation.byteSwapped)
      }, do: body)
  }

  /// Decodes the end of an intent's key.
  static func writer(ofIntent key: UnsafeRawBufferPointer) -> (begin: Timestamp, generation: UInt32) {
    (Timestamp(key.bigEndian(key.count - writerBytes)), key.bigEndian(key.count - 4))
  }

  static func list(_ begin: Timestamp) -> [UInt8] { withKey(listKind, begin) { Array($0) } }

  /// Calls `body` with the key that lists an intent.
  @inline(__always) static func withListed(
    _ row: UnsafeRawBufferPointer, _ begin: Timestamp, _ generation: UInt32,
    _ body: (UnsafeRawBufferPointer) throws(PrepareFailure) -> Void
  ) throws(PrepareFailure) {
    try withTemporaryBytes(
      bytesMax: 1 + writerBytes + row.count,
      { fields in
        fields.write(listKind)
        fields.write(begin.rawValue.byteSwapped)
        fields.write(generation.byteSwapped)
        fields.writeBytes(row)
      }, do: body)
  }

  static func decodeListed(_ key: UnsafeRawBufferPointer) -> (row: UnsafeRawBufferPointer, generation: UInt32) {
    (key.rest(1 + writerBytes), key.bigEndian(9))
  }

  static func participant(_ begin: Timestamp) -> [UInt8] { withKey(participantKind, begin) { Array($0) } }

  /// Calls `body` with the key that consists of a kind and a transaction's begin, without allocating.
  @inline(__always) static func withKey<Result, Failure: Error>(
    _ kind: UInt8, _ begin: Timestamp, _ body: (UnsafeRawBufferPointer) throws(Failure) -> Result
  ) throws(Failure) -> Result {
    var storage: (UInt64, UInt64) = (0, 0)
    return try withUnsafeMutablePointer(to: &storage) { (start) throws(Failure) in
      var fields = FieldWriter(start, capacity: 9)
      fields.write(kind)
      fields.write(begin.rawValue.byteSwapped)
      return try body(UnsafeRawBufferPointer(start: start, count: fields.count))
    }
  }

  /// Whether a tree entry is a valid entry of one of these kinds.
  static func isEntry(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
    switch key.first {
    case recordKind:
      key.elementsEqual(horizon) || key.elementsEqual(schemaEpoch) || isEpochOfTable(key)
        ? value.count == 8 : key.count == 1 + TransactionID.byteCount && TransactionRecord(value) != nil
    case intentKind: key.count >= StateKey.rowPrefixBytes + writerBytes && value.first.flatMap(IntentTag.mode) != nil
    case listKind: key.count >= 1 + writerBytes + StateKey.rowPrefixBytes && value.isEmpty
    case participantKind: key.count == 9 && Participant(value) != nil
    case TableLock.kind: TableLock.isEntry(key, value)
    case RunExtent.kind: RunExtent.isEntry(key, value)
    case StoredLocks.kind, StoredLocks.listKind: StoredLocks.isEntry(key, value)
    default: false
    }
  }
}

/// The transaction part of a shard's totals.
package struct TransactionTotals: Equatable, Sendable {
  /// The number of `Participant` entries in the low 32 bits, and above them the number of `TableLock`s. While it is zero,
  /// reads and writes look for neither.
  package var participants: UInt64 = 0
  /// The number of `TransactionRecord` entries.
  package var records: UInt64 = 0
  /// The total size of the keys and values of all kinds.
  package var bytes: UInt64 = 0

  private static let tableLockUnit = 1 << 32

  package init() {}

  /// The size of the records. `pendingBytes` is that of the rest, nearly all of which ends with its transactions.
  var recordBytes: UInt64 { records * UInt64(1 + TransactionID.byteCount + TransactionRecord.byteCount) }
  package var pendingBytes: UInt64 { bytes - min(bytes, recordBytes) }

  var hasTableLocks: Bool { participants >= Self.tableLockUnit }

  /// Counts an entry that is added, or with `isRemoved` one that is removed.
  mutating func count(key: some Collection<UInt8>, valueBytes: Int, isRemoved: Bool = false) {
    func change(_ total: inout UInt64, by amount: Int) {
      total = isRemoved ? total - UInt64(amount) : total + UInt64(amount)
    }
    change(&bytes, by: key.count + valueBytes)
    if key.first == TransactionKey.participantKind { change(&participants, by: 1) }
    if key.first == TableLock.kind, valueBytes > TableLock.closedBytes { change(&participants, by: Self.tableLockUnit) }
    if key.first == TransactionKey.recordKind, key.count > TransactionID.byteCount { change(&records, by: 1) }
  }
}

/// A transaction's outcome, kept for status queries and to reject late requests.
///
///     commit timestamp 8 (0: aborted) | clock 8          little-endian
struct TransactionRecord {
  var committedAt: Timestamp?
  /// When the record was written, in milliseconds on `HistoryTotals.clock`.
  var clock: UInt64

  static let byteCount = 16

  var encoded: [UInt8] {
    var bytes: [UInt8] = []
    append(to: &bytes)
    return bytes
  }

  func append(to bytes: inout [UInt8]) {
    bytes.appendFields(bytesMax: Self.byteCount) { fields in
      fields.write(committedAt?.rawValue ?? 0)
      fields.write(clock)
    }
  }
}

extension TransactionRecord {
  /// Decodes a record. Returns nil if the bytes are malformed.
  init?(_ value: UnsafeRawBufferPointer) {
    guard value.count == Self.byteCount else { return nil }
    let timestamp: UInt64 = value.littleEndian(0)
    self.init(committedAt: timestamp == 0 ? nil : Timestamp(timestamp), clock: value.littleEndian(8))
  }
}

/// A shard's part in a transaction that has stored intents there. It exists until the intents are resolved and, at the
/// anchor, until all other participants have recorded the commit.
///
///     id 16 | anchor, lowest, highest: sized | intents 8 | prepared at 8 | flags 1 (1: decided, 2: has stored locks, 4: has a part, 8: has fills)
///         | with stored locks, their number 8 | with a part, the `CommitPart` | committed at 8
///         | discarded generations | keys of the other participants | with table locks or runs, the locked tables
///         | with runs, their attempt 4
package struct Participant: Equatable, Sendable {
  package let id: TransactionID
  /// A key in the shard that decides the outcome.
  package let anchor: [UInt8]
  /// The routing prefixes (`StateKey.routingPrefix`) of the lowest and the highest key with an intent.
  package internal(set) var lowest: [UInt8]
  var highest: [UInt8]
  /// Includes one for each of `lockedTables`, for each `RunExtent` and for each stored lock.
  package internal(set) var intents: UInt64 = 0
  package internal(set) var storedLocks: UInt64 = 0
  var lockedTables: [TableID] = []
  /// The timestamp of the first prepare. The commit timestamp is not lower.
  var preparedAt: Timestamp?
  package internal(set) var isDecided = false
  package internal(set) var committedAt: Timestamp?
  var discarded: [Range<UInt32>] = []
  /// At the anchor of a committed transaction: a key in each shard that may not know the outcome yet.
  package internal(set) var others: [[UInt8]] = []
  /// The highest `RunRequest.attempt` so far. Nil if the transaction has sent no run to this shard.
  var runAttempt: UInt32?
  /// Whether one of its runs was a fill (`RunRequest.isFill`), whichever way the shard has stored it.
  var hasFills = false
  /// The part of a parallel commit that was prepared at `preparedAt`, without its locks.
  var part: CommitPart?

  init(_ id: TransactionID, anchor: [UInt8], key: [UInt8]) {
    (self.id, self.anchor) = (id, anchor)
    (lowest, highest) = (StateKey.routingPrefix(key), StateKey.routingPrefix(key))
  }

  package var hasRuns: Bool { runAttempt != nil }

  /// Whether readers take the committed rows from the intents instead of waiting, because their resolution may take long.
  var hasReadableIntents: Bool { hasRuns && committedAt != nil && lockedTables.isEmpty }

  var isFinished: Bool { isDecided && intents == 0 && others.isEmpty }

  /// Whether a read at `timestamp`, or of the latest version, has to wait for the intents. A transaction that is not
  /// prepared yet will commit after every timestamp that can be read now.
  func blocksRead(at timestamp: Timestamp?) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.readIgnoresPrepared.isPlanted { return false }
    #endif
    guard intents > storedLocks, let preparedAt, !isDecided || committedAt != nil else { return false }
    return committedAt ?? preparedAt <= timestamp ?? Timestamp(.max)
  }

  func mayHaveIntents(in range: KeyRange) -> Bool {
    lowest.lexicographicallyPrecedes(range.upper) && range.lower.lexicographicallyPrecedes(prefixEnd(highest))
  }

  /// Whether the participant may have intents in the table, or may be addressed by one of its keys.
  package func uses(_ table: TableID) -> Bool {
    if let part, part.epochs.contains(where: { $0.table == table }) { return true }
    return StateKey.table(of: anchor) == table
      || StateKey.table(of: lowest) <= table && table <= StateKey.table(of: highest)
  }

  /// Extends the range of the intents to a key.
  mutating func cover(_ key: [UInt8]) {
    let prefix = StateKey.routingPrefix(key)
    if prefix.lexicographicallyPrecedes(lowest) { lowest = prefix }
    guard prefix != highest else { return }
    if !prefixEnd(prefix).lexicographicallyPrecedes(prefixEnd(highest)) { highest = prefix }
  }

  /// Adds a table lock, which covers all keys of the table from `first` on.
  mutating func addLock(on first: [UInt8]) {
    cover(first)
    intents += 1
    lockedTables.append(StateKey.table(of: first))
    if StateKey.table(of: highest) == StateKey.table(of: first) {
      highest = Array(first.prefix(StateKey.rowPrefixBytes))
    }
  }

  var encoded: [UInt8] {
    var writer = ByteWriter(capacity: 128)
    id.encode(into: &writer)
    writer.writeSized(anchor)
    writer.writeSized(lowest)
    writer.writeSized(highest)
    writer.write(intents)
    writer.writeTimestamp(preparedAt)
    let flags: UInt8 = (isDecided ? 1 : 0) | (storedLocks > 0 ? 2 : 0) | (hasFills ? 8 : 0)
    writer.write(part == nil ? flags : flags | 4)
    if storedLocks > 0 { writer.write(storedLocks) }
    part?.encode(into: &writer)
    writer.writeTimestamp(committedAt)
    writer.writeGenerations(discarded)
    writer.writeKeys(others)
    if !lockedTables.isEmpty || hasRuns { writer.writeList(lockedTables) { $0.write($1.rawValue) } }
    if let runAttempt { writer.write(runAttempt) }
    return writer.bytes
  }

  /// Decodes a participant. Returns nil if the bytes are malformed.
  init?(_ value: UnsafeRawBufferPointer) {
    var reader = ByteReader(value)
    do throws(DecodeError) {
      id = try TransactionID(from: &reader)
      (anchor, lowest, highest) = (try reader.readKey(), try reader.readKey(), try reader.readKey())
      (intents, preparedAt) = (try reader.read(), try reader.readTimestamp())
      let flags = try reader.readCount(0...15)
      isDecided = flags & 1 != 0
      hasFills = flags & 8 != 0
      if flags & 2 != 0 { storedLocks = try reader.read() }
      if flags & 4 != 0 { part = try CommitPart(from: &reader) }
      committedAt = try reader.readTimestamp()
      discarded = try reader.readGenerations()
      others = try reader.readKeys(0...TransactionLimits.participantsMax)
      if !reader.isAtEnd {
        lockedTables = try reader.readList(0...TableLimits.tablesMax) { (reader) throws(DecodeError) in
          TableID(try reader.read())
        }
        if !reader.isAtEnd || lockedTables.isEmpty { runAttempt = try reader.read(UInt32.self) }
      }
    } catch { return nil }
    guard reader.isAtEnd else { return nil }
  }
}

extension StateKey {
  package static func table(of key: [UInt8]) -> TableID { TableID(key.withBytes { $0.bigEndian(1) }) }
  package static func table(of key: UnsafeRawBufferPointer) -> TableID { TableID(key.bigEndian(1)) }

  /// Returns a short key that is always in the same shard as `key`, because shard boundaries are no longer than it.
  package static func routingPrefix(_ key: [UInt8]) -> [UInt8] {
    Array(key.prefix(rowPrefixBytes + ShardSpan.keyBytesMax))
  }

  /// A key that addresses the system shard.
  package static var systemShardKey: [UInt8] { rowPrefix(SystemTables.tables.id) }
}

extension Array where Element == Range<UInt32> {
  /// Whether one of the ranges contains the generation.
  func covers(_ generation: UInt32) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.savepointIgnored.isPlanted { return false }
    #endif
    return contains { $0.contains(generation) }
  }
}
