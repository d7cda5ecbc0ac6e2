import FSEncoding
import FSPrimitives
import FSSchema

/// What a standby writes for one of the primary's rows. It takes the place of the row in a `RowWrite` and in an intent.
///
///     change 1 (0 none, 1 put, 2 delete) | for a put: etag 8, sized row | varint count of records, each sized
package struct ReplicatedRow: Equatable, Sendable {
  package enum Change: Equatable, Sendable {
    /// The row keeps the etag that it has on the primary.
    case put([UInt8], etag: Timestamp)
    case delete
  }

  package var change: Change?
  /// The `CarriedRecord`s of idempotent writes whose first row this is, oldest first.
  package var records: [[UInt8]] = []

  /// Several of these are written separately if together they exceed this size.
  package static let bytesMax = TableLimits.rowBytesMax + 32
  fileprivate static let putTag: UInt8 = 1
  /// Upper bounds on a varint, and on the fields other than the row and the records.
  private static let lengthBytesMax = 5
  private static let headerBytesMax = 9 + 2 * lengthBytesMax

  package init(_ change: Change?, records: [[UInt8]] = []) { (self.change, self.records) = (change, records) }

  /// Adds a later change of the same row. Returns false, without an effect, if the result might exceed `bytesMax`.
  package mutating func absorb(_ later: ReplicatedRow) -> Bool {
    let net = later.change ?? change
    var bytes = Self.headerBytesMax
    if case .put(let row, _)? = net { bytes += row.count }
    for record in records { bytes += record.count + Self.lengthBytesMax }
    for record in later.records { bytes += record.count + Self.lengthBytesMax }
    guard bytes <= Self.bytesMax else { return false }
    change = net
    records += later.records
    return true
  }

  /// Decodes a put without records, which is the usual case, without copying its row. Returns nil for anything else.
  static func plainPut(in bytes: UnsafeRawBufferPointer) -> (row: UnsafeRawBufferPointer, etag: Timestamp)? {
    var reader = ByteReader(bytes)
    do throws(DecodeError) {
      guard try reader.read(UInt8.self) == putTag, let etag = try reader.readTimestamp() else { return nil }
      let row = try reader.readSized(limit: TableLimits.rowBytesMax)
      return try reader.read(UInt8.self) == 0 && reader.isAtEnd ? (row, etag) : nil
    } catch { return nil }
  }

  package var encoded: [UInt8] {
    var writer = ByteWriter()
    if case .put(let row, let etag)? = change {
      writer.write(Self.putTag)
      writer.writeTimestamp(etag)
      writer.writeSized(row)
    } else {
      writer.write(UInt8(change == nil ? 0 : 2))
    }
    writer.writeKeys(records)
    return writer.bytes
  }

  /// Returns nil if the bytes are malformed.
  package init?(_ bytes: UnsafeRawBufferPointer) {
    var reader = ByteReader(bytes)
    do throws(DecodeError) {
      switch try reader.read(UInt8.self) {
      case 0: change = nil
      case Self.putTag:
        guard let etag = try reader.readTimestamp() else { return nil }
        change = .put(Array(try reader.readSized(limit: TableLimits.rowBytesMax)), etag: etag)
      case 2: change = .delete
      default: return nil
      }
      records = try reader.readList(0...bytes.count) { (reader) throws(DecodeError) in
        Array(try reader.readSized(limit: Self.bytesMax))
      }
    } catch { return nil }
    guard reader.isAtEnd, records.allSatisfy({ CarriedRecord($0) != nil }) else { return nil }
  }
}

extension WriteRequest {
  /// Whether a full disk rejects the request. A standby must still be able to delete, and to record its progress.
  var addsData: Bool {
    guard isReplicated else { return rows.contains { $0.addsData } }
    return rows.contains { $0.key != anchor && $0.row?.first == ReplicatedRow.putTag }
  }

  /// Returns an older transaction that has begun to commit or has ended, and may still have intents on the rows. A standby's
  /// next round waits for it, because no lock orders the two.
  package func predecessor(of id: TransactionID, among participants: [Participant]) -> TransactionID? {
    guard let last = rows.last else { return nil }
    let range = KeyRange(lower: key, upper: last.key + [0])
    return participants.first { other in
      other.id.begin < id.begin && other.intents > 0 && (other.isDecided || other.preparedAt != nil)
        && other.mayHaveIntents(in: range)
    }?.id
  }
}

/// The idempotency record of a successful write, on its way to a standby.
///
///     name 16 | sequence 8 | lifetime in milliseconds 4 | reply
struct CarriedRecord {
  var name: [UInt8]
  var sequence: UInt64
  var ttlMilliseconds: UInt32
  var reply: CommandResult

