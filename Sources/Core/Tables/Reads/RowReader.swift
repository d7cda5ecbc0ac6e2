import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

// Reads of the latest state or of a snapshot. A read that misses a page runs again once the page is loaded, and keeps
// the output it has produced so far. If the shard changed in the meantime, a scan ends its page after the completed
// rows and reports the timestamp at which it began; the client continues from the cursor. Each page is therefore
// consistent at one timestamp, and a long scan of uncached data makes progress under any write load. A lookup has no
// cursor, so it continues as a snapshot read at that timestamp. So does a scan that has yielded to other work.

/// The progress of one read across page misses. Start with a new value and pass it to every attempt of that read.
package struct ReadProgress: Sendable {
  /// The number of completed rows.
  fileprivate var rows = 0
  /// For scans, the state key of the last completed row or of a later skipped key. The table id is recorded too,
  /// because another table may take over the name between attempts.
  fileprivate var last = ReusableArray<UInt8>()
  fileprivate var table: TableID?
  fileprivate var epoch: UInt64 = 0
  /// The offsets in the buffer where the response starts and where its completed part ends. `start` is nil before the
  /// first attempt.
  fileprivate var start: Int?
  fileprivate var end = 0
  /// `AppliedState.changes` at the first attempt.
  fileprivate var changes: UInt64 = 0
  /// Whether a scan has stopped only to let other work run.
  fileprivate var hasYielded = false
  /// The latest version at the first attempt. The rows are as of this timestamp, unless the read names a snapshot.
  package fileprivate(set) var timestamp = Timestamp.zero

  package init() {}

  fileprivate mutating func restart(at start: Int, _ table: TableID, _ changes: UInt64, _ latestVersion: Timestamp) {
    self = ReadProgress()
    self.start = start
    self.table = table
    self.changes = changes
    timestamp = latestVersion
    end = start
  }

  fileprivate mutating func completed(_ out: [UInt8]) {
    rows += 1
    end = out.count
  }
}

/// Executes gets, lookups and scans outside transactions. The state of a read is in the caller's `ReadProgress`.
struct RowReader {
  let applied: ShardView

  private var locks: TableLockLookup { TableLockLookup(applied: applied) }
  private var transactions: TransactionLookup { TransactionLookup(applied: applied) }

  /// Executes one read (see `ReadWriter`) and appends its rows to `out`. If it throws, load the page and call it again with
  /// the same `progress` and an unmodified `out`. If the read does not succeed, `out` is restored. `latestVersion` is
  /// the version of the last applied command.
  ///
  /// A scan prints at most `bytesMax` bytes, but always at least one row. A larger lookup returns `.overBudget`. A row
  /// that is stored in more than `rowBytesMax` bytes is not printed: it ends the page of a scan, and gives
  /// `.rowTooLong` if it is the page's first row or belongs to a get or a lookup. Once a scan has read
  /// `stepBytes` of stored rows in one call, it throws `PageMissing.yield`.
  func read(
    _ request: UnsafeRawBufferPointer, latestVersion: Timestamp, progress: inout ReadProgress,
    bytesMax: Int, rowBytesMax: Int, stepBytes: Int, into out: inout [UInt8]
  ) throws(PageMissing) -> ReadOutcome {
    var view: ReadView
    do throws(DecodeError) { view = try ReadView(request) } catch { return .malformed }
    let start = progress.start ?? out.count
    if progress.rows > 0, view.kind == .lookup || progress.hasYielded, view.snapshot == nil,
      progress.changes != applied.state.changes,
      progress.epoch == applied.span.epoch, rejection(of: progress.timestamp, latestVersion) == nil
    {
      view.snapshot = progress.timestamp
    }
    let isStale = progress.start != nil && view.snapshot == nil && progress.changes != applied.state.changes
    // One response must not mix rows from different timestamps.
    let isDifferentSource = progress.table != view.table || progress.epoch != applied.span.epoch
    let endsHere = isStale && view.kind == .scan && progress.rows > 0 && !isDifferentSource
    if isDifferentSource || isStale && !endsHere {
      progress.restart(at: start, view.table, applied.state.changes, latestVersion)
    }
    progress.epoch = applied.span.epoch
    out.removeLast(out.count - progress.end)
    let limits = PageLimits(
      bytesMax: min(bytesMax, TableLimits.pageBytesMax), rowBytesMax: rowBytesMax, stepBytes: stepBytes,
      endsHere: endsHere)
    let outcome = try execute(view, latestVersion, limits, &progress, &out)
    if !outcome.isSuccess { out.removeLast(out.count - start) }
    return outcome
  }

