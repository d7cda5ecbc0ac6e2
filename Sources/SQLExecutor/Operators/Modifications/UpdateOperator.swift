import FSEncoding
import FSSQLPlanner
import FSSQLTypes
import FSVectors

/// UPDATE, and DELETE, which is an update without new values. For each batch of the input it takes these steps:
///
/// 1. It locks the rows, and replaces them with their latest versions (`RowRefresher`).
/// 2. It computes the new values from those.
/// 3. It drops the rows that the statement has already changed, which a join or a query of WITH can cause.
/// 4. It checks the constraints, and writes the rows and their index entries.
///
/// The output is the input, in which the table's columns have their new values. For DELETE, they keep the old ones.
final class UpdateOperator: ModifyOperator {
  private let refresher: RowRefresher
  /// One expression for each of the table's columns. Nil for DELETE.
  private let values: ExpressionList?
  /// The old values of each of the table's columns. Those that the input lacks are in `unreadVectors`.
  private let oldVectors: [Vector]
  private let unreadVectors: [Vector]
  private let unreadDecoder: TupleDecoder
  private var keys: [[UInt8]] = []
  private var latest: [[UInt8]?] = []
  private let claimed = Selection()

  init(_ input: Operator, _ modification: Modification, _ scan: Scan, _ plans: PlanCompiler) throws {
    let rows = input.output
    let values = try modification.values.map { try ExpressionList($0, plans.expressions(for: rows)) }
    let unread = scan.columns.indices.filter { rows[scan.columns[$0]] == nil }
    let oldVectors = scan.columns.map { rows[$0] ?? Vector() }
    refresher = try RowRefresher(scan, in: rows, recheck: modification.recheck, plans)
    self.values = values
    self.oldVectors = oldVectors
    unreadVectors = unread.map { oldVectors[$0] }
    unreadDecoder = TupleDecoder(scan.table, positions: unread)
    try super.init(
      input, modification,
      unchanged: scan.columns.indices.filter { modification.values?[$0].column == scan.columns[$0] },
      output: values.map { rows.adding(modification.columns, from: $0, replaces: true) } ?? rows)
  }

  override func apply(count inputCount: Int) throws -> Int {
    var count = try lockRows(count: inputCount)
    guard count > 0 else { return 0 }
    // The new values can run a query of WITH that changes the same rows, and its changes then prevail.
    try values?.evaluate(count: count)
    if claimsRows { count = try keepUnclaimedRows(count: count) }
    try decodeUnreadColumns(count: count)
    for row in 0..<count {
      changes.append(
        TableWriter.Change(old: (refresher.keys[row].bytes, oldVectors.row(row)), new: values?.vectors.row(row)))
    }
    try applyChanges()
    return count
  }

  private func lockRows(count: Int) throws -> Int {
    defer {
      keys.recycle()
      latest.recycle()
    }
    let writes = context.writes
    for row in 0..<count { keys.append(refresher.keys[row].bytes) }
    try writes.lock(keys)
    for key in keys {
      latest.append(!context.changedKeys.isEmpty && context.changedKeys.contains(key) ? nil : writes[key])
    }
    return try refresher.refresh(with: latest, writer.primary)
  }

  private func keepUnclaimedRows(count: Int) throws -> Int {
    claimed.removeAll()
    for row in 0..<count where try claim(refresher.keys[row].bytes) { claimed.append(row) }
    if claimed.count < count { output.keep(claimed.rows) }
    return claimed.count
  }

  /// The indexes and the foreign keys need the old values of columns that the statement itself does not use.
  private func decodeUnreadColumns(count: Int) throws {
    guard !unreadVectors.isEmpty else { return }
    unreadVectors.removeValues()
    let layout = writer.primary
    for row in 0..<count {
      try withBytes(refresher.keys[row].bytes, refresher.storedRows[row].bytes) {
        try layout.decode(key: $0, row: $1, with: unreadDecoder, appendingTo: unreadVectors)
      }
    }
  }

  override func release() {
    super.release()
    refresher.reset()
    values?.reset()
    unreadVectors.reset()
    claimed.reset()
  }
}
