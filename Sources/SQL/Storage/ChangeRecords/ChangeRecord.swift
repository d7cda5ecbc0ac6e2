// The order of a transaction's changes (Docs/Decisions/0237).
//
// The shards' change index has only the net effect on each row. A transaction therefore lists its changes of published tables as
// *records*, and commits the list as `ChangeNote`s. A record names its row, and has a copy only of a version that the transaction may
// have written itself. All other versions are in the net effects:
//
//     statement          record                  net effect
//     update row k       update k                k: v0 before, v2 after
//     update row k       update k, replacing v1
//
//     TableWriter, BulkWriter ─► ChangeRecorder ─commit─► ChangeRecordPage … ─► the change index ─► a replication slot
//
// # Invariants
//
// 1. The records are in the order in which the changes were made, and a rollback to a savepoint removes the later ones.
// 2. Each update or deletion but the first of a key has the row that it replaces.
// 3. The chunks of a large value that a transaction both writes and deletes are notes too.
// 4. If the catalog is written after any record, the records have all of the transaction's writes of objects.
//
// Docs/Internals/Formats-sql.md has the format.

import FSEncoding
import FSSQLCatalog
import FSSQLTypes
import FSTables

/// The options of TRUNCATE, with the values of `pgoutput`'s flags.
package struct TruncateOptions: OptionSet, Sendable {
  package let rawValue: UInt8

  package static let cascade = TruncateOptions(rawValue: 1)
  package static let restartIdentity = TruncateOptions(rawValue: 2)

  package init(rawValue: UInt8) { self.rawValue = rawValue }
}