  private func execute(
    _ view: ReadView, _ latestVersion: Timestamp, _ limits: PageLimits, _ progress: inout ReadProgress,
    _ out: inout [UInt8]
  ) throws(PageMissing) -> ReadOutcome {
    if !applied.span.isPristine, !holds(view) { return .wrongShard }
    if let rejection = rejection(of: view.snapshot, latestVersion) { return rejection }
    guard let table = applied.catalog.table(view.table) else { return .tableNotFound }
    guard table.schema == view.schema else { return .schemaChanged }
    guard let read = TableRead(view, table, applied) else { return .malformed }
    if applied.totals.transactions.participants > 0 {
      if try locks.isSealed(view.table) { return .tableNotFound }
      if view.kind != .lookup, let other = try blocker(of: view) { return .blocked(by: other.id.begin) }
    }
    switch view.kind {
    case .get: return try read.get(bytesMax: limits.rowBytesMax, &out)
    case .lookup: return try read.lookup(limits, transactions, &progress, &out)
    case .scan: return try read.scan(in: applied.span, limits, &progress, &out)
    }
  }

  /// Whether this shard holds all of the read's keys, or the start of its scan. A malformed read is rejected later.
  private func holds(_ view: ReadView) -> Bool {
    if view.kind == .scan { return view.range?.beginning.isIn(applied.span) ?? true }
    var keys = view.keys
    while let key = keys.next() { if !applied.span.holds(key.dropFirst(StateKey.rowPrefixBytes)) { return false } }
    return true
  }

  /// Returns a prepared transaction whose outcome a get or a scan depends on. A lookup checks each key when it reads that key, so
  /// that a retry does not check them all again.
  @inline(never) private func blocker(of view: ReadView) throws(PageMissing) -> Participant? {
    if let range = view.range { return try transactions.blocker(in: range, at: view.snapshot) }
    var keys = view.keys
    guard let key = keys.next(), let other = try transactions.writer(of: key) else { return nil }
    return other.blocksRead(at: view.snapshot) ? other : nil
  }

  /// Returns an error outcome unless `snapshot` lies between the horizon and the latest version.
  private func rejection(of snapshot: Timestamp?, _ latestVersion: Timestamp) -> ReadOutcome? {
    guard let snapshot, snapshot != latestVersion else { return nil }
    if snapshot > latestVersion { return .snapshotInFuture(latestVersion: latestVersion) }
    let horizon = applied.totals.history.isRetained ? applied.totals.history.horizon : latestVersion
    return snapshot < horizon ? .snapshotTooOld(horizon: horizon) : nil
  }
}

/// The size limits for one response.
private struct PageLimits {
  let bytesMax: Int
  let rowBytesMax: Int
  let stepBytes: Int
  /// Whether the page must end after the rows already printed.
  let endsHere: Bool
}

/// The decoded header of a read. It borrows the request's bytes.
struct ReadView {
  var kind: ReadKind
  var isTyped: Bool
  var table: TableID
  var schema: UInt32
  /// Column ids; nil for all columns.
  var columns: [UInt16]?
  /// Nil for the latest version.
  var snapshot: Timestamp?
  /// The bytes after the header.
  var rest: ByteReader

  init(_ bytes: UnsafeRawBufferPointer) throws(DecodeError) {
    var reader = ByteReader(bytes)
    let format = try reader.read(UInt8.self)
    let tag = try reader.read(UInt8.self)
    guard format == ReadFormat.version, let kind = ReadKind(rawValue: tag & ~ReadFormat.typed) else {
      throw .invalid("an unknown read format")
    }
    self.kind = kind
    isTyped = tag & ReadFormat.typed != 0
    table = TableID(try reader.read())
    schema = try reader.read()
    let count: UInt16 = try reader.read()
    if count != ReadFormat.allColumns {
      var ids: [UInt16] = []
      for _ in 0..<count { ids.append(try reader.read()) }
      columns = ids
    }
    let version: UInt64 = try reader.read()
    if version != ReadFormat.latestVersion { snapshot = Timestamp(version) }
    rest = reader
  }

