import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// The idempotency records of replaced typed storage, which make a retry across the rewrite return its first result.
///
/// They are rows of a stored table, so the rewrite's commit covers them and a standby has them too.
///
///     key     `IdempotencyKey.name` | for a single-use key, a hash of the first row's key in SQL
///     value   sequence 8 | expiry 8, in microseconds since 1970 | result
package struct InheritedRecords {
  private let transaction: SQLTransaction
  private var storage: StorageTransaction { transaction.storage }

  /// A record outlives its expiry by a minute, and their table by an hour, so that differences between clocks do not matter.
  private static let clockMarginMicroseconds: Int64 = 60_000_000
  package static let marginMicroseconds: Int64 = 3_600_000_000

  package init(_ transaction: SQLTransaction) { self.transaction = transaction }

  /// Copies the records of typed storage that the transaction has locked. If there are any, `createStorage` is called once,
  /// and returns the name of a new stored table.
  package func copy(from source: Table, to table: TableDescriptor, createStorage: () throws -> String) throws
    -> ConversionDescriptor
  {
    let layout = try transaction.layout(of: table)
    var conversion = ConversionDescriptor()
    var next = RecordPosition?(RecordPosition(shardKey: StateKey.rowPrefix(source.id)))
    while let position = next {
      try transaction.node.checkInterrupt()
      guard case .records(let page) = try storage.execute([.readRecords(position)])[0] else {
        preconditionFailure("the call returns records")
      }
      next = page.next
      guard let lifetime = page.records.map(\.ttlMilliseconds).max() else { continue }
      let name = try conversion.records ?? createStorage()
      conversion.records = name
      conversion.expiry = max(
        conversion.expiry, transaction.node.bestKnownTime + 1_000 * Int64(lifetime) + Self.marginMicroseconds)
      let target = try stored(name)
      try write(
        page.records.compactMap { record in
          guard let row = record.firstRow else { return (key(record.name, row: nil, in: target), record) }
          // The retry of a write whose key SQL cannot store fails anyway.
          return (try? layout.key(row.withBytes(source.values(key:)).map(Datum.init))).map {
            (key(record.name, row: $0, in: target), record)
          }
        })
    }
    return conversion
  }

  /// Several shards can have a record of one slot, and the latest write counts.
  private func write(_ records: [(key: [UInt8], record: RecordedResult)]) throws {
    let existing = try storage.lock(records.map(\.key), SessionLock(.update))
    try storage.write(
      zip(records, existing).compactMap { new, old in
        guard try old.map({ try decode($0).sequence < new.record.sequence }) ?? true else { return nil }
        var writer = ByteWriter()
        writer.write(new.record.sequence)
        writer.write(
          transaction.node.bestKnownTime + 1_000 * Int64(new.record.ttlMilliseconds) + Self.clockMarginMicroseconds)
        writer.writeBytes(new.record.reply.asBatch.encoded())
        return (new.key, KeyValueTable.row(writer.bytes))
      })
  }

  /// Returns the result of a write that must not be executed, because its key was used before the conversion. `row` is the
  /// state key of its first row.
  package func result(for key: IdempotencyKey, row: [UInt8], of table: TableDescriptor) throws -> CommandResult? {
    guard let conversion = table.conversion, let name = conversion.records,
      transaction.node.bestKnownTime < conversion.expiry,
      let found = try storage.get([self.key(key.name, row: key.sequence == 0 ? row : nil, in: try stored(name))])[0],
      case let (sequence, expiry, result) = try decode(found), transaction.node.bestKnownTime < expiry,
      key.sequence <= sequence
    else { return nil }
    return key.sequence == sequence ? .replayed(result) : .superseded
  }

  private func stored(_ name: String) throws -> TableID {
    if transaction.node.engine.directory.table(named: name) == nil { try transaction.node.perform(.refreshDirectory) }
    guard let table = transaction.node.engine.directory.table(named: name) else {
      throw SQLError(.dataCorrupted, "idempotency records are missing", detail: "There is no key-value table \(name).")
    }
    return table.id
  }

  private func key(_ name: [UInt8], row: [UInt8]?, in table: TableID) -> [UInt8] {
    var key = StateKey.rowPrefix(table)
    KeyValueTable.appendKeyPart(
      name + (row.map { KeyCodec.hash(Array($0.dropFirst(StateKey.rowPrefixBytes))) } ?? []), to: &key)
    return key + KeyValueTable.keyTerminator
  }

  private func decode(_ row: [UInt8]) throws -> (sequence: UInt64, expiry: Int64, result: CommandResult) {
    let value = Array(KeyValueTable.value(in: row))
    do {
      return try FSEncoding.decode(value) { (reader) throws(DecodeError) in
        (try reader.read(UInt64.self), try reader.read(Int64.self), try CommandResult(from: &reader))
      }
    } catch { throw SQLError(.dataCorrupted, "an idempotency record is invalid") }
  }
}
