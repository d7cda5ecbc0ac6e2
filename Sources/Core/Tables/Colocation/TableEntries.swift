import FSEncoding
import FSPrimitives
import FSSchema

// The table definitions that a user shard stores (Docs/Decisions/0049). They are in the same tree as the rows, so
// checkpoints, snapshots and the state hash include them.
//
//     state key               value
//     10 | table id           the table's description, and its `TableFence` if that has ever been raised
//     10 | table id | 00      nothing; the table is closed, and its rows are being removed
//
// A shard's schema never depends on how much of the system shard's log its node has applied. It consists of these
// entries and, unless an entry replaces it, of the description with which the shard's own table was created.

enum TableKey {
  static let kind: UInt8 = 0x10

  static func definition(_ table: TableID) -> [UInt8] {
    var key = [kind]
    key.appendBigEndian(table.rawValue)
    return key
  }

  static func closed(_ table: TableID) -> [UInt8] { definition(table) + [0] }
}

enum TableEntry {
  case definition(TableDescription, TableFence)
  case closed(TableID)

  /// Decodes an entry. Returns nil if it is malformed or of another kind.
  init?(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
    guard key.count >= 5, case let id = TableID(key.bigEndian(1)), !id.isSystem else { return nil }
    if key.elementsEqual(TableKey.closed(id)), value.isEmpty {
      self = .closed(id)
      return
    }
    var reader = ByteReader(value)
    guard key.elementsEqual(TableKey.definition(id)), let description = try? TableDescription(from: &reader),
      let fence = reader.isAtEnd ? TableFence() : try? TableFence(from: &reader), reader.isAtEnd, description.id == id
    else { return nil }
    self = .definition(description, fence)
  }
}

/// The part of a shard's totals that concerns table definitions.
///
///     entries 4 | last defined 4 | last child 8          little-endian; 0 stands for none
package struct TableTotals: Equatable, Sendable {
  /// The number of entries of both forms. While it is zero, startup reads none of the shard's pages.
  package var entries: UInt32 = 0
  /// The highest table that a shared shard has defined. Tables are defined in order, so a table up to this one that the
  /// shard lacks has left for good.
  package var lastDefined: TableID?
  /// The shard that received the table that was detached last.
  package var lastChild: ShardID?

  package init(entries: UInt32 = 0) { self.entries = entries }

  package func encode(into writer: inout ByteWriter) {
    writer.write(entries)
    writer.write(lastDefined?.rawValue ?? 0)
    writer.write(lastChild?.rawValue ?? 0)
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    entries = try reader.read()
    let (table, child) = (try reader.read(UInt32.self), try reader.read(UInt64.self))
    (lastDefined, lastChild) = (table == 0 ? nil : TableID(table), child == 0 ? nil : ShardID(child))
  }
}
