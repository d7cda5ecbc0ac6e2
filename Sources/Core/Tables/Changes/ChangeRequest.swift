import FSEncoding
import FSPrimitives
import FSSchema

/// A part of the key space: all rows of several tables, or a range of one table.
package struct ChangeSpan: Equatable, Sendable {
  /// Sorted. Empty for the catalog.
  package var tables: [TableID]
  /// Encoded keys, as in `ShardSpan`. Both are empty unless there is one table.
  package var start: [UInt8]
  package var end: [UInt8]

  package init(_ tables: [TableID], start: [UInt8] = [], end: [UInt8] = []) {
    (self.tables, self.start, self.end) = (tables, start, end)
  }

  /// Creates the span from the first through the last of some ascending state keys of one table.
  package init(rows keys: [[UInt8]]) {
    self.init(
      [StateKey.table(of: keys[0])], start: Array(keys[0].dropFirst(StateKey.rowPrefixBytes)),
      end: Array(keys[keys.count - 1].dropFirst(StateKey.rowPrefixBytes)) + [0])
  }

  /// Returns what is left of this span after the first part of it, `covered`.
  package func subtracting(_ covered: ChangeSpan) -> [ChangeSpan] {
    let served = Set(covered.tables)
    let others = tables.filter { !served.contains($0) }
    return (covered.end == end ? [] : [ChangeSpan(covered.tables, start: covered.end, end: end)])
      + (others.isEmpty ? [] : [ChangeSpan(others)])
  }

  func contains(_ row: (table: TableID, key: UnsafeRawBufferPointer)) -> Bool {
    let index = tables.partition { $0 >= row.table }
    return index < tables.count && tables[index] == row.table && !row.key.lexicographicallyPrecedes(start)
      && (end.isEmpty || row.key.lexicographicallyPrecedes(end))
  }
}

/// A request of a change feed to a shard's leader.
///
/// It is addressed by key and not by shard, so it follows splits, merges and detaches. The shard that has the start of the
/// span handles the part that it owns, and the sender continues with the rest.
package struct ChangeRequest: Equatable, Sendable {
  package enum Action: Equatable, Sendable {
    /// Makes the shard capture changes for a subscription that was created at this timestamp.
    case start(Timestamp)
    /// Asks how far the changes after a timestamp are final. The catalog also returns its time marks.
    case resolve(after: Timestamp, through: Timestamp)
    /// Reads the changes in a range of timestamps that is resolved. `from` is empty, or the previous page's `next`.
    case read(after: Timestamp, through: Timestamp, from: [UInt8])
    /// Reads the first rows of the span, as of a timestamp. The span has one table.
    case scan(at: Timestamp)
    /// Estimates the size of the whole shard's changes after a timestamp.
    case measure(after: Timestamp)
    /// Finds the whole shard's first command in a range of timestamps that has replaced or deleted a row. It reads only the MVCC
    /// history, and so needs no subscription. It needs cluster version 4.
    case findOverwrite(after: Timestamp, through: Timestamp)
  }

  package var span: ChangeSpan
  package var action: Action
  /// The most entries to examine. A page also ends after the change that takes it beyond `bytesMax`.
  package var entriesMax: Int
  package var bytesMax: Int

  package static let entriesLimit = 10_000
  package static let bytesLimit = 1 << 20

  package init(_ span: ChangeSpan, _ action: Action, entriesMax: Int = entriesLimit, bytesMax: Int = bytesLimit) {
    (self.span, self.action, self.entriesMax, self.bytesMax) = (span, action, entriesMax, bytesMax)
  }

  /// Creates a request for the changes of ascending rows of one table at one timestamp. The keys are state keys.
  package init(reading keys: [[UInt8]], at timestamp: Timestamp) {
    let start = keys[0].withBytes { ChangeKey.key(timestamp, $0, .before) }
    self.init(
      ChangeSpan(rows: keys), .read(after: Timestamp(timestamp.rawValue - 1), through: timestamp, from: start),
      entriesMax: keys.count)
  }

  /// Returns the row at which a `read` continues, and the position after all changes of that table at the same timestamp.
  /// Returns nil for the position of a first page.
  package static func row(at position: [UInt8]) -> (table: TableID, key: [UInt8], endOfTable: [UInt8])? {
    let keyStart = ChangeKey.prefixBytes + MemoryLayout<UInt32>.size
    guard position.count > keyStart else { return nil }
    let table = TableID(position.withBytes { $0.bigEndian(ChangeKey.prefixBytes) })
    return (table, Array(position[keyStart...]), prefixEnd(Array(position[..<keyStart])))
  }

  package var isWrite: Bool { if case .start = action { true } else { false } }

  /// The timestamp through which the shard's state must be complete before the request runs.
  package var readTimestamp: Timestamp? {
    switch action {
    case .start, .measure: nil
    case .resolve(_, let timestamp), .read(_, let timestamp, _), .scan(let timestamp), .findOverwrite(_, let timestamp):
      timestamp
    }
  }
}

/// A shard's response to a `ChangeRequest`. Each action sets only some of the fields.
package struct ChangeResponse: Equatable, Sendable {
  /// The part of the request's span that the response is about.
  package var covered: ChangeSpan
  /// For `resolve`: no change up to this timestamp can appear later. It may be lower than necessary, to keep the changes
  /// before it few.
  package var resolved = Timestamp.zero
  /// For `resolve`: the shard has no change between the request's `after` and this timestamp; nil if it has none at all.
  /// For `findOverwrite`: the version of that command, or nil if there is none.
  package var first: Timestamp?
  /// For `resolve` in the system shard: the version of the catalog, and the marks through the first one that is not
  /// earlier than `resolved`.
  package var catalogVersion = Timestamp.zero
  package var marks: [TimeMark] = []
  /// For `read` and `scan`. A scanned row has its own version as the timestamp.
  package var changes: [RowChange] = []
  /// For `read`: where the next page of `covered` starts, or nil after the last one.
  package var next: [UInt8]?
  /// For `measure`.
  package var bytes: UInt64?

  package init(covered: ChangeSpan) { self.covered = covered }
}

