import FSPrimitives
import FSSchema
import FSStore

/// Validates and applies the rows that a standby receives from the primary datacenter. They arrive as intents, and keep
/// the primary's ETags and idempotency records.
struct ReplicatedRowWriter {
  let area: StagingArea

  private var versions: VersionWriter { VersionWriter(area: area) }
  private var idempotency: IdempotentWrites { IdempotentWrites(area: area) }

  func areValidReplicated(_ writes: [RowWrite]) -> Bool {
    writes.allSatisfy { write in
      guard let table = area.state.table(StateKey.table(of: write.key)), !table.id.isSystem,
        write.key.withBytes({ table.isValidKey($0.rest(StateKey.rowPrefixBytes)) }),
        let encoded = write.row
      else { return false }
      if encoded.withBytes({ ReplicatedRow.plainPut(in: $0).map { table.isValidRow($0.row) } }) == true { return true }
      guard let replicated = encoded.withBytes({ ReplicatedRow($0) }) else { return false }
      guard case .put(let row, _)? = replicated.change else { return true }
      return row.withBytes { table.isValidRow($0) }
    }
  }

  /// Applies a replicated intent of a transaction that has committed at `timestamp`. Returns the size of the old row.
  /// See `VersionWriter.writeLate` for `mayBeStaged`.
  func writeReplicated(
    _ key: UnsafeRawBufferPointer, _ intent: UnsafeRawBufferPointer, mayBeStaged: Bool, at timestamp: Timestamp,
    _ version: Timestamp
  ) throws(PrepareFailure) -> Int {
    if let (row, etag) = ReplicatedRow.plainPut(in: intent) {
      return try versions.writeLate(key, row, etag: etag, mayBeStaged: mayBeStaged, at: timestamp, version)
    }
    guard let replicated = ReplicatedRow(intent) else {
      preconditionFailure("a replicated intent was validated when it was stored")
    }
    for case let record? in replicated.records.map(CarriedRecord.init) {
      let result = record.result(for: Array(key))
      if try idempotency.obstacle(to: result) == nil { try idempotency.remember(result, version) }
    }
    switch replicated.change {
    case .put(let row, let etag)?:
      return try row.withBytes { (row) throws(PrepareFailure) in
        try versions.writeLate(key, row, etag: etag, at: timestamp, version)
      }
    case .delete?: return try versions.writeLate(key, nil, at: timestamp, version)
    case nil: return 0
    }
  }
}
