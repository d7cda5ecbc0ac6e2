import FSEncoding
import FSPrimitives
import FSSchema

/// What makes a prepare one *part* of a parallel commit (Docs/Internals/Commits.md).
///
/// The transaction is committed once all its parts are prepared, at the largest of their timestamps. Nothing is validated afterwards, so
/// a part also protects what the transaction has only locked.
///
///     number: varint | the keys of the other parts | locks, like writes without a row | epochs: (table id 4 | epoch 8)...
package struct CommitPart: Equatable, Sendable {
  /// The `SchemaEpoch` that a transaction saw when it locked a table's schema key.
  package struct Epoch: Equatable, Sendable {
    package let table: TableID
    /// Nil if it had never been raised.
    package let seen: Timestamp?

    package init(table: TableID, seen: Timestamp?) {
      self.table = table
      self.seen = seen
    }
  }

  /// Zero for the anchor's part. A shard prepares at most one part of a transaction.
  package let number: Int
  /// In the anchor's part, a key of each other part, from number 1 on.
  package var otherKeys: [[UInt8]] = []
  /// The rows that are locked but not written, in key order. They become `StoredLocks`, so a `Participant` does not list them.
  package var locks: [RowWrite] = []
  /// They stand for the locks on schema keys. The shard has rows of these tables.
  package var epochs: [Epoch] = []

  /// The parts of one transaction.
  package static let countMax = 64

  package init(number: Int) { self.number = number }

  func encode(into writer: inout ByteWriter) {
    writer.writeVarint(UInt64(number))
    writer.writeKeys(otherKeys)
    writer.writeList(locks) { $1.encode(into: &$0) }
    writer.writeList(epochs) { writer, epoch in
      writer.write(epoch.table.rawValue)
      writer.writeTimestamp(epoch.seen)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    number = try reader.readCount(0...Self.countMax - 1)
    otherKeys = try reader.readKeys(number == 0 ? 1...Self.countMax - 1 : 0...0)
    locks = try RowWriteView.list(from: &reader, atLeast: 0).map { $0.copied }
    epochs = try reader.readList(0...TransactionLimits.writtenRowsMax) { (reader) throws(DecodeError) in
      Epoch(table: TableID(try reader.read()), seen: try reader.readTimestamp())
    }
  }
}

/// An anchor's response to an abort that it cannot decide alone, because the other parts may all be prepared.
///
///     anchor: sized | prepared at 8 | the keys of the other parts
package struct UndecidedCommit: Hashable, Sendable {
  package let anchor: [UInt8]
  /// The timestamp of the anchor's part.
  package let preparedAt: Timestamp
  /// See `CommitPart.otherKeys`.
  package let otherKeys: [[UInt8]]

  func encode(into writer: inout ByteWriter) {
    writer.writeSized(anchor)
    writer.writeTimestamp(preparedAt)
    writer.writeKeys(otherKeys)
  }
}

extension UndecidedCommit {
  init(from reader: inout ByteReader) throws(DecodeError) {
    anchor = try reader.readKey()
    preparedAt = try reader.readTimestamp() ?? .zero
    otherKeys = try reader.readKeys(1...CommitPart.countMax - 1)
  }
}

extension WriteRequest {
  /// The rows that the request writes or locks.
  package var rowCount: Int { rows.count + (part?.locks.count ?? 0) }
}

extension Participant {
  package var isPartOfParallelCommit: Bool { part != nil }

  /// Like `uses`, but false for a part that has only locks. Its transaction is committing, and so writes nothing more.
  package func mayChange(_ table: TableID) -> Bool { (part == nil || intents > storedLocks) && uses(table) }

  /// Nil unless this is the anchor's part of a parallel commit, and its outcome is not known yet.
  var undecidedCommit: UndecidedCommit? {
    guard let part, part.number == 0, !isDecided, let preparedAt else { return nil }
    return UndecidedCommit(anchor: anchor, preparedAt: preparedAt, otherKeys: part.otherKeys)
  }
}