// MARK: Wire format

extension ChangeSpan {
  package func encode(into writer: inout ByteWriter) {
    writer.writeList(tables) { $0.write($1.rawValue) }
    writer.writeSized(start)
    writer.writeSized(end)
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    tables = try reader.readList(0...TableCapacity.storedTablesMax) { (reader) throws(DecodeError) in
      TableID(try reader.read())
    }
    start = Array(try reader.readSized(limit: TableLimits.keyBytesMax + 1))
    end = Array(try reader.readSized(limit: TableLimits.keyBytesMax + 1))
    guard zip(tables, tables.dropFirst()).allSatisfy(<), tables.first?.isSystem != true,
      tables.count == 1 || start.isEmpty && end.isEmpty
    else { throw .invalid("an invalid span of a change feed") }
  }
}

extension ChangeRequest {
  package func encode(into writer: inout ByteWriter) {
    span.encode(into: &writer)
    writer.write(UInt32(entriesMax))
    writer.write(UInt32(bytesMax))
    func write(_ tag: UInt8, _ timestamps: Timestamp...) {
      writer.write(tag)
      for timestamp in timestamps { writer.write(timestamp.rawValue) }
    }
    switch action {
    case .start(let created): write(1, created)
    case .resolve(let after, let through): write(2, after, through)
    case .read(let after, let through, let from):
      write(3, after, through)
      writer.writeSized(from)
    case .scan(let timestamp): write(4, timestamp)
    case .measure(let after): write(5, after)
    case .findOverwrite(let after, let through): write(6, after, through)
    }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    span = try ChangeSpan(from: &reader)
    (entriesMax, bytesMax) = (Int(try reader.read(UInt32.self)), Int(try reader.read(UInt32.self)))
    let (tag, first) = (try reader.read(UInt8.self), try reader.readTimestamp() ?? .zero)
    switch tag {
    case 1: action = .start(first)
    case 2: action = .resolve(after: first, through: try reader.readTimestamp() ?? .zero)
    case 3:
      action = .read(
        after: first, through: try reader.readTimestamp() ?? .zero,
        from: Array(try reader.readSized(limit: ChangeKey.bytesMax)))
    case 4 where span.tables.count == 1: action = .scan(at: first)
    case 5: action = .measure(after: first)
    case 6: action = .findOverwrite(after: first, through: try reader.readTimestamp() ?? .zero)
    default: throw .invalid("an unknown request of a change feed")
    }
    guard (1...Self.entriesLimit).contains(entriesMax), (1...Self.bytesLimit).contains(bytesMax),
      tag == 2 || !span.tables.isEmpty
    else { throw .invalid("an invalid request of a change feed") }
  }
}

extension ChangeResponse {
  /// Takes the place of the flag that says whether a record follows.
  private static var noteTag: UInt8 { 2 }

  package var encoded: [UInt8] {
    var writer = ByteWriter()
    covered.encode(into: &writer)
    for timestamp in [resolved, first, catalogVersion] { writer.writeTimestamp(timestamp) }
    writer.writeList(marks) { $1.encode(into: &$0) }
    writer.writeList(changes) { writer, change in
      writer.write(change.table.rawValue)
      writer.writeSized(change.key)
      writer.writeTimestamp(change.timestamp)
      for row in [change.before, change.after] { writer.writeRow(row) }
      if let note = change.note {
        writer.write(Self.noteTag)
        writer.writeSized(note)
      } else {
        writer.writeRow(change.record)
      }
      for etag in [change.beforeETag, change.etag] { writer.writeTimestamp(etag) }
    }
    writer.writeSized(next ?? [])
    if let bytes { writer.writeVarint(bytes) }
    return writer.bytes
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    self.init(covered: try ChangeSpan(from: &reader))
    (resolved, first) = (try reader.readTimestamp() ?? .zero, try reader.readTimestamp())
    catalogVersion = try reader.readTimestamp() ?? .zero
    marks = try reader.readList(0...ChangeRequest.entriesLimit + 1, TimeMark.init(from:))
    changes = try reader.readList(0...ChangeRequest.entriesLimit) { (reader) throws(DecodeError) in
      var change = RowChange(
        table: TableID(try reader.read()), key: Array(try reader.readSized(limit: TableLimits.keyBytesMax)),
        timestamp: try reader.readTimestamp() ?? .zero, before: try reader.readRow(), after: try reader.readRow())
      switch try reader.read(UInt8.self) {
      case 0: break
      case 1: change.record = Array(try reader.readSized(limit: ReplicatedRow.bytesMax))
      case Self.noteTag: change.note = Array(try reader.readSized(limit: TableLimits.rowBytesMax))
      default: throw .invalid("an unknown addition to a change")
      }
      (change.beforeETag, change.etag) = (try reader.readTimestamp() ?? .zero, try reader.readTimestamp() ?? .zero)
      return change
    }
    let next = try reader.readSized(limit: ChangeKey.bytesMax)
    self.next = next.isEmpty ? nil : Array(next)
    if !reader.isAtEnd { bytes = try reader.readVarint() }
  }
}