  /// Iterates over the keys of a get or a lookup, up to the first malformed one.
  struct Keys {
    var reader: ByteReader

    mutating func next() -> UnsafeRawBufferPointer? {
      do throws(DecodeError) { return try reader.readBytes(Int(try reader.read(UInt16.self))) } catch { return nil }
    }
  }

  var keys: Keys {
    var reader = rest
    if kind == .lookup { _ = try? reader.read(UInt16.self) }
    return Keys(reader: reader)
  }

  /// The range of a scan; nil for other reads and malformed ones.
  var range: KeyRange? {
    var keys = Keys(reader: rest)
    guard kind == .scan, let flags = try? keys.reader.read(UInt8.self), (try? keys.reader.read(UInt32.self)) != nil,
      let lower = keys.next(), let upper = keys.next()
    else { return nil }
    return KeyRange(lower: Array(lower), upper: Array(upper), isDescending: flags & ReadFormat.descending != 0)
  }
}

/// One read of one table.
private struct TableRead {
  let reader: ByteReader
  let printer: ResponsePrinter
  let shard: ShardID
  let store: Store
  let snapshot: Snapshot?

  private var table: Table { printer.table }

  init?(_ view: ReadView, _ table: Table, _ applied: ShardView) {
    reader = view.rest
    snapshot = view.snapshot.map { applied.snapshot(at: $0) }
    shard = applied.shard
    store = applied.store
    let columns = view.columns?.compactMap { table.column(id: $0) }
    guard columns?.count == view.columns?.count else { return nil }
    printer = ResponsePrinter(table: table, columns: columns, format: view.isTyped ? .typed : .json)
  }

  func get(bytesMax: Int, _ out: inout [UInt8]) throws(PageMissing) -> ReadOutcome {
    var reader = reader
    guard let key = sized(&reader), reader.isAtEnd, isKey(key) else { return .malformed }
    switch try value(key, bytesMax: bytesMax) {
    case nil: return .rowNotFound
    case .tooLong(let bytes): return .rowTooLong(bytes: bytes)
    case .value(let value):
      // This is usually enough to avoid growing the buffer repeatedly.
      out.reserveCapacity(out.count + 2 * table.jsonBytesEstimate(key: key, row: value))
      print(key, value, &out)
      return .row(StoredValue.etag(value))
    }
  }

  @inline(__always) private func value(_ key: UnsafeRawBufferPointer, bytesMax: Int) throws(PageMissing)
    -> BoundedValue?
  {
    let latest = try store.get(shard, key, bytesMax: bytesMax)
    guard let snapshot else { return latest }
    // The search for an older version starts by copying the latest one.
    if case .tooLong = latest { return latest }
    return try snapshot.value(key).map { $0.count > bytesMax ? .tooLong(bytes: $0.count) : .value($0) }
  }

  func lookup(
    _ limits: PageLimits, _ transactions: TransactionLookup, _ progress: inout ReadProgress, _ out: inout [UInt8]
  ) throws(PageMissing) -> ReadOutcome {
    var reader = reader
    guard let count = number(&reader, UInt16.self) else { return .malformed }
    let mayMeetIntents = transactions.applied.totals.transactions.participants > 0
    let start = progress.start ?? 0
    if progress.rows == 0 { printer.openList(&out) }
    for i in 0..<Int(count) {
      guard let key = sized(&reader), isKey(key) else { return .malformed }
      if i < progress.rows { continue }
      let found: BoundedValue?
      do throws(PageMissing) {
        if mayMeetIntents, let other = try transactions.writer(of: key), other.blocksRead(at: snapshot?.version) {
          return .blocked(by: other.id.begin)
        }
        found = try value(key, bytesMax: limits.rowBytesMax)
      } catch {
        noteMisses(ahead: reader)
        throw error
      }
      if i > 0 { printer.separate(&out) }
      switch found {
      case nil: printer.appendMissing(to: &out)
      case .tooLong(let bytes): return .rowTooLong(bytes: bytes)
      case .value(let value): print(key, value, &out)
      }
      if out.count - start > TableLimits.pageBytesMax { return .tooLarge }
      if out.count - start > limits.bytesMax { return .overBudget }
      progress.completed(out)
    }
    guard reader.isAtEnd else { return .malformed }
    printer.closeList(cursor: nil, &out)
    return .rows(cursor: nil)
  }

