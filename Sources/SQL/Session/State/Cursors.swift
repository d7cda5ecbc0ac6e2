import FSSQLCatalog
import FSSQLExecutor
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// The cursors that a session has declared.
///
/// SQL can also name a portal that the protocol's Bind has made. The first FETCH or MOVE turns that portal into a cursor, which the
/// protocol can still describe, execute and close (Docs/Decisions/0166).
package final class Cursors: TransactionParticipant {
  /// A row of `pg_cursors`.
  package struct Summary {
    package let name: String
    /// The statement that has made the cursor, and its time in microseconds since 2000.
    package let text: String
    package let creationTime: Int64
    package var isHeld = false
    package var isBinary = false
    package var isScrollable = false
  }

  /// Savepoints are numbered in the order of their creation. Cursors and portals note the latest number, so that a rollback can
  /// tell which of them are younger than its savepoint.
  package typealias SavepointNumber = Int

  private(set) var latestSavepoint: SavepointNumber = 0
  /// Iterated only in sorted order, or where the order does not matter.
  private var cursors: [Name: Cursor] = [:]

  /// Nil in a session without a client. The registry resets this before it is released.
  package unowned(unsafe) var portals: (any PortalRegistry)?
  private var unnamedCount = 0

  private static let countMax = 10_000

  /// See `PlanningContext.currentRowKey`.
  static let currentRowKey = Function(
    "current_of", [.refcursor, .oid], .bytea, [.stable, .acceptsNull],
    .scalar { call in
      guard !call[0].isNull else { throw SQLError(.nullValueNotAllowed, "the cursor variable is null") }
      let name = call[0].string
      return try call.session.cursors.currentKey(of: name, in: OID(call[1].int), call.session)
    })

  /// Sorted by name.
  private var all: [(key: String, value: Cursor)] { cursors.sorted { $0.key < $1.key }.map { ($0.key.text, $0.value) } }

  /// The cursors and then the named portals, each sorted by name.
  package var summaries: [Summary] {
    let declared = all.map { (name: String, cursor: Cursor) -> Summary in
      Summary(
        name: name, text: cursor.text, creationTime: cursor.creationTime, isHeld: cursor.isHeld,
        isBinary: cursor.isBinary, isScrollable: cursor.scrolling != .forbidden)
    }
    let bound = (portals?.namedPortals ?? []).map { (name: String, portal: Portal) -> Summary in
      Summary(name: name, text: portal.statement.excerpt, creationTime: portal.creationTime)
    }
    return declared + bound
  }

  /// Returns a name for a routine's cursor that has none.
  func makeName() -> String {
    repeat { unnamedCount += 1 } while isTaken("<unnamed portal \(unnamedCount)>")
    return "<unnamed portal \(unnamedCount)>"
  }

  /// Whether `materialize` has any rows to compute.
  package var hasUnfinished: Bool { !cursors.isEmpty && cursors.values.contains(where: \.hasRowsToCompute) }

  package subscript(name: String) -> Cursor? { cursors[Name(name)] }

  /// Returns the columns of a cursor or a portal, or nil if there is none or it returns no rows.
  package func columns(of name: String) -> [ResultColumn]? {
    cursors[Name(name)]?.columns ?? portals?.portal(named: name)?.statement.description ?? nil
  }

  /// Returns a cursor, after making it from the portal of that name if necessary. Throws 34000, 55000 or 0A000.
  package func cursor(named name: String, _ session: SessionState) throws -> Cursor {
    if let cursor = cursors[Name(name)] { return cursor }
    guard let portal = portals?.portal(named: name) else { throw SQLError.noCursor(name) }
    try portal.checkCanBeCursor(named: name)
    let cursor = try Cursor(continuing: portal, session)
    // The end of the transaction closes the cursor, even if the portal's statement needed none.
    session.openTransaction()
    portal.state = .finished(tag: nil)
    portals?.removePortal(named: name)
    cursors[Name(name)] = cursor
    return cursor
  }

  private func currentKey(of name: String, in table: OID, _ session: SessionState) throws -> Datum {
    guard portals?.portal(named: name) == nil, cursors[Name(name)]?.boundFormats == nil else {
      throw SQLError.unsupported("WHERE CURRENT OF a portal of the protocol", hint: "Use DECLARE to open the cursor.")
    }
    return try cursor(named: name, session).currentKey(in: table, name: name, session)
  }

  package func isTaken(_ name: String) -> Bool { cursors[Name(name)] != nil || portals?.portal(named: name) != nil }

  package func checkIsFree(_ name: String) throws {
    guard !isTaken(name) else { throw SQLError(.duplicateCursor, "cursor \"\(name)\" already exists") }
    guard cursors.count < Self.countMax else {
      throw SQLError(.programLimitExceeded, "a session can have \(Self.countMax) cursors")
    }
  }

  package func add(_ cursor: Cursor, as name: String) { cursors[Name(name)] = cursor }

  /// Closes a cursor or a portal. Nil closes all, apart from the portal that is running. Throws 34000 or 24000.
  package func close(_ name: String?) throws {
    guard let name else {
      cursors = [:]
      for (name, portal) in portals?.namedPortals ?? [] where !portal.isActive { portals?.removePortal(named: name) }
      return
    }
    guard cursors.removeValue(forKey: Name(name)) == nil else { return }
    guard let portal = portals?.portal(named: name) else { throw SQLError.noCursor(name) }
    guard !portal.isActive else { throw SQLError(SQLState("24000"), "cannot drop active portal \"\(name)\"") }
    portals?.removePortal(named: name)
  }

  var hasParked: Bool { cursors.values.contains { $0.isParked } }

  /// Computes the remaining rows of cursors, so that they do not depend on what the transaction does next. `isKept` is called
  /// for each that has any.
  func materialize(unless isKept: (Execution) throws -> Bool) throws {
    for (_, cursor) in all {
      if let execution = cursor.unfinished, try !isKept(execution) { try cursor.materialize() }
    }
  }

  /// Completes the parked cursors and portals, because a routine is about to change the schema.
  func materializeParked() throws {
    try materialize { !$0.isParked }
    for (_, portal) in portals?.namedPortals ?? [] {
      guard case .running(let result) = portal.state, result.execution?.isParked == true else { continue }
      try result.execution?.materialize(defersErrors: true)
    }
  }

  func savepointAdded() -> SavepointNumber {
    latestSavepoint += 1
    return latestSavepoint
  }

  /// Closes the cursors that were declared after a savepoint. The others keep their positions.
  func rollBack(to savepoint: SavepointNumber) {
    guard !cursors.isEmpty else { return }
    cursors = cursors.filter { $0.value.savepoint < savepoint }
    for cursor in cursors.values { cursor.changedRows?.rollBack(to: savepoint) }
  }

  /// Notes the transaction's writes for the cursors that lock rows. Throws 53200.
  func noteWrites(_ changes: [(key: [UInt8], row: [UInt8]?)]) throws {
    guard !cursors.isEmpty else { return }
    for cursor in cursors.values where !cursor.isHeld {
      try cursor.changedRows?.add(changes.map(\.key), after: latestSavepoint)
    }
  }

  /// Closes the cursors that an error may have left between two rows.
  package func closeUnfinished() { cursors = cursors.filter { $0.value.isMaterialized || $0.value.isParked } }

  func transactionEnded(hasCommitted: Bool) {
    guard !cursors.isEmpty else { return }
    cursors = cursors.filter { $0.value.isHeld && (hasCommitted || $0.value.hasCommitted) }
    for cursor in cursors.values { cursor.hasCommitted = true }
  }
}

