import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// The result of a `ChangeRequest` that is not a write.
package enum ChangeOutcome: Equatable {
  case response(ChangeResponse)
  /// The index or the MVCC history does not reach back far enough.
  case tooOld
  /// A prepared transaction is in the way. Retry shortly.
  case blocked
}

/// Executes the reads of change feeds. A read that has made enough progress returns that much when it misses a page.
struct ChangeIndexReader {
  let applied: ShardView

  /// A round that has missed a page ends there once it has read this many leaves. A shorter one waits, and reads them again.
  private static var repeatedLeavesMax: Int { 16 }

  private var locks: TableLockLookup { TableLockLookup(applied: applied) }
  private var transactions: TransactionLookup { TransactionLookup(applied: applied) }

  /// Executes a request whose span is the result of `covering`, or the catalog. The state must be complete through
  /// `request.readTimestamp`. Throws if a page has to be loaded first.
  func read(_ request: ChangeRequest) throws(PageMissing) -> ChangeOutcome {
    switch request.action {
    case .resolve(let after, let through) where applied.catalog.isSystemCatalog:
      return .response(try marks(after: after, through: through, request))
    case .resolve(let after, let through):
      return hasChanges(after: after) ? .response(try resolve(after: after, through: through, request)) : .tooOld
    case .read(let after, let through, let from):
      guard hasChanges(after: after) else { return .tooOld }
      let start = from.isEmpty ? ChangeKey.start(of: after + 1) : from
      return .response(try page(from: start, through, request))
    case .scan(let timestamp): return try scan(at: timestamp, request)
    case .measure(let after):
      var response = ChangeResponse(covered: request.span)
      response.bytes = try bytes(after: after)
      return .response(response)
    case .findOverwrite(let after, let through):
      guard applied.state.canRead(at: after) else { return .tooOld }
      var response = ChangeResponse(covered: request.span)
      if after < through, let version = try firstOverwrite(after: after), version <= through {
        response.first = version
      }
      return .response(response)
    case .start: preconditionFailure("writes are applied, not read")
    }
  }

  /// The retained versions are ordered by the commands that have superseded them.
  private func firstOverwrite(after timestamp: Timestamp) throws(PageMissing) -> Timestamp? {
    let cursor = try applied.cursor()
    guard try cursor.seek(atOrAfter: HistoryKey.retained(timestamp + 1, 0)) else { return nil }
    return HistoryKey.version(try cursor.key(), of: HistoryKey.retainedKind)
  }

  private func bytes(after timestamp: Timestamp) throws(PageMissing) -> UInt64 {
    let index = applied.totals.changes
    guard timestamp > index.completeAfter || index.isTrimming else { return index.bytes }
    let estimate = try withBytes(ChangeKey.start(of: timestamp + 1), [ChangeKey.kind + 1]) {
      (start, end) throws(PageMissing) in try applied.store.estimatedBytes(applied.shard, from: start, to: end)
    }
    return min(estimate, index.bytes)
  }