  /// Requests the pages of the following keys along with the missing page, because a disk reads many pages almost as
  /// fast as one.
  private func noteMisses(ahead rest: ByteReader) {
    var rest = rest
    var left = TableLimits.keysAheadMax
    while left > 0, let key = sized(&rest), isKey(key), store.noteReadAhead(shard, key) { left -= 1 }
  }

  func scan(
    in span: ShardSpan, _ limits: PageLimits, _ progress: inout ReadProgress, _ out: inout [UInt8]
  ) throws(PageMissing) -> ReadOutcome {
    var reader = reader
    guard let flags = number(&reader, UInt8.self), let limit = number(&reader, UInt32.self),
      let lower = sized(&reader), let upper = sized(&reader), reader.isAtEnd,
      isBound(lower), isBound(upper) || upper.elementsEqual(prefixEnd(StateKey.rowPrefix(table.id))),
      limit >= 1, limit <= TableLimits.scanRowsMax
    else { return .malformed }
    var range = KeyRange(table, isDescending: flags & ReadFormat.descending != 0)
    range.lower = Array(lower)
    range.upper = Array(upper)
    let (here, beyond) = range.divided(by: span)
    var printer = printer
    if flags & ReadFormat.lines != 0 { printer.format = .lines }
    let page = ScanPage(
      printer: printer, range: here, whole: range, beyond: beyond,
      limit: Int(limit), bytesMax: limits.bytesMax, rowBytesMax: limits.rowBytesMax, stepBytes: limits.stepBytes,
      store: store)
    if limits.endsHere { return .rows(cursor: page.end(progress, &out)) }
    do throws(PageMissing) {
      guard let snapshot else { return try page.fill(try TreeCursor(shard, store), &progress, &out) }
      let cursor = try SnapshotCursor(snapshot, from: here.lower, to: here.upper, keysMax: TableLimits.skippedKeysMax)
      return try page.fill(cursor, &progress, &out)
    } catch {
      if !error.isYield { page.noteReadAhead(after: progress, in: shard) }
      throw error
    }
  }

  private func print(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, _ out: inout [UInt8]) {
    printer.append(key: key, row: StoredValue.row(value), to: &out)
  }

  private func isBound(_ key: UnsafeRawBufferPointer) -> Bool {
    key.count <= StateKey.bytesMax + 1 && StateKey.hasRowPrefix(key, table.id)
  }

  private func isKey(_ key: UnsafeRawBufferPointer) -> Bool {
    isBound(key) && table.isValidKey(key.rest(StateKey.rowPrefixBytes))
  }

  private func sized(_ reader: inout ByteReader) -> UnsafeRawBufferPointer? {
    do throws(DecodeError) { return try reader.readBytes(Int(try reader.read(UInt16.self))) } catch { return nil }
  }

  private func number<T: FixedWidthInteger>(_ reader: inout ByteReader, _: T.Type) -> T? {
    do throws(DecodeError) { return try reader.read() } catch { return nil }
  }
}

/// One page of a scan.
private struct ScanPage {
  let printer: ResponsePrinter
  /// This shard's part of the scan, the whole scan, and the part in other shards.
  let range: KeyRange
  let whole: KeyRange
  let beyond: KeyRange?
  let limit: Int
  let bytesMax: Int
  let rowBytesMax: Int
  let stepBytes: Int
  let store: Store

  /// A scan reads ahead one page for this many rows that it still wants, and at most `pagesAheadMax`.
  private static let rowsPerPageAhead = 32
  private static let pagesAheadMax = 16