extension SQLError {
  fileprivate static func noCursor(_ name: String) -> SQLError {
    SQLError(.invalidCursorName, "cursor \"\(name)\" does not exist")
  }
}

/// The rows that a transaction has changed since it declared a cursor with FOR UPDATE or FOR SHARE. The cursor skips them,
/// because the versions in its snapshot can no longer be locked.
private final class ChangedRows {
  /// For each key, the latest savepoint at its first change. Iterated only where the order does not matter.
  private var savepoints: [[UInt8]: Cursors.SavepointNumber] = [:]
  private let memory: MemoryReservation

  init(_ session: SessionState) { memory = MemoryReservation(session.memory) }

  func add(_ keys: [[UInt8]], after savepoint: Cursors.SavepointNumber) throws {
    for key in keys where savepoints[key] == nil {
      try memory.add(key.count + 64)
      savepoints[key] = savepoint
    }
  }

  func rollBack(to savepoint: Cursors.SavepointNumber) { savepoints = savepoints.filter { $0.value < savepoint } }

  /// Returns the unchanged rows of a batch, which has `width` columns of the result followed by columns of keys.
  func removing(from batch: Batch, width: Int) -> Batch {
    let keys = batch.vectors[width...]
    let kept = (0..<batch.count).filter { row in keys.allSatisfy { savepoints[$0[row].bytes] == nil } }
    return batch.selecting(kept)
  }
}

