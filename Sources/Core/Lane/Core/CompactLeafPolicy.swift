import FSEncoding
import FSSchema
import FSStore
import FSTables

/// Tells the store which leaves to compact: those with the small entries of SQL's indexes (Docs/Decisions/0354).
///
/// Scans and updates of tables thus keep their cost. The answer only chooses between two formats of the same records, so replicas
/// need not agree on it.
struct CompactLeafPolicy {
  private let system: () -> ShardMachine?
  /// For tests: the rows of all user tables qualify.
  private let acceptsAllRows: Bool

  /// Sharing saves too little in larger values.
  private static var valueBytesMax: Int { 60 }
  /// The first byte of a row of an SQL table. An entry starts with zero or with the length of a key, which is at least 2.
  private static var sqlRowFormat: UInt8 { 1 }

  /// Replaces the store's policy. `system` returns the state machine of the system shard. It must capture its objects weakly,
  /// because the store holds the policy.
  static func install(in store: Store, system: @escaping () -> ShardMachine?) {
    let policy = CompactLeafPolicy(system: system, acceptsAllRows: store.limits.compactsEagerly)
    store.compactLeaves.isWanted = { policy.isWanted(key: $0, value: $1) }
  }

  private func isWanted(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) -> Bool {
    guard key.count >= StateKey.rowPrefixBytes, key[0] == StateKey.rowKind, acceptsAllRows || Self.isIndexEntry(value)
    else { return false }
    // The catalog must not be read while the system shard applies a command.
    guard !TableID(key.bigEndian(1, as: UInt32.self)).isSystem, let machine = system() else { return false }
    return machine.catalog.clusterVersion >= .fourth
  }

  /// Returns whether a stored value has the shape of a small row of a `KeyValueTable`, and is not a row of an SQL table.
  private static func isIndexEntry(_ value: UnsafeRawBufferPointer) -> Bool {
    guard value.count <= valueBytesMax, StoredValue.hasHeader(value) else { return false }
    let row = StoredValue.row(value)
    let start = KeyValueTable.valueOffset(flags: 0)
    guard row.count >= start, row[0] == 0, Int(row.littleEndian(2, as: UInt16.self)) == row.count - start else {
      return false
    }
    return row.count == start || row[start] != sqlRowFormat
  }
}