  /// After a miss, saves the next pages of an ascending scan for `Store.takeReadAhead`.
  @inline(never) func noteReadAhead(after progress: ReadProgress, in shard: ShardID) {
    guard !range.isDescending else { return }
    let rest = progress.last.isEmpty ? range : progress.last.withBytes { range.rest(after: $0) }
    let count = min(Self.pagesAheadMax, (limit - progress.rows) / Self.rowsPerPageAhead)
    withBytes(rest.lower, rest.upper) { store.noteReadAhead(shard, scanning: $0, to: $1, count: count) }
  }

  /// Appends rows until it reaches the end of the range, the row limit or the byte limit.
  func fill(
    _ cursor: some RowCursor, _ progress: inout ReadProgress, _ out: inout [UInt8]
  ) throws(PageMissing) -> ReadOutcome {
    do throws(PageMissing) {
      let outcome = try fillRows(cursor, &progress, &out)
      guard outcome == .rows(cursor: nil), cursor.isExhausted else { return outcome }
      if !cursor.lastSkipped.isEmpty { progress.last.assign(cursor.lastSkipped) }
      return .rows(cursor: end(progress, &out))
    } catch {
      if !cursor.lastSkipped.isEmpty { progress.last.assign(cursor.lastSkipped) }
      throw error
    }
  }

  private func fillRows(
    _ cursor: some RowCursor, _ progress: inout ReadProgress, _ out: inout [UInt8]
  ) throws(PageMissing) -> ReadOutcome {
    let start = progress.start ?? 0
    // Bounds the work of a scan that selects small columns of large rows.
    var storedBytes = 0
    if progress.rows == 0 { printer.openList(&out) }
    var isCut = false
    var isOnRow = try seek(cursor, progress)
    while isOnRow, try isInRange(cursor) {
      isCut = progress.rows == limit || storedBytes > TableLimits.pageBytesMax
      if isCut { break }
      if storedBytes >= stepBytes {
        progress.hasYielded = true
        throw store.yield()
      }
      let value = try cursor.value()
      storedBytes += value.count
      if value.count > rowBytesMax {
        guard progress.rows > 0 else { return .rowTooLong(bytes: value.count) }
        isCut = true
        break
      }
      if progress.rows > 0 { printer.separate(&out) }
      let key = try cursor.key()
      printer.append(key: key, row: StoredValue.row(value), to: &out)
      if progress.rows > 0 && out.count - start > bytesMax {
        out.removeLast(out.count - progress.end)
        isCut = true
        break
      }
      progress.last.assign(key)
      progress.completed(out)
      isOnRow = range.isDescending ? try cursor.previous() : try cursor.next()
    }
    if isCut { return .rows(cursor: end(progress, &out)) }
    guard !cursor.isExhausted else { return .rows(cursor: nil) }
    let token = beyond.map { ScanCursor($0).encoded(printer.table) }
    printer.closeList(cursor: token, &out)
    return .rows(cursor: token)
  }

  /// Ends the page after the completed rows and returns the cursor.
  func end(_ progress: ReadProgress, _ out: inout [UInt8]) -> [UInt8] {
    let token = ScanCursor(progress.last.withBytes { whole.rest(after: $0) }).encoded(printer.table)
    printer.closeList(cursor: token, &out)
    return token
  }

  private func seek(_ cursor: some RowCursor, _ progress: ReadProgress) throws(PageMissing) -> Bool {
    let rest = progress.last.isEmpty ? range : progress.last.withBytes { range.rest(after: $0) }
    if range.isDescending {
      return try rest.upper.withBytes { (key) throws(PageMissing) in try cursor.seek(before: key) }
    }
    return try rest.lower.withBytes { (key) throws(PageMissing) in try cursor.seek(atOrAfter: key) }
  }

  private func isInRange(_ cursor: some RowCursor) throws(PageMissing) -> Bool {
    let key = try cursor.key()
    if range.isDescending { return range.lower.withBytes { key.order($0) >= 0 } }
    return range.upper.withBytes { key.order($0) < 0 }
  }
}