/// One thing that a transaction has done.
package enum ChangeRecord: Equatable {
  /// The change of one row. The keys are state keys of one table, and at least one of them is set.
  package struct Row: Equatable {
    package let table: OID
    /// Whether the storage has the typed format.
    package let isTyped: Bool
    package let oldKey: [UInt8]?
    package let newKey: [UInt8]?
    /// The stored row that is replaced. The recorder omits it if it is the committed one.
    package var replaced: [UInt8]?

    package init(table: OID, isTyped: Bool, oldKey: [UInt8]?, newKey: [UInt8]?, replaced: [UInt8]? = nil) {
      self.table = table
      self.isTyped = isTyped
      self.oldKey = oldKey
      self.newKey = newKey
      self.replaced = replaced
    }

    /// Whether this is an update of the primary key.
    package var changesKey: Bool {
      guard let oldKey, let newKey else { return false }
      return !withBytes(oldKey, newKey) { $0.equals($1) }
    }
  }

  /// A call of `pg_logical_emit_message`. One that is not transactional is the only record of its commit.
  package struct Message: Equatable {
    package let isTransactional: Bool
    package let prefix: String
    package let content: [UInt8]

    package init(isTransactional: Bool, prefix: String, content: [UInt8]) {
      self.isTransactional = isTransactional
      self.prefix = prefix
      self.content = content
    }
  }

  /// A write of an object in the catalog, which applies to the changes after it (Docs/Decisions/0252).
  package struct Definition: Equatable {
    package let object: OID
    /// The stored row, or nil if the object is dropped.
    package let row: [UInt8]?
    /// Whether the write has preceded all other records, and so applies from the start.
    package let isInitial: Bool

    package init(object: OID, row: [UInt8]?, isInitial: Bool) {
      self.object = object
      self.row = row
      self.isInitial = isInitial
    }
  }

  case row(Row)
  /// One TRUNCATE statement.
  case truncation([OID], TruncateOptions)
  /// The table's rows were copied to new storage, so the net effects on them are insertions, whatever their records say.
  case rewrite(OID)
  case message(Message)
  case definition(Definition)

  private enum Tag: UInt8 {
    case insert = 1
    case update, delete, keyChange, truncation, rewrite, message, immediateMessage, definition, initialDefinition
  }

  private static var tagMask: UInt8 { 0x0F }
  private static var typedFlag: UInt8 { 0x10 }
  private static var replacedFlag: UInt8 { 0x20 }
  /// The size of the length that precedes each record.
  private static var lengthBytes: Int { 4 }
  /// At least the size of a row's record without its keys and its row.
  static var rowBytes: Int { 32 }

  // MARK: - Encoding

  /// At least the encoded size.
  var byteCount: Int {
    switch self {
    case .row(let row): Self.rowBytes + (row.oldKey?.count ?? 0) + (row.newKey?.count ?? 0) + (row.replaced?.count ?? 0)
    case .truncation(let tables, _): 16 + 5 * tables.count
    case .rewrite: 16
    case .message(let message): 16 + message.prefix.utf8.count + message.content.count
    case .definition(let definition): 16 + (definition.row?.count ?? 0)
    }
  }

  package func encode(into writer: inout ByteWriter) {
    let start = writer.count
    writer.write(UInt32(0))
    switch self {
    case .row(let row): Self.encode(row, into: &writer)
    case .truncation(let tables, let options):
      writer.write(Tag.truncation.rawValue)
      writer.write(options.rawValue)
      for table in tables { writer.writeVarint(UInt64(table)) }
    case .rewrite(let table):
      writer.write(Tag.rewrite.rawValue)
      writer.writeVarint(UInt64(table))
    case .message(let message):
      writer.write((message.isTransactional ? Tag.message : Tag.immediateMessage).rawValue)
      writer.writeSized(message.prefix)
      writer.writeBytes(message.content)
    case .definition(let definition):
      writer.write((definition.isInitial ? Tag.initialDefinition : Tag.definition).rawValue)
      writer.writeVarint(UInt64(definition.object))
      writer.writeBytes(definition.row ?? [])
    }
    writer.patch(UInt32(writer.count - start - Self.lengthBytes), at: start)
  }

  /// Like `encode`, for an insertion whose key is only borrowed. It allocates nothing.
  static func encodeInsertion(of key: UnsafeRawBufferPointer, table: OID, isTyped: Bool, into writer: inout ByteWriter)
  {
    let start = writer.count
    writer.writeFields(bytesMax: rowBytes + key.count) { fields in
      fields.write(UInt32(0))
      fields.write(Tag.insert.rawValue | (isTyped ? typedFlag : 0))
      fields.writeVarint(UInt64(table))
      fields.writeVarint(UInt64(key.count))
      fields.writeBytes(key)
    }
    writer.patch(UInt32(writer.count - start - lengthBytes), at: start)
  }

  private static func encode(_ row: Row, into writer: inout ByteWriter) {
    guard let key = row.oldKey ?? row.newKey else { preconditionFailure("a change has a key") }
    let tag: Tag = row.oldKey == nil ? .insert : row.newKey == nil ? .delete : row.changesKey ? .keyChange : .update
    let flags: UInt8 = (row.isTyped ? typedFlag : 0) | (row.replaced == nil ? 0 : replacedFlag)
    writer.write(tag.rawValue | flags)
    writer.writeVarint(UInt64(row.table))
    writer.writeSized(key)
    if tag == .keyChange, let newKey = row.newKey { writer.writeSized(newKey) }
    if let replaced = row.replaced { writer.writeBytes(replaced) }
  }

  // MARK: - Decoding

  /// Returns the record at `offset` and moves that past it, or returns nil if the bytes end before the record does. Throws XX001.
  package static func decode(from bytes: [UInt8], at offset: inout Int) throws -> ChangeRecord? {
    let start = offset + lengthBytes
    guard start <= bytes.count else { return nil }
    let position = offset
    let count = Int(bytes.withUnsafeBytes { $0.littleEndian(position, as: UInt32.self) })
    guard start + count <= bytes.count else { return nil }
    offset = start + count
    do {
      return try bytes.withUnsafeBytes { try decode($0.part(start, count)) }
    } catch { throw SQLError.invalidChangeRecord }
  }

  private static func decode(_ bytes: UnsafeRawBufferPointer) throws -> ChangeRecord {
    var reader = ByteReader(bytes)
    let first = try reader.read(UInt8.self)
    guard let tag = Tag(rawValue: first & tagMask) else { throw SQLError.invalidChangeRecord }
    switch tag {
    case .insert, .update, .delete, .keyChange:
      let table = try readOID(&reader)
      let key = try readKey(&reader)
      let newKey: [UInt8]? = try tag == .keyChange ? readKey(&reader) : tag == .delete ? nil : key
      let replaced: [UInt8]? = first & replacedFlag == 0 ? nil : Array(bytes.rest(reader.offset))
      return .row(
        Row(
          table: table, isTyped: first & typedFlag != 0, oldKey: tag == .insert ? nil : key, newKey: newKey,
          replaced: replaced))
    case .truncation:
      let options = TruncateOptions(rawValue: try reader.read(UInt8.self))
      var tables: [OID] = []
      while !reader.isAtEnd { tables.append(try readOID(&reader)) }
      return .truncation(tables, options)
    case .rewrite: return .rewrite(try readOID(&reader))
    case .message, .immediateMessage:
      let prefix = String(decoding: try reader.readSized(limit: bytes.count), as: UTF8.self)
      return .message(
        Message(isTransactional: tag == .message, prefix: prefix, content: Array(bytes.rest(reader.offset))))
    case .definition, .initialDefinition:
      let object = try readOID(&reader)
      let row: [UInt8]? = reader.isAtEnd ? nil : Array(bytes.rest(reader.offset))
      return .definition(Definition(object: object, row: row, isInitial: tag == .initialDefinition))
    }
  }

  private static func readOID(_ reader: inout ByteReader) throws -> OID {
    guard let oid = OID(exactly: try reader.readVarint()) else { throw SQLError.invalidChangeRecord }
    return oid
  }

  private static func readKey(_ reader: inout ByteReader) throws -> [UInt8] {
    let key = try reader.readSized(limit: StateKey.bytesMax)
    guard key.count >= StateKey.rowPrefixBytes else { throw SQLError.invalidChangeRecord }
    return Array(key)
  }
}

