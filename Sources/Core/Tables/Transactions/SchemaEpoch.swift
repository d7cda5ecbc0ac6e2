import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// A shard's fencing token for the writers of its table (Docs/Internals/Locks.md).
///
/// Writers and schema changes lock a table by its *schema key*, which is the prefix of its rows and so belongs to its first shard.
/// No row is stored there. A transaction that locks or checks that key sees the shard's epoch instead: as the row's version, and
/// as a row of eight bytes. A shard whose epoch has never been raised has no such row.
///
/// A schema change raises the epoch in all shards of the table, in key order. A split copies it, and a merge keeps the higher one.
/// The first shard therefore has the highest. A commit in one phase may check the schema key in *any* shard of the table, and passes
/// unless that shard's epoch is higher than the one that it saw.
///
/// A shared shard has an epoch for each table, so that a schema change does not disturb the rest of the group (Docs/Decisions/0205). A
/// detach copies that epoch, and it stands for the new shard's own until that is first raised.
package enum SchemaEpoch {
  package static func schemaKey(of table: TableID) -> [UInt8] { StateKey.rowPrefix(table) }
  package static func isSchemaKey(_ key: [UInt8]) -> Bool { key.count == StateKey.rowPrefixBytes }
  static func isSchemaKey(_ key: UnsafeRawBufferPointer) -> Bool { key.count == StateKey.rowPrefixBytes }

  /// Returns what a transaction sees at a schema key. The bytes are valid until the next call to the store.
  static func row(of table: TableID, in applied: ShardView) throws(PageMissing) -> LockableRow {
    var value: UnsafeRawBufferPointer?
    if !applied.state.isShared { value = try applied.get(TransactionKey.schemaEpoch) }
    if value == nil {
      value = try TransactionKey.withSchemaEpoch(of: table) { (key) throws(PageMissing) in try applied.get(key) }
    }
    let state = RowState(
      version: value.map { Timestamp($0.littleEndian(0)) }, storedBytes: 0, row: value == nil ? nil : [], isOwn: false)
    return LockableRow(state: state, bytes: value)
  }

  /// Whether the shard has a table, and no schema change has fenced the writers that saw this epoch.
  static func admits(_ epoch: Timestamp?, of table: TableID, in applied: ShardView) throws(PageMissing) -> Bool {
    guard applied.state.table(table) != nil else { return false }
    #if PLANTED_BUGS
      if PlantedBug.schemaEpochIgnored.isPlanted { return true }
    #endif
    return try row(of: table, in: applied).state.version ?? .zero <= epoch ?? .zero
  }
}