/// A query whose rows are computed as they are fetched.
///
/// A cursor that may move backward keeps the rows that it has passed. When it first does so, it computes and keeps all the others
/// too. Most cursors that were declared without SCROLL only stream a large result, so these keep only a limited history.
package final class Cursor {
  package let columns: [ResultColumn]
  package let isBinary: Bool
  package private(set) var isHeld: Bool
  /// The statement that has declared the cursor, and its time in microseconds since 2000.
  fileprivate let text: String
  fileprivate private(set) var creationTime: Int64
  /// Set if the cursor was a portal: the formats that Bind has chosen.
  fileprivate private(set) var boundFormats: Formats?
  /// See `StatementPlan.rowKeys`.
  private let keyedTables: [OID]
  /// The key in each of those, or nil unless the cursor is on a row.
  private var currentKeys: [Datum]?
  /// Whether rows are being computed, so that a function in the query must not use the cursor.
  private var isRunning = false
  fileprivate private(set) var savepoint: Cursors.SavepointNumber
  fileprivate let changedRows: ChangedRows?
  fileprivate var hasCommitted = false
  private let account: MemoryAccount
  package let scrolling: Syntax.CursorCommand.Scrolling
  private var result: StatementResult
  /// All rows that have been computed, or nil if they are not kept.
  private var history: Batch?
  private let memory: MemoryReservation
  /// The number of the current row, from 1. It is 0 before the first row, and one more than their count after the last.
  private var position = 0
  /// Whether the last row has been computed.
  private var isExhausted = false
  private var hasFailed = false

  private static let unrequestedHistoryBytesMax = 1 << 20

  package init(
    _ result: StatementResult, _ scrolling: Syntax.CursorCommand.Scrolling, isHeld: Bool, isBinary: Bool,
    text: String, _ session: SessionState
  ) throws {
    self.result = result
    self.scrolling = scrolling
    self.isHeld = isHeld
    self.isBinary = isBinary
    columns = result.columns ?? []
    savepoint = session.cursors.latestSavepoint
    self.text = text
    creationTime = session.timer.startTime
    let plan = result.execution?.statement
    keyedTables = plan?.rowKeys ?? []
    changedRows = plan?.rowKeys.isEmpty == false && plan?.lockedTables.isEmpty == false ? ChangedRows(session) : nil
    history = scrolling == .forbidden ? nil : Batch(nulls: 0, in: [])
    memory = MemoryReservation(session.memory)
    account = session.memory
    try self.result.chargeRetention(session.node)
    if isHeld { try result.execution?.materialize() }
  }

  /// Takes over the rows that a portal has not sent. Like PostgreSQL's portals, the cursor cannot move backward.
  ///
  /// Throws 0A000 if the portal has not been started. Only the client may start it, because a routine can have other rights.
  fileprivate convenience init(continuing portal: Portal, _ session: SessionState) throws {
    var result: StatementResult
    switch portal.state {
    case .ready:
      throw SQLError.unsupported(
        "a routine's use of a portal that has not been started", hint: "Run MOVE 0 on the portal first.")
    case .running(let suspended): result = suspended
    case .finished(let tag):
      result = StatementResult(tag ?? CommandTag("SELECT"))
      result.columns = portal.statement.description ?? nil
      result.countsRows = tag?.count != nil
    }
    try self.init(result, .forbidden, isHeld: false, isBinary: false, text: portal.statement.excerpt, session)
    creationTime = portal.creationTime
    boundFormats = portal.formats
    savepoint = portal.savepoint
    position = portal.rowsSent
  }

  /// The formats in which the protocol's Execute returns the rows.
  package var formats: Formats { boundFormats ?? (isBinary ? .binary : .text) }

  /// The rows after the current one, with the tag of the cursor's own statement, for the protocol's Execute.
  package var remainingRows: StatementResult {
    var rest = StatementResult(result.tag)
    rest.columns = columns
    rest.countsRows = result.countsRows
    rest.fetch = { [self] wanted in try move(.forward(wanted))(wanted) }
    return rest
  }

  fileprivate var isMaterialized: Bool { result.execution?.isFinished ?? true }
  fileprivate var isParked: Bool { result.execution?.isParked == true }
  fileprivate var unfinished: Execution? { hasRowsToCompute ? result.execution : nil }
  fileprivate var hasRowsToCompute: Bool { !isMaterialized && !isExhausted }

  fileprivate func materialize() throws {
    isRunning = true
    defer { isRunning = false }
    try result.execution?.materialize(defersErrors: true)
  }

  /// Lets a routine's cursor outlast its transaction, however that ends. Throws 55000 if it has rows to compute.
  func hold() throws {
    guard isMaterialized else {
      throw SQLError(
        .objectNotInPrerequisiteState, "cannot perform transaction commands inside a cursor loop that is not read-only")
    }
    isHeld = true
    hasCommitted = true
  }

  /// Throws 24000 unless the cursor is on a row of this table.
  fileprivate func currentKey(in table: OID, name: String, _ session: SessionState) throws -> Datum {
    func invalid(_ reason: String) -> SQLError { SQLError(SQLState("24000"), "cursor \"\(name)\" \(reason)") }
    guard !hasCommitted else { throw invalid("is held from a previous transaction") }
    guard let position = keyedTables.firstIndex(of: table), keyedTables.lastIndex(of: table) == position else {
      throw invalid(
        "is not a simply updatable scan of table \"\(session.transaction.catalog.table(table)?.name ?? "")\"")
    }
    guard let currentKeys else { throw invalid("is not positioned on a row") }
    return currentKeys[position]
  }

  private func keys(ofRow row: Int, in batch: Batch) -> [Datum] {
    batch.vectors.dropFirst(columns.count).map { $0[row] }
  }

  /// Moves the cursor, and returns the source of the rows that FETCH returns.
  ///
  /// Throws 55000 if the cursor has failed or must not move backward, and 0A000 if it no longer has its history.
  package func move(_ movement: Syntax.CursorCommand.Movement) throws -> (_ wanted: Int) throws -> Batch? {
    guard !isRunning else {
      throw SQLError(.objectNotInPrerequisiteState, "the cursor cannot be used by its own query")
    }
    guard !hasFailed else {
      throw SQLError(.objectNotInPrerequisiteState, "the cursor cannot be used after an error", hint: "Close it.")
    }
    guard !isExhausted || history == nil else { return try scroll(movement) }
    var skipped = 0
    var left = 1
    switch movement {
    case .forward(let count): left = count
    case .relative(let count) where count > 0: skipped = count - 1
    case .absolute(let number) where number > position: skipped = number - position - 1
    case .relative(0) where position == 0, .absolute(0) where position == 0: left = 0
    default: return try scroll(movement)
    }
    while let batch = try advance(by: skipped) { skipped -= batch.count }
    return { [self] wanted in
      let batch = try advance(by: min(wanted, left))
      left -= batch?.count ?? 0
      return batch
    }
  }

  /// Returns up to `wanted` new rows, and makes the last one current.
  private func advance(by wanted: Int) throws -> Batch? {
    guard wanted > 0, !isExhausted else { return nil }
    let batch = try compute(min(wanted, Batch.sizeMax))
    position += batch?.count ?? 1
    currentKeys = batch.map { keys(ofRow: $0.count - 1, in: $0) }
    if scrolling == .unspecified, memory.bytes > Self.unrequestedHistoryBytesMax {
      history = nil
      memory.releaseAll()
    }
    return batch
  }

  /// Returns between 1 and `wanted` new rows, or nil at the end, and adds them to the history.
  private func compute(_ wanted: Int) throws -> Batch? {
    isRunning = true
    defer { isRunning = false }
    do {
      while let computed = try result.next(wanted) {
        let batch = changedRows?.removing(from: computed, width: columns.count) ?? computed
        guard batch.count > 0 else { continue }
        if history != nil { try memory.add(batch.byteCount) }
        history?.append(batch)
        return batch
      }
    } catch {
      hasFailed = true
      throw error
    }
    isExhausted = true
    result.execution = nil
    return nil
  }

  private func scroll(_ movement: Syntax.CursorCommand.Movement) throws -> (_ wanted: Int) throws -> Batch? {
    while history != nil, !isExhausted { _ = try compute(Batch.sizeMax) }
    guard let rows = history else {
      let hint = "Declare it with SCROLL option to enable backward scan."
      throw scrolling == .forbidden
        ? SQLError(.objectNotInPrerequisiteState, "cursor can only scan forward", hint: hint)
        : SQLError.unsupported("moving backward in a large cursor that was declared without SCROLL", hint: hint)
    }
    var rest = scroll(movement, count: rows.count)[...]
    currentKeys = position >= 1 && position <= rows.count ? keys(ofRow: position - 1, in: rows) : nil
    let positionsMemory = try MemoryReservation(account, bytes: rest.count * MemoryLayout<Int>.stride)
    return { wanted in
      defer { withExtendedLifetime(positionsMemory) {} }
      defer { rest = rest.dropFirst(wanted) }
      return rest.isEmpty ? nil : rows.selecting(rest.prefix(wanted))
    }
  }

  /// Returns the positions of the rows that are fetched.
  private func scroll(_ movement: Syntax.CursorCommand.Movement, count: Int) -> [Int] {
    func clamped(_ distance: Int) -> Int { max(-count - 1, min(distance, count + 1)) }
    var numbers: [Int] = []
    switch movement {
    case .forward(let distance):
      numbers = Array(stride(from: position + 1, through: position + clamped(distance), by: 1))
    case .backward(let distance):
      numbers = Array(stride(from: position - 1, through: position - clamped(distance), by: -1))
    case .absolute(let number): numbers = [number < 0 ? count + 1 + clamped(number) : number]
    case .relative(let distance): numbers = [position + clamped(distance)]
    }
    position = max(0, min(numbers.last ?? position, count + 1))
    return numbers.filter { $0 >= 1 && $0 <= count }.map { $0 - 1 }
  }
}
