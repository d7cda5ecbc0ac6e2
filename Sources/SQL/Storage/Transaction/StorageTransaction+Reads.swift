import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

// Each read first tries a direct call, and sends a request if that is declined (Docs/Decisions/0089).
//
// A visitor may get pointers into a page. It may allocate and throw, but it must not read or write rows, count work or check
// for interruptions, because the session could then wait or leave the lane.

/// The snapshot of a statement whose tables are in one shard. It may be stale for any other table.
struct LocalSnapshot {
  let timestamp: Timestamp
  let tables: [TableID]
}

extension StorageTransaction {
  /// The work that is counted for each row of a direct read.
  private static var rowWork: Int { 8 }

  /// Returns the handle for direct reads. Nil if the session needs its worker, or other calls have to come first.
  @inline(__always) private func directReads() -> (any LocalSession)? {
    if state.hasPostponedCalls { prepareShortRequest() }
    return hasPendingCalls ? nil : localForShortCall()
  }

  /// The timestamp at which the statement reads. Nil if it has none yet.
  @inline(__always) package var statementSnapshot: Timestamp? {
    if let timestamp = localSnapshot?.timestamp { return timestamp }
    return state.needsSnapshot || beginTimestamp == nil ? nil : snapshot
  }

  // MARK: - Local snapshots

  /// Whether the statement may take a local snapshot, as far as the transaction is concerned.
  package var mayTakeLocalSnapshot: Bool {
    #if PLANTED_BUGS
      if PlantedBug.localSnapshotAtRepeatableRead.isPlanted, isolation == .repeatableRead { return outer == nil }
    #endif
    // The slot protects only its last local snapshot, which a parked query may need.
    return state.needsSnapshot && isolation == .readCommitted && outer == nil && !state.hasParkedReads
      && !hasPendingLocks
  }

  /// Takes the statement's snapshot without a request, if its tables are in one shard that the lane leads. Otherwise the
  /// first read asks the shard's leader for one.
  ///
  /// The statement must then read no other table at its snapshot. Requires `mayTakeLocalSnapshot`.
  package func takeLocalSnapshot(for scope: ReadScope) {
    guard let local = localForShortCall() else { return }
    let tables = scope.tables
    if let timestamp = local.takeLocalSnapshot(of: tables, in: slot) {
      install(LocalSnapshot(timestamp: timestamp, tables: tables))
    } else if tables.count <= SnapshotRead.tablesMax {
      leaderScope = scope
    }
  }

  /// Makes the statement read at a snapshot that the slot now holds.
  func install(_ snapshot: LocalSnapshot) {
    localSnapshot = snapshot
    state.needsSnapshot = false
    state.holdsSnapshot = true
    state.hasReleasedSnapshots = false
  }

  package var hasLocalSnapshot: Bool { localSnapshot != nil }
  /// Whether the statement has a local snapshot, or may get one with its first read.
  package var isLimitedToScope: Bool { localSnapshot != nil || leaderScope != nil }

  /// Throws XX000 if the statement's snapshot may be stale for this table.
  @inline(__always) func checkSnapshotCovers(_ table: TableID) throws {
    if localSnapshot?.tables.contains(table) == false { throw Self.uncoveredTable(table) }
  }

  private static func uncoveredTable(_ table: TableID) -> SQLError {
    SQLError(.internalError, "the statement has read stored table \(table.rawValue), which its snapshot does not cover")
  }

  // MARK: - Rows by their keys