  init(_ result: RecordedResult) {
    name = result.key.suffix(IdempotencyKey.nameBytes)
    (sequence, ttlMilliseconds, reply) = (result.sequence, result.ttlMilliseconds, result.reply)
  }

  init?(_ bytes: [UInt8]) {
    guard
      let fields = try? decode(
        bytes,
        { (reader) throws(DecodeError) in
          (
            Array(try reader.readBytes(IdempotencyKey.nameBytes)), try reader.read(UInt64.self),
            try reader.read(UInt32.self), try CommandResult(from: &reader)
          )
        }), fields.3.isRowOutcome
    else { return nil }
    (name, sequence, ttlMilliseconds, reply) = fields
  }

  var encoded: [UInt8] {
    var writer = ByteWriter()
    writer.writeBytes(name)
    writer.write(sequence)
    writer.write(ttlMilliseconds)
    reply.encode(into: &writer)
    return writer.bytes
  }

  /// Returns the record to store with a row. A fingerprint covers table IDs, which differ between clusters, so a carried
  /// record has none and matches any request with its key.
  func result(for stateKey: [UInt8]) -> RecordedResult {
    let prefix =
      sequence == 0 ? [IdempotencyRecord.rowRecordKind] + stateKey.dropFirst() : [IdempotencyRecord.slotRecordKind]
    return RecordedResult(
      key: prefix + name, sequence: sequence, fingerprint: IdempotencyRecord.anyFingerprint,
      ttlMilliseconds: ttlMilliseconds, bytesMax: .max, reply: reply)
  }
}

/// How far a standby has come. It is the only row of the hidden table `fs_replication`, and is written in the same
/// transaction as the changes that it describes.
package struct LinkProgress: Equatable, Sendable {
  /// See `LinkRecord.session`.
  package var session: UInt64
  /// The rows are those of the primary at this timestamp. Nil until there is a complete copy.
  package var position: TimeMark?
  /// The lineages of the tables that still have to be dropped or published to reach that state.
  package var dropped: [Timestamp] = []
  package var published: [Timestamp] = []
  /// Whether the published tables were filled from a snapshot.
  package var isCopy = false
  /// The standby's generation in which its rows were known to be complete. A recovery from quorum loss may lose some.
  package var generation = Generation.zero

  package init(session: UInt64, position: TimeMark?) { (self.session, self.position) = (session, position) }

  /// The table has the lineage 1, which no real table can have.
  package static let lineage = Timestamp(1)
  package static let table = TableDescription(
    id: TableID(0), name: "fs_replication",
    columns: [Column(id: 1, name: "id", type: .int64), Column(id: 2, name: "progress", type: .bytes)], primaryKey: [1])

  package static func stateKey(in table: Table) -> [UInt8] { StateKey.rowPrefix(table.id) + table.key([.int64(0)]) }

  package func row(in table: Table) -> [UInt8] {
    var writer = ByteWriter()
    writer.writeVarint(session)
    (position ?? TimeMark(.zero, DateTime(microseconds: 0))).encode(into: &writer)
    for lineages in [dropped, published] { writer.writeList(lineages) { $0.writeTimestamp($1) } }
    writer.writeBool(isCopy)
    writer.write(generation.rawValue)
    return table.row([.bytes(writer.bytes)])
  }

  /// Decodes a row. Throws if it is malformed.
  package init(row: [UInt8], in table: Table) throws(DecodeError) {
    guard case .bytes(let bytes)? = row.withBytes({ table.values(row: $0) }).first else { throw .truncated }
    self = try decode(bytes) { (reader) throws(DecodeError) in
      func lineages() throws(DecodeError) -> [Timestamp] {
        try reader.readList(0...TableCapacity.storedTablesMax) { (reader) throws(DecodeError) in
          try reader.readTimestamp() ?? .zero
        }
      }
      let (session, position) = (try reader.readVarint(), try TimeMark(from: &reader))
      var progress = LinkProgress(session: session, position: position.timestamp > .zero ? position : nil)
      (progress.dropped, progress.published) = (try lineages(), try lineages())
      (progress.isCopy, progress.generation) = (try reader.readBool(), Generation(try reader.read()))
      return progress
    }
  }
}

extension Catalog {
  /// The table of `LinkProgress`. Nil if this cluster has never been a standby.
  package var progressTable: Table? { placement(lineage: LinkProgress.lineage).flatMap { table($0.table) } }
}
