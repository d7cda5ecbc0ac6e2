import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Decodes the rows of one page of a change feed, and finds their large values (Docs/Decisions/0104).
///
/// A change has only the pointers, and may be far older than any snapshot. But chunks never change, and the shards' change index
/// has the changes of chunks like those of any other row. So a value is in one of three places:
///
/// 1. If the change's transaction has written or removed the value, its chunks are in the index at the same timestamp.
/// 2. Otherwise it may still be in the table.
/// 3. If not, a later transaction has deleted it. That change is after the feed's cursor, so the index still has it. It is found by
///    reading the index onwards, which takes time in proportion to the changes during the value's remaining life.
package final class FeedValues {
  private let node: NodeClient
  private let statement: StatementContext
  private let reader = LargeValueReader()
  /// Nil until a change with large values is announced.
  private var readAhead: ChunkReadAhead?
  /// The size of the large values that have been returned.
  package private(set) var byteCount = 0

  private static let retryPause = Nanoseconds.milliseconds(50)

  package init(_ node: NodeClient, _ statement: StatementContext) {
    self.node = node
    self.statement = statement
  }

  /// Announces a change, so that the medium values of many changes are read together if their table still has them.
  package func expect(_ change: RowChange, in layout: TableLayout) {
    for case let row? in [change.before, change.after] where layout.hasPointers(row) {
      if readAhead == nil { readAhead = ChunkReadAhead() }
      readAhead?.expect(valuesOf: row, for: layout.decoder, in: layout)
    }
  }

  /// Returns the rows before and after a change. `snapshot` is set for a row of a snapshot, and `oldKey` if the row had another
  /// key before. Throws `cursor-too-old` or 53200.
  package func rows(of change: RowChange, in layout: TableLayout, snapshot: Timestamp?, oldKey: [UInt8]? = nil) throws
    -> [[Datum]?]
  {
    let versions = [change.before, change.after]
    let key = StateKey.rowPrefix(change.table) + change.key
    let keys: [[UInt8]] = [oldKey.map { StateKey.rowPrefix(change.table) + $0 } ?? key, key]
    var rows = try zip(keys, versions).map { key, row in try row.map { try layout.decodeInline(key: key, row: $0) } }
    let large: [[ValuePointer]] = try versions.map { try $0.map(layout.pointers) ?? [] }
    for side in large.indices {
      for pointer in large[side] {
        guard let position = layout.decoder.index(ofColumn: pointer.column) else { continue }
        node.leaveLane()
        byteCount += pointer.byteCount
        let isKept = large[1 - side].contains(pointer)
        if side == 1, isKept, let value = rows[0]?[position] {
          rows[1]?[position] = value
          continue
        }
        var changedAt = isKept || snapshot != nil ? nil : change.timestamp
        rows[side]?[position] = try reader.values([pointer], of: layout, statement) { keys in
          try chunks(
            keys, changedAt: &changedAt, commit: snapshot == nil ? change.timestamp : nil,
            orAfter: snapshot ?? change.timestamp)
        }[0]
      }
    }
    return rows
  }

  /// Returns consecutive chunks of one value. `changedAt` is a timestamp at which they have probably changed, if one is known.
  private func chunks(_ keys: [[UInt8]], changedAt: inout Timestamp?, commit: Timestamp?, orAfter start: Timestamp)
    throws -> [[UInt8]?]
  {
    var found: [[UInt8]] = []
    if let readAhead, let first = keys.first, readAhead.expects(first) {
      found = try readAhead.chunks(keys, fetch: latest).prefix { $0 != nil }.compactMap { $0 }
    }
    while found.count < keys.count {
      let rest = Array(keys[found.count...])
      var more = try changedAt.map { try indexed(rest, at: $0) } ?? []
      if more.isEmpty { more = try stored(rest) }
      if more.isEmpty, changedAt == nil, let commit {
        // A later change of the same transaction may have removed the value.
        changedAt = commit
        continue
      }
      if more.isEmpty {
        let change = try nextChange(of: rest[0], after: start)
        changedAt = change.timestamp
        more = [change.chunk]
      }
      found += more
    }
    return found
  }

  /// Returns the chunks for as many of the first keys as the table has.
  private func stored(_ keys: [[UInt8]]) throws -> [[UInt8]] { try latest(keys).prefix { $0 != nil }.compactMap { $0 } }

  /// Returns the latest version of each chunk. All are nil if one of their tables has been removed.
  private func latest(_ keys: [[UInt8]]) throws -> [[UInt8]?] {
    try node.retrying {
      do {
        return try node.perform(.getLatest(keys)).rows
      } catch let error as SQLError where error.cause?.code == .tableNotFound {
        return [[UInt8]?](repeating: nil, count: keys.count)
      }
    }
  }

  /// Returns the chunks for some of the first keys, if they have changed at this timestamp.
  private func indexed(_ keys: [[UInt8]], at timestamp: Timestamp) throws -> [[UInt8]] {
    let changes = try send(ChangeRequest(reading: keys, at: timestamp)).changes
    return zip(keys, changes).prefix { key, change in
      key.dropFirst(StateKey.rowPrefixBytes).elementsEqual(change.key) && change.chunk != nil
    }.compactMap { $1.chunk }
  }

  /// Searches the change index for the deletion of a chunk that is no longer in its table.
  private func nextChange(of key: [UInt8], after start: Timestamp) throws -> (chunk: [UInt8], timestamp: Timestamp) {
    let span = ChangeSpan(rows: [key])
    let end = try node.takeTimestamp()
    var after = start
    while after < end {
      let resolved = try send(ChangeRequest(span, .resolve(after: after, through: end))).resolved
      guard resolved > after else {
        // A prepared transaction holds the shard back.
        try node.timer.sleep(Self.retryPause)
        continue
      }
      var next: [UInt8]? = []
      while let from = next {
        let page = try send(ChangeRequest(span, .read(after: after, through: resolved, from: from)))
        for change in page.changes { if let chunk = change.chunk { return (chunk, change.timestamp) } }
        next = page.next
      }
      after = resolved
    }
    throw Problem.cursorTooOld(because: "a table was dropped or rewritten, and its large values were removed")
  }

  /// Repeats a request through elections, until the call's deadline.
  private func send(_ request: ChangeRequest) throws -> ChangeResponse {
    while true {
      try node.checkInterrupt()
      let reply = try node.passToNode(.changes(request))
      guard let problem = reply.problem else {
        let response = try? decode(reply.body) { (reader) throws(DecodeError) in try ChangeResponse(from: &reader) }
        guard let response else { throw Problem(.internalError, "A shard's changes could not be decoded.") }
        return response
      }
      guard problem.retry != .never, problem.code != .draining else { throw problem }
      try node.timer.sleep(Self.retryPause)
    }
  }
}

extension RowChange {
  /// The row of a chunk that was written or deleted.
  fileprivate var chunk: [UInt8]? { after ?? before ?? note }
}