  /// Returns true if a direct read or a lease shows that a catalog's version has this row. It never sends a request.
  package func hasRow(_ key: [UInt8], equalTo row: [UInt8]?, _ read: SessionRead) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.catalogLeaseBeforeSnapshot.isPlanted, case .snapshot = read, statementSnapshot == nil {
        return hasRow(key, equalTo: row, .latest)
      }
    #endif
    return switch read {
    case .locked, .validatedLatest: false
    // An INSERT that adds to the pending locks checks its plan without awaiting them. They write nothing to a catalog.
    case .latest: (hasPendingLocks ? localForShortCall() : directReads())?.hasRow(key, equalTo: row, at: nil) ?? false
    case .snapshot: statementSnapshot.flatMap { directReads()?.hasRow(key, equalTo: row, at: $0) } ?? false
    }
  }

  /// Reads a row at the snapshot. Returns false, without a visit, if there is none.
  package func get(_ key: UnsafeRawBufferPointer, visit: (UnsafeRawBufferPointer) throws -> Void) throws -> Bool {
    if let isFound = try getDirectly(key, visit: visit) { return isFound }
    let row = try rows([Array(key)]) { .get($0) }[0]
    session.noteValue(bytes: row?.count ?? 0)
    return try Self.visit(row, visit)
  }

  /// Like `get`, for the latest version.
  package func getLatest(_ key: UnsafeRawBufferPointer, visit: (UnsafeRawBufferPointer) throws -> Void) throws -> Bool {
    if state.hasPostponedCalls, let written = postponedWrite(to: key) {
      footprint?.invalidate()
      charge(rows: 1, bytes: written.row?.count ?? 0)
      return try Self.visit(written.row, visit)
    }
    if let isFound = try getLatestDirectly(key, visit: visit) { return isFound }
    let row = try rows([Array(key)]) { .inspect($0, .latest) }[0]
    session.noteValue(bytes: row?.count ?? 0)
    return try Self.visit(row, visit)
  }

  private static func visit(_ row: [UInt8]?, _ visit: (UnsafeRawBufferPointer) throws -> Void) rethrows -> Bool {
    try row?.withUnsafeBytes(visit)
    return row != nil
  }

  /// Like `get`, but returns nil instead of sending a request.
  private func getDirectly(_ key: UnsafeRawBufferPointer, visit: (UnsafeRawBufferPointer) throws -> Void) throws
    -> Bool?
  {
    guard let timestamp = statementSnapshot, try allowsDirectGets(of: StateKey.table(of: key)) else { return nil }
    guard let isFound = try getDirectly(key, at: timestamp, visit: visit) else { return nil }
    noteRead(KeyRange(only: Array(key)), at: timestamp)
    return isFound
  }

  /// Like `getLatest`, but returns nil instead of sending a request.
  package func getLatestDirectly(_ key: UnsafeRawBufferPointer, visit: (UnsafeRawBufferPointer) throws -> Void) rethrows
    -> Bool?
  {
    footprint?.invalidate()
    return try getDirectly(key, at: nil, visit: visit)
  }

  @inline(__always) private func getDirectly(
    _ key: UnsafeRawBufferPointer, at timestamp: Timestamp?, visit: (UnsafeRawBufferPointer) throws -> Void
  ) rethrows -> Bool? {
    var bytes = 0
    let isFound = try onLane(rows: 1) { local -> Bool? in
      guard !hasPendingCalls else { return nil }
      var isFound = false
      let isServed = try local.get(key, at: timestamp, in: slot) { row in
        guard let row else { return }
        isFound = true
        bytes = row.count
        try visit(row)
      }
      return isServed ? isFound : nil
    }
    guard isFound != nil else { return nil }
    endShortCalls()
    charge(rows: 1, bytes: bytes)
    return isFound
  }

  /// Reads rows at the snapshot.
  package func get(_ keys: [[UInt8]]) throws -> [[UInt8]?] {
    guard let timestamp = statementSnapshot else { return try rows(keys) { .get($0) } }
    return try rows(keys, at: timestamp) { .get($0) }
  }

  /// Reads the latest version of each row separately.
  package func getLatest(_ keys: [[UInt8]]) throws -> [[UInt8]?] {
    if !keys.isEmpty { footprint?.invalidate() }
    return try rows(keys, at: nil) { .inspect($0, .latest) }
  }

  /// Reads rows directly until a read is declined, and sends a request for the others.
  private func rows(_ keys: [[UInt8]], at timestamp: Timestamp?, otherwise call: ([[UInt8]]) -> SessionCall) throws
    -> [[UInt8]?]
  {
    var found: [[UInt8]?] = []
    found.reserveCapacity(keys.count)
    while found.count < keys.count {
      let first = found.count
      let step = keys[first...].prefix(Self.stepRowsMax)
      let bytes = try onLane(rows: step.count) { try append(rowsOf: step, at: timestamp, from: $0, to: &found) }
      guard let bytes, found.count > first else {
        return try first == 0 ? rows(keys, call) : found + rows(Array(keys[first...]), call)
      }
      charge(rows: found.count - first, bytes: bytes)
    }
    return found
  }

  /// Stops when a read is declined, or the rows are large. Returns their size.
  private func append(
    rowsOf keys: ArraySlice<[UInt8]>, at timestamp: Timestamp?, from local: any LocalSession, to found: inout [[UInt8]?]
  ) throws -> Int {
    guard !hasPendingCalls else { return 0 }
    var bytes = 0
    for key in keys where bytes < Self.stepBytesMax {
      if timestamp != nil, try !allowsDirectGets(of: StateKey.table(of: key)) { break }
      var row: [UInt8]?
      let isServed = key.withUnsafeBytes { key in
        local.get(key, at: timestamp, in: slot) { row = $0.map { [UInt8](copying: $0) } }
      }
      guard isServed else { break }
      if let timestamp { noteRead(KeyRange(only: key), at: timestamp) }
      bytes += row?.count ?? 0
      found.append(row)
    }
    return bytes
  }

  /// Whether a direct get returns what the statement's snapshot has.
  @inline(__always) private func allowsDirectGets(of table: TableID) throws -> Bool {
    // A direct read would see all of the transaction's writes.
    if hasCommand, hasWritten(to: table) { return false }
    try checkSnapshotCovers(table)
    return true
  }

  /// Reads rows at the snapshot. Unlike `get`, it adds nothing to what a serializable transaction validates.
  package func getWithoutValidation(_ keys: [[UInt8]]) throws -> [[UInt8]?] {
    guard isolation == .serializable, !keys.isEmpty else { return try get(keys) }
    return try execute(keys.map { .scan(KeyRange(only: $0), limit: 1, .never) }).map { $0.page.rows.first?.row }
  }

  // MARK: - Ranges

  /// Returns the timestamp at which blocks of a table can be read directly, or nil if a request is needed. The caller must know that
  /// the transaction's writes to the table do not matter.
  func snapshotForBlocks(of table: TableID) throws -> Timestamp? {
    guard isolation != .serializable, !hasPendingCallsBesidesWrites, let timestamp = statementSnapshot else {
      return nil
    }
    try checkSnapshotCovers(table)
    return timestamp
  }

  /// Calls `visit` with each block of a range. The blocks have keys, and are valid only during the call.
  package func scanBlocks(_ range: KeyRange, _ validation: ReadValidation, visit: (RowBlock) throws -> Void) throws {
    let reader = RangeReader()
    let block = RowBlock(keepsKeys: true)
    var ranges = [range]
    reader.begin(&ranges, validation, self)
    while !reader.isFinished {
      try session.checkInterrupt()
      try reader.read(rowsMax: SQLLimits.batchRowsMax, into: block, self)
      try visit(block)
    }
  }

  /// Calls `visit` with each page of a range. This visitor has no restrictions.
  package func scan(_ range: KeyRange, _ validation: ReadValidation, visit: ([KeyedRow]) throws -> Void) throws {
    var rest: KeyRange? = range
    while let range = rest {
      try session.checkInterrupt()
      let page = try execute([.scan(range, limit: SQLLimits.batchRowsMax, validation)])[0].page
      rest = page.rest
      try visit(page.rows)
    }
  }

  /// Reads the first of some ranges of one table, as `SessionCall.scanRanges` does.
  func scan(_ ranges: ArraySlice<KeyRange>, limit: Int, _ validation: ReadValidation) throws -> ScannedRanges {
    guard ranges.count > 1 else {
      // This call can travel with the request for a local snapshot.
      let page = try executeReadingAhead(.scan(ranges[ranges.startIndex], limit: limit, validation)).page
      return ScannedRanges(page.rows, rest: page.rest)
    }
    guard case .pages(let scanned) = try executeReadingAhead(.scanRanges(Array(ranges), limit: limit, validation))
    else {
      preconditionFailure("the call returns pages")
    }
    return scanned
  }

  /// Divides a range at some of the boundaries of its shards, as far as the node knows them.
  func divide(_ range: KeyRange) -> [KeyRange] {
    if let local = session.local {
      guard case .dependsOnKey = local.route(to: StateKey.table(of: range.lower), at: nil) else { return [range] }
    }
    // A failure is left for the next read to report.
    guard case .parts(let parts)? = session.send(SessionRequest(slot, [.divide(range)])).results.first else {
      return [range]
    }
    return parts
  }

  /// Runs a program on the start of each range, as `SessionCall.evaluate` does.
  package func evaluate(_ ranges: [KeyRange], _ program: ScanProgram, limit: Int) throws -> [EvaluatedRange] {
    guard case .evaluated(let evaluated) = try executeReadingAhead(.evaluate(ranges, program, limit: limit)) else {
      preconditionFailure("the call returns its ranges")
    }
    return evaluated
  }

  /// Returns true if it is certain that the statement's snapshot has the same rows in an extent.
  package func isUnchanged(_ extent: ReadExtent) throws -> Bool {
    if leaderScope != nil, let isUnchanged = try isUnchangedAtLeader(extent) { return isUnchanged }
    // Another plan of the same query may have read other indexes.
    if let local = localSnapshot, !extent.tables.allSatisfy({ local.tables.contains($0) }) { return false }
    if let timestamp = statementSnapshot,
      let isUnchanged = directReads()?.isUnchanged(
        extent.tables, during: min(timestamp, extent.snapshot)...max(timestamp, extent.snapshot))
    {
      session.charge(work: Self.rowWork * extent.tables.count)
      return isUnchanged
    }
    guard case .unchanged(true) = try execute([.checkUnchanged(extent.ranges, since: extent.snapshot)])[0] else {
      return false
    }
    return true
  }

  /// Returns the keys of an ascending range whose rows the statement may see differently than they were at another snapshot.
  func changedKeys(in range: KeyRange, since other: Timestamp) throws -> ChangedKeys {
    prepareShortRequest()
    guard case .changedKeys(let keys) = try execute([.listChanges(range, since: other)])[0] else {
      preconditionFailure("the call returns keys")
    }
    return keys
  }

  // MARK: - Surveys

  /// Estimates the size of an ascending range of a table that is not temporary, from a few pages of each of its shards. It needs
  /// cluster version 4, and does not see the transaction's own writes.
  package func estimateSize(of range: KeyRange) throws -> RangeSize {
    var total = RangeSize()
    try survey(range, at: nil) { if case .size(let size) = $0 { total.add(size) } }
    return total
  }

  /// Calls `visit` with the parts of a sample of a range's keys, under the same conditions as `estimateSize`. The snapshot need not have
  /// their rows. This visitor has no restrictions.
  package func sampleKeys(in range: KeyRange, at rate: RowSampleRate, visit: (RowSample) throws -> Void) throws {
    try survey(range, at: rate) { if case .sample(let sample) = $0 { try visit(sample) } }
  }

  private func survey(_ whole: KeyRange, at rate: RowSampleRate?, visit: (RangeSurvey) throws -> Void) throws {
    footprint?.invalidate()
    var rest: KeyRange? = whole
    while let range = rest {
      try session.checkInterrupt()
      guard case .surveyed(let survey, let next) = try execute([.survey(range, rate)])[0] else {
        preconditionFailure("the call returns a survey")
      }
      rest = next
      try visit(survey)
    }
  }

  // MARK: - Reading ahead

  /// Executes one call. A read of rows takes those of `readAhead` along.
  @inline(__always) func executeReadingAhead(_ call: SessionCall) throws -> SessionResult {
    guard let source = readAhead, call.readsRows else { return try execute([call])[0] }
    return try execute(call, withReadsOf: source)
  }

  @inline(never) private func execute(_ call: SessionCall, withReadsOf source: any ReadAheadSource) throws
    -> SessionResult
  {
    readAhead = nil
    defer { readAhead = source }
    guard let extra = try source.collectReads(), !extra.calls.isEmpty else { return try execute([call])[0] }
    let results: [SessionResult]
    do { results = try execute([call] + extra.calls) } catch let error as SQLError
      where error.state == .programLimitExceeded
    {
      // The rows of some list of keys are too large for one reply. Its own scan will divide it.
      return try execute([call])[0]
    }
    extra.deliver(results.dropFirst())
    return results[0]
  }

  // MARK: - Accounting

  /// Adds to `validatedTables`. A serializable transaction reads only by requests, so this sees all its reads.
  @inline(never) func noteValidatedReads(_ calls: [SessionCall]) {
    for call in calls {
      switch call {
      case .get(let keys), .inspect(let keys, .snapshot):
        for key in keys { validatedTables.insert(StateKey.table(of: key)) }
      case .scan(let range, _, let validation) where validation != .never:
        validatedTables.insert(StateKey.table(of: range.lower))
      case .scanRanges(let ranges, _, let validation) where validation != .never:
        validatedTables.insert(StateKey.table(of: ranges[0].lower))
      case .evaluate(let ranges, _, _):
        for range in ranges { validatedTables.insert(StateKey.table(of: range.lower)) }
      default: break
      }
    }
  }

  @inline(__always) func noteRead(_ range: @autoclosure () -> KeyRange, at timestamp: Timestamp) {
    guard let footprint else { return }
    if let localSnapshot { footprint.add(localSnapshot) } else { footprint.add(range(), at: timestamp) }
  }

  /// The session may leave the lane here, so no pointer into a page may be in use.
  @inline(__always) private func charge(rows: Int, bytes: Int) {
    chargeCall(rows: rows, work: Self.rowWork * rows + bytes / 256)
  }
}
