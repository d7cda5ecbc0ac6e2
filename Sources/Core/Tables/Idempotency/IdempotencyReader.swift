import FSSchema
import FSStore

/// Reads a table's idempotency records in pages, so that the transaction that replaces the table can carry them over.
struct IdempotencyReader {
  let applied: ShardView

  /// Returns the next records of the writes whose first row is in the table, and then those of all slots.
  func records(from position: RecordPosition) throws(PageMissing) -> RecordPage {
    let prefix = StateKey.rowPrefix(StateKey.table(of: position.shardKey))
    var page = RecordPage(records: [], next: nil)
    var count = 0
    var bytes = 0
    let cursor = try applied.cursor()
    for start in [[IdempotencyRecord.rowRecordKind] + prefix.dropFirst(), [IdempotencyRecord.slotRecordKind]] {
      var isOn = try cursor.seek(atOrAfter: start.lexicographicallyPrecedes(position.record) ? position.record : start)
      while isOn, case let (key, value) = try cursor.row(), key.starts(with: start) {
        guard count < TransactionLimits.keysMax, bytes < TransactionLimits.responseBytes / 4 else {
          page.next = RecordPosition(shardKey: position.shardKey, record: Array(key))
          return page
        }
        count += 1
        bytes += key.count + value.count
        if let record = IdempotencyRecord(value), record.until > applied.totals.idempotency.clock {
          let result = RecordedResult(
            key: Array(key), sequence: record.sequence, fingerprint: record.fingerprint,
            ttlMilliseconds: UInt32(clamping: record.until - applied.totals.idempotency.clock), bytesMax: 0,
            reply: record.reply
          )
          // A split leaves all records in both shards.
          if result.firstRow.map({ applied.span.holds($0) }) ?? true { page.records.append(result) }
        }
        isOn = try cursor.next()
      }
    }
    page.next = applied.span.end.isEmpty ? nil : RecordPosition(shardKey: prefix + applied.span.end)
    return page
  }
}