/// The text of one note: a part of a list of encoded records. A record may continue on the next page.
///
/// A transaction of the row API has a list for each of its calls, and any other transaction has one.
package struct ChangeRecordPage: Equatable {
  /// Increases with each list of a transaction.
  package let list: Int64
  package let number: UInt32
  /// On a list's first page, the number of its records. Otherwise 0.
  package let recordCount: Int
  package let bytes: [UInt8]

  private static var format: UInt8 { 1 }

  package init(list: Int64, number: UInt32, recordCount: Int, bytes: [UInt8]) {
    self.list = list
    self.number = number
    self.recordCount = recordCount
    self.bytes = bytes
  }

  package var text: [UInt8] {
    var writer = ByteWriter(capacity: 24 + bytes.count)
    writer.write(Self.format)
    writer.write(list)
    writer.writeVarint(UInt64(number))
    writer.writeVarint(UInt64(recordCount))
    writer.writeBytes(bytes)
    return writer.bytes
  }

  /// Throws XX001.
  package init(text: [UInt8]) throws {
    guard let page = try? text.withUnsafeBytes(Self.decode) else { throw SQLError.invalidChangeRecord }
    self = page
  }

  private static func decode(_ text: UnsafeRawBufferPointer) throws -> ChangeRecordPage {
    var reader = ByteReader(text)
    guard try reader.read(UInt8.self) == format else { throw SQLError.invalidChangeRecord }
    let list = try reader.read(Int64.self)
    guard let number = UInt32(exactly: try reader.readVarint()), case let count = try reader.readVarint(),
      count < 1 << 48
    else { throw SQLError.invalidChangeRecord }
    return ChangeRecordPage(list: list, number: number, recordCount: Int(count), bytes: Array(text.rest(reader.offset)))
  }
}

extension SQLError {
  package static let invalidChangeRecord = SQLError(
    .dataCorrupted, "a transaction has an invalid record of its changes",
    hint: "Drop the replication slot, create it again, and copy the tables again.")
}
