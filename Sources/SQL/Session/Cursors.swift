/// The cursors that a session has declared.
final class Cursors {
  /// Iterated only in sorted order, or where the order does not matter.
  private var cursors: [String: Cursor] = [:]

  private static let countMax = 10_000

  subscript(name: String) -> Cursor? { cursors[name] }

  func cursor(named name: String) throws -> Cursor {
    guard let cursor = cursors[name] else { throw SQLError(.invalidCursorName, "cursor \"\(name)\" does not exist") }
    return cursor
  }

  func checkIsFree(_ name: String) throws {
    guard cursors[name] == nil else { throw SQLError(.duplicateCursor, "cursor \"\(name)\" already exists") }
    guard cursors.count < Self.countMax else {
      throw SQLError(.programLimitExceeded, "a session can have \(Self.countMax) cursors")
    }
  }

  func add(_ cursor: Cursor, as name: String) { cursors[name] = cursor }

  /// Nil closes all cursors.
  func close(_ name: String?) throws {
    guard let name else { return cursors = [:] }
    (_, cursors[name]) = (try cursor(named: name), nil)
  }

  /// Computes the remaining rows of all cursors, so that they do not depend on what the transaction does next.
  func materialize() throws {
    guard !cursors.isEmpty else { return }
    for (_, cursor) in cursors.sorted(by: { $0.key < $1.key }) { try cursor.materialize() }
  }

  /// Closes the cursors that an error may have left between two rows.
  func closeUnfinished() { cursors = cursors.filter(\.value.isMaterialized) }

  func transactionEnded(hasCommitted: Bool) {
    guard !cursors.isEmpty else { return }
    cursors = cursors.filter { $0.value.isHeld && (hasCommitted || $0.value.hasCommitted) }
    for cursor in cursors.values { cursor.hasCommitted = true }
  }
}

/// A query whose rows are fetched piecemeal. A scrolling cursor keeps all its rows in memory. The others compute theirs on demand.
final class Cursor {
  let columns: [ResultColumn]
  let isBinary: Bool
  fileprivate let isHeld: Bool
  fileprivate var hasCommitted = false
  private let account: MemoryAccount
  private var result: StatementResult
  private var all: (rows: Batch, memory: MemoryReservation)?
  /// The number of the current row, from 1. It is 0 before the first row, and one more than their count after the last.
  private var position = 0
  private var isAtEnd = false

  init(_ result: StatementResult, scrolls: Bool, isHeld: Bool, isBinary: Bool, _ session: SessionState) throws {
    account = session.memory
    (self.result, columns, self.isHeld, self.isBinary) = (result, result.columns ?? [], isHeld, isBinary)
    try self.result.chargeRetention(session)
    if scrolls {
      let memory = MemoryReservation(session.memory)
      all = (try Operator(session) { [unowned self] in try self.result.next($0) }.collect(memory), memory)
    }
    if isHeld { try materialize() }
  }

  fileprivate var isMaterialized: Bool { all != nil || result.execution?.isFinished ?? true }
  fileprivate func materialize() throws { try result.execution?.materialize() }

  /// Moves the cursor, and returns the source of the rows that FETCH returns.
  func move(_ movement: Syntax.CursorCommand.Movement) throws -> (_ wanted: Int) throws -> Batch? {
    if let rows = all?.rows {
      var rest = scroll(movement, count: rows.count)[...]
      let memory = try MemoryReservation(account, bytes: rest.count * MemoryLayout<Int>.stride)
      return { wanted in
        defer { withExtendedLifetime(memory) {} }
        defer { rest = rest.dropFirst(wanted) }
        return rest.isEmpty ? nil : rows.selecting(rest.prefix(wanted))
      }
    }
    var (skipped, left) = (0, 1)
    switch movement {
    case .forward(let count): left = count
    case .relative(let count) where count > 0: skipped = count - 1
    case .absolute(let number) where number > position: skipped = number - position - 1
    case .relative(0) where position == 0, .absolute(0) where position == 0: left = 0
    default:
      throw SQLError(
        .objectNotInPrerequisiteState, "cursor can only scan forward",
        hint: "Declare it with SCROLL option to enable backward scan.")
    }
    while let batch = try next(skipped) { skipped -= batch.count }
    return { [self] wanted in
      let batch = try next(min(wanted, left))
      left -= batch?.count ?? 0
      return batch
    }
  }

  private func next(_ wanted: Int) throws -> Batch? {
    guard wanted > 0, !isAtEnd else { return nil }
    let batch = try result.next(min(wanted, Batch.sizeMax))
    (position, isAtEnd) = (position + (batch?.count ?? 1), batch == nil)
    return batch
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
