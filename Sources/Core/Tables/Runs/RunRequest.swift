import FSEncoding
import FSPrimitives

/// Asks a shard to store a part of a `SortedRun`, normally as intents.
///
///     generation 4 | attempt 4, whose highest bit is `passesFence` | anchor: sized | entries: sized, or for a fill compressed
package struct RunRequest: Equatable, Sendable {
  /// At least one, and at most `TransactionLimits.writtenRowsMax`.
  package var entries: SortedRun
  /// The run's generation. The transaction has no other write to these rows in it, so a repeated request finds its own intents.
  package var generation: UInt32
  /// A fencing token. The coordinator raises it before it repeats a request whose outcome is unknown, and a shard ignores lower
  /// ones. A delayed request therefore cannot store an entry that its repetition has reported as a duplicate.
  package var attempt: UInt32
  /// A key in the shard that decides the transaction's outcome.
  package var anchor: [UInt8]
  /// See `RowWrite.passesFence`.
  package var passesFence = false
  /// Whether the shard may store the entries as rows at once (Docs/Decisions/0356). Needs cluster version 4. The sender promises:
  ///
  /// - All entries are puts, and the transaction has not written their keys before.
  /// - The table is the storage of an index. It is read only by this transaction, or after its commit.
  /// - If the run is rolled back, the table is never used.
  /// - The transaction reads at no snapshot before its begin.
  package var isFill = false

  private static var passesFenceFlag: UInt32 { 1 << 31 }
  /// The first byte of the action, and of its response.
  static let tag: UInt8 = 102
  /// The first byte of a fill.
  static let fillTag: UInt8 = 165

  package init(_ entries: SortedRun, generation: UInt32, attempt: UInt32, anchor: [UInt8]) {
    self.entries = entries
    self.generation = generation
    self.attempt = attempt
    self.anchor = anchor
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(generation)
    writer.write(attempt | (passesFence ? Self.passesFenceFlag : 0))
    writer.writeSized(anchor)
    if isFill { entries.encodeCompressed(into: &writer) } else { entries.encode(into: &writer) }
  }

  init(from reader: inout ByteReader, isFill: Bool) throws(DecodeError) {
    self.isFill = isFill
    generation = try reader.read()
    let flagged: UInt32 = try reader.read()
    attempt = flagged & ~Self.passesFenceFlag
    passesFence = flagged != attempt
    anchor = try reader.readKey()
    if isFill { entries = try SortedRun(compressedIn: &reader) } else { entries = try SortedRun(from: &reader) }
  }
}

/// What a shard has done with a `RunRequest`.
///
///     shard 8 | count: varint | blocked 1 | duplicates: a list of varints
package struct RunResponse: Hashable, Sendable {
  package var shard: ShardID
  /// The number of leading entries that are stored or rejected. Unless it is zero, the shard takes part in the transaction.
  package var count: Int
  /// Whether another transaction has locked or written the row of the next entry.
  package var isBlocked: Bool
  /// The positions of the rejected entries, in ascending order.
  package var duplicates: [Int]

  package init(_ shard: ShardID, count: Int, isBlocked: Bool = false, duplicates: [Int] = []) {
    self.shard = shard
    self.count = count
    self.isBlocked = isBlocked
    self.duplicates = duplicates
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(shard.rawValue)
    writer.writeVarint(UInt64(count))
    writer.writeBool(isBlocked)
    writer.writeList(duplicates) { $0.writeVarint(UInt64($1)) }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    shard = ShardID(try reader.read())
    let count = try reader.readCount(0...TransactionLimits.writtenRowsMax)
    self.count = count
    isBlocked = try reader.readBool()
    duplicates = try reader.readList(0...count) { (reader) throws(DecodeError) in try reader.readCount(0...count - 1) }
  }
}
