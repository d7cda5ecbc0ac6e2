import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Entries of one kind, in key order, that a command adds to the tree or removes from it.
///
/// They cost much less than the steps of `Staging`, because the store handles them a leaf at a time. In return, the rest of the
/// command can neither see them nor change the same keys.
struct SortedChanges {
  enum Effect {
    /// None of the keys exists.
    case insertion
    /// All of the keys exist.
    case deletion
  }

  let effect: Effect
  private var bytes: [UInt8] = []
  private var entries: [SortedEntry] = []
  /// The total size of the entries' keys and values, and their share of the state hash.
  private(set) var byteCount = 0
  private var hash: UInt64 = 0

  init(_ effect: Effect, capacity: Int = 0) {
    self.effect = effect
    bytes.reserveCapacity(capacity)
  }

  var count: Int { entries.count }
  var isEmpty: Bool { entries.isEmpty }

  /// The table of the entries, if they are rows. Rows belong to one table, and are only inserted.
  var table: TableID? {
    bytes.first == StateKey.rowKind ? bytes.withBytes { StateKey.table(of: $0) } : nil
  }

  /// Adds an entry to insert. `write` writes exactly its key and its value.
  @inline(__always) mutating func insert(keyBytes: Int, valueBytes: Int, _ write: (inout FieldWriter) -> Void) {
    let start = bytes.count
    bytes.appendFields(bytesMax: keyBytes + valueBytes, write)
    hash &+= bytes.withBytes { entryHash(key: $0.part(start, keyBytes), value: $0.part(start + keyBytes, valueBytes)) }
    byteCount += keyBytes + valueBytes
    entries.append(SortedEntry(start: start, keyCount: keyBytes, valueCount: valueBytes))
  }

  /// Adds a row that replaces no version.
  @inline(__always) mutating func insertNewRow(
    _ key: UnsafeRawBufferPointer, _ row: UnsafeRawBufferPointer, at timestamp: Timestamp
  ) {
    insert(keyBytes: key.count, valueBytes: StoredValue.headerBytes + row.count) { fields in
      fields.writeBytes(key)
      fields.write(timestamp.rawValue)
      fields.write(StoredValue.noPrevious)
      fields.writeBytes(row)
    }
  }

  /// Adds the entry of the change index for such a row.
  @inline(__always) mutating func insertChange(
    ofNewRow key: UnsafeRawBufferPointer, _ row: UnsafeRawBufferPointer, at timestamp: Timestamp
  ) {
    insert(keyBytes: ChangeKey.prefixBytes + key.count, valueBytes: row.count) { fields in
      fields.write(ChangeKey.kind)
      fields.write(timestamp.rawValue.byteSwapped)
      fields.writeBytes(key.rest(1))
      fields.write(ChangeKey.Side.after.rawValue)
      fields.writeBytes(row)
    }
  }

  /// Adds an entry to remove.
  mutating func delete(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) {
    entries.append(SortedEntry(start: bytes.count, keyCount: key.count, valueCount: 0))
    bytes.appendBytes(key)
    hash &+= entryHash(key: key, value: value)
    byteCount += key.count + value.count
  }

  /// Visits the entries to insert.
  func forEach(_ visit: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Void) {
    bytes.withBytes { bytes in
      for entry in entries {
        visit(bytes.part(entry.start, entry.keyCount), bytes.part(entry.start + entry.keyCount, entry.valueCount))
      }
    }
  }

  /// Pass one of the store.
  func prepare(_ shard: ShardID, _ store: Store, mayUseReserve: Bool) throws(PrepareFailure) {
    try bytes.withBytes { (bytes) throws(PrepareFailure) in
      switch effect {
      case .insertion: try store.prepareInsertSorted(shard, entries, in: bytes, forDelete: mayUseReserve)
      case .deletion: try store.prepareDeleteSorted(shard, entries, in: bytes)
      }
    }
  }

  /// Pass two of the store.
  func apply(_ shard: ShardID, _ store: Store, _ totals: inout ShardTotals) {
    switch effect {
    case .insertion:
      bytes.withBytes { store.insertSorted(shard, entries, in: $0) }
      totals.stateHash &+= hash
      if table != nil { totals.rows += UInt64(count) }
    case .deletion:
      bytes.withBytes { store.deleteSorted(shard, entries, in: $0) }
      totals.stateHash &-= hash
    }
  }
}
