import FSAPI
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Implements FOR UPDATE and FOR SHARE.
struct RowLocker {
  private let tables: [(scan: Scan, lock: RowLock)]
  private let recheck: [Expression]
  private let evaluator: Evaluator

  init(_ tables: [(scan: Scan, lock: RowLock)], recheck: [Expression], _ evaluator: Evaluator) {
    (self.tables, self.recheck, self.evaluator) = (tables, recheck, evaluator)
  }

  func lock(_ input: Batch) throws -> Batch {
    try tables.reduce(input) { batch, table in
      let (scan, lock) = table
      let keys = evaluator.vector(column: scan.keyColumn, batch).map(\.bytes)
      let layout = try evaluator.context.environment.layout(of: scan.table)
      let latest = try rows(keys, lock, of: scan.table)
      let positions = scan.columns.indices.filter { lock.joinColumns.contains(scan.columns[$0]) }
      if !positions.isEmpty {
        for (key, (seen, row)) in zip(keys, zip(evaluator.vector(column: scan.rowColumn, batch), latest)) {
          if let row, row != seen.bytes {
            try requireEqual(
              positions, try layout.decode(key: key, row: seen.bytes), try layout.decode(key: key, row: row))
          }
        }
      }
      return try evaluator.refresh(batch, with: latest, of: scan, layout, recheck: recheck).batch
    }
  }

  private func requireEqual(_ positions: [Int], _ old: [Datum], _ new: [Datum]) throws {
    guard !positions.allSatisfy({ old[$0].isIdentical(to: new[$0]) }) else { return }
    throw SQLError(
      .serializationFailure, "could not serialize access due to concurrent update",
      detail: "A locked row has changed in a column on which an outer join or a lateral item depends.")
  }

  /// Returns nil for a row that is gone or was skipped.
  private func rows(_ keys: [[UInt8]], _ lock: RowLock, of table: TableDescriptor) throws -> [[UInt8]?] {
    let request = SessionLock(lock.isExclusive ? .update : .share, waits: lock.waiting == .waits)
    do { return try evaluator.context.environment.storage.lock(keys, request) } catch let error as SQLError
      where error.state == .lockNotAvailable && lock.waiting != .waits
    {
      guard lock.waiting == .skips else {
        throw SQLError(.lockNotAvailable, "could not obtain lock on row in relation \"\(table.name)\"")
      }
      return keys.count == 1 ? [nil] : try keys.flatMap { try rows([$0], lock, of: table) }
    }
  }
}

extension Evaluator {
  /// Replaces a table's columns with the latest versions of its rows, which have just been locked. Drops the rows that are gone,
  /// and those that have changed since the snapshot and no longer satisfy the conditions. Also returns each row's values.
  func refresh(_ input: Batch, with latest: [[UInt8]?], of scan: Scan, _ layout: TableLayout, recheck: [Expression])
    throws -> (batch: Batch, values: [[Datum]])
  {
    let existing = latest.indices.filter { latest[$0] != nil }
    var batch = existing.count == input.count ? input : input.selecting(existing)
    guard batch.count > 0 else { return (batch, []) }
    let (rows, seen) = (latest.compactMap(\.self), vector(column: scan.rowColumn, batch))
    let values = try zip(vector(column: scan.keyColumn, batch), rows).map { try layout.decode(key: $0.bytes, row: $1) }
    for (position, column) in scan.columns.enumerated() where batch[column] != nil {
      batch[column] = values.map { $0[position] }
    }
    let changed = rows.indices.filter { rows[$0] != seen[$0].bytes }
    guard !changed.isEmpty else { return (batch, values) }
    let rejected = Set(changed).subtracting(try matches(recheck, in: batch.selecting(changed)).map { changed[$0] })
    let kept = rows.indices.filter { !rejected.contains($0) }
    return (batch.selecting(kept), kept.map { values[$0] })
  }
}