  private func hasChanges(after timestamp: Timestamp) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.trimmedChangesSkipped.isPlanted { return true }
    #endif
    return applied.totals.changes.isCapturing && timestamp >= applied.totals.changes.completeAfter
  }

  private func resolve(after: Timestamp, through: Timestamp, _ request: ChangeRequest)
    throws(PageMissing) -> ChangeResponse
  {
    var response = ChangeResponse(covered: request.span)
    response.resolved = through
    for participant in try transactions.participants() where participant.blocksRead(at: through) {
      #if PLANTED_BUGS
        if PlantedBug.resolvedPassesPrepared.isPlanted { break }
      #endif
      guard let earliest = participant.committedAt ?? participant.preparedAt else { continue }
      response.resolved = min(response.resolved, Timestamp(earliest.rawValue - 1))
    }
    // A feed passes a table's replacement only once it knows of the drop, and then no longer asks for that table.
    for table in request.span.tables {
      guard let replaced = try locks.replacementTime(of: table) else { continue }
      response.resolved = min(response.resolved, Timestamp(replaced.rawValue - 1))
    }
    guard applied.totals.changes.bytes > 0 else { return response }
    var count = 0
    var leaves = 0
    var last = after
    do throws(PageMissing) {
      let cursor = try applied.store.cursor(applied.shard)
      var isOn = try ChangeKey.start(of: after + 1).withBytes { (start) throws(PageMissing) in
        try cursor.seek(atOrAfter: start)
      }
      while count < request.entriesMax {
        guard isOn else { return response }
        let run = try cursor.run(forward: true, bound: nil)
        for index in 0..<min(run.count, request.entriesMax - count) {
          guard let timestamp = ChangeKey.timestamp(of: run[index].key), timestamp <= response.resolved else {
            return response
          }
          response.first = response.first ?? timestamp
          count += 1
          last = timestamp
        }
        leaves += 1
        if count < request.entriesMax { isOn = try cursor.skip(run) }
      }
    } catch {
      guard count > request.entriesMax / 8 || leaves >= Self.repeatedLeavesMax else { throw error }
    }
    response.resolved = last
    return response
  }

  private func marks(after: Timestamp, through: Timestamp, _ request: ChangeRequest)
    throws(PageMissing) -> ChangeResponse
  {
    var response = ChangeResponse(covered: request.span)
    response.resolved = through
    let cursor = try applied.cursor()
    var isOn = try cursor.seek(atOrAfter: ChangeKey.start(of: after + 1))
    while isOn, let timestamp = ChangeKey.timestamp(of: try cursor.key()) {
      response.marks.append(TimeMark(timestamp, DateTime(microseconds: try cursor.value().littleEndian(0))))
      if response.marks.count > request.entriesMax / 8 { response.resolved = min(through, timestamp) }
      guard timestamp < response.resolved else { break }
      isOn = try cursor.next()
    }
    return response
  }

  private func page(from start: [UInt8], _ through: Timestamp, _ request: ChangeRequest)
    throws(PageMissing) -> ChangeResponse
  {
    var response = ChangeResponse(covered: request.span)
    // The change that is being read, the common prefix of its entries, and the number of changes before it.
    var current = RowChange?.none
    var position = [UInt8]()
    var count = -1
    var bytes = 0
    do throws(PageMissing) {
      let cursor = try applied.cursor()
      var isOn = try cursor.seek(atOrAfter: start)
      while isOn, case let key = try cursor.key(), let timestamp = ChangeKey.timestamp(of: key), timestamp <= through {
        let side = ChangeKey.Side(rawValue: key[key.count - 1])
        if !key.dropLast().elementsEqual(position) {
          if let change = current.take() { response.changes.append(change) }
          position = Array(key.dropLast())
          count += 1
          guard count < request.entriesMax, bytes < request.bytesMax else {
            response.next = position
            return response
          }
          if case let row = ChangeKey.row(of: key), request.span.contains(row) {
            current = RowChange(table: row.table, key: Array(row.key), timestamp: timestamp)
          }
        }
        if current != nil {
          let value = try cursor.value()
          switch side {
          case .after?: current?.after = Array(value)
          case .record?: current?.record = Array(value)
          case .note?: current?.note = Array(value)
          default:
            current?.before = Array(StoredValue.row(value))
            current?.beforeETag = StoredValue.etag(value)
          }
          bytes += position.count + value.count
        }
        isOn = try cursor.next()
      }
    } catch {
      guard count > 0 else { throw error }
      response.next = position
      return response
    }
    if let current { response.changes.append(current) }
    return response
  }

  private func scan(at timestamp: Timestamp, _ request: ChangeRequest) throws(PageMissing) -> ChangeOutcome {
    let table = request.span.tables[0]
    let wanted = request.span
    guard !applied.state.isShared || applied.state.hosts(table), applied.state.canRead(at: timestamp) else {
      return .tooOld
    }
    if let replaced = try locks.replacementTime(of: table), replaced <= timestamp { return .tooOld }
    let prefix = StateKey.rowPrefix(table)
    let range = KeyRange(
      lower: prefix + wanted.start, upper: wanted.end.isEmpty ? StateKey.rowsEnd(of: table) : prefix + wanted.end)
    guard try transactions.blocker(in: range, at: timestamp) == nil else { return .blocked }
    var response = ChangeResponse(covered: wanted)
    let covered = try applied.snapshot(at: timestamp).visitRows(
      in: range, limit: request.entriesMax, bytesMax: request.bytesMax
    ) { key, value in
      response.changes.append(
        RowChange(
          table: table, key: Array(key.rest(prefix.count)), timestamp: StoredValue.version(value),
          after: Array(StoredValue.row(value))))
      response.changes[response.changes.count - 1].etag = StoredValue.etag(value)
    }
    if covered.upper != range.upper { response.covered.end = Array(covered.upper.dropFirst(prefix.count)) }
    return .response(response)
  }
}
