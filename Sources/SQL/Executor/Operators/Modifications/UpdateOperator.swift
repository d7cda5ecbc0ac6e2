import FSEncoding
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSTables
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
  /// One expression for each column at `assigned`. Nil for DELETE.
  private let values: ExpressionList?
  /// The positions of the columns that get new values, and of those that keep theirs. Both are empty for DELETE.
  private let assigned: [Int]
  private let unchanged: [Int]
  /// The old values of each of the table's columns. Those that the input lacks are in `unreadVectors`.
  private let oldVectors: [Vector]
  private let unreadVectors: [Vector]
  private let unreadDecoder: TupleDecoder
  /// Determined for the first wide row. Nil if rows have to be decoded whole.
  private lazy var carriedColumns: CarriedColumns? = makeCarriedColumns()
  private var keys: [[UInt8]] = []
  private var latest: [[UInt8]?] = []
  private let claimed = Selection()

  /// A smaller row is decoded whole.
  private static let wideRowBytes = 512

  init(_ input: Operator, _ modification: Modification, _ scan: Scan, _ plans: PlanCompiler) throws {
    let rows = input.output
    let unchanged = modification.unchangedPositions
    let assigned = Set((modification.values ?? []).indices).subtracting(unchanged).sorted()
    let values = try modification.values.map { all in
      try ExpressionList.newValues(all, at: assigned, modification.rules, over: rows, plans)
    }
    let unread = scan.columns.indices.filter { rows[scan.columns[$0]] == nil }
    let oldVectors = scan.columns.map { rows[$0] ?? Vector() }
    refresher = try RowRefresher(scan, in: rows, recheck: modification.recheck, plans)
    self.values = values
    self.assigned = assigned
    self.unchanged = unchanged
    self.oldVectors = oldVectors
    unreadVectors = unread.map { oldVectors[$0] }
    unreadDecoder = TupleDecoder(scan.table, positions: unread)
    try super.init(
      input, modification, unchanged: unchanged,
      output: values.map {
        rows.keepingOldValues(for: modification).adding(
          assigned.map { modification.columns[$0] }, from: $0, replaces: true)
      } ?? rows)
  }

  override func apply(count inputCount: Int) throws -> Int {
    defer {
      keys.recycle()
      latest.recycle()
    }
    var count = try lockRows(count: inputCount)
    guard count > 0 else { return 0 }
    // The new values can run a query of WITH that changes the same rows, and its changes then prevail.
    try values?.evaluate(count: count)
    if claimsRows { count = try keepUnclaimedRows(count: count) }
    unreadVectors.removeValues()
    let layout = writer.primary
    // Unless rows were dropped or have moved, the arrays that were used for locking spare a copy of each key and row.
    let isAligned = count == inputCount && !refresher.hasNewKeys
    for row in 0..<count {
      let key = isAligned ? keys[row] : refresher.keys[row].bytes
      let stored = (isAligned ? latest[row] : nil) ?? refresher.storedRows[row].bytes
      changes.append(try change(of: row, key: key, stored: stored, layout))
    }
    try applyChanges()
    return count
  }

  private func lockRows(count: Int) throws -> Int {
    let writes = context.writes
    for row in 0..<count { keys.append(refresher.keys[row].bytes) }
    let mode: LockMode = values == nil ? .update : .noKeyUpdate
    try writes.lock(keys, mode)
    for key in keys {
      latest.append(!context.changedKeys.isEmpty && context.changedKeys.contains(key) ? nil : writes[key])
    }
    if context.callsVolatileRoutine {
      for row in 0..<count where !refresher.hasReached(keys[row]) {
        try checkUnchangedByRoutines(keys[row], scanned: refresher.storedRows[row].bytes, locked: latest[row])
      }
    }
    return try refresher.refresh(with: latest, lockedFor: mode, writer.primary)
  }

  private func keepUnclaimedRows(count: Int) throws -> Int {
    claimed.removeAll()
    for row in 0..<count where try claim(refresher.keys[row].bytes) { claimed.append(row) }
    if claimed.count < count { output.keep(claimed.rows) }
    return claimed.count
  }

  /// Must be called for the rows of a batch in order. It decodes the columns that the statement itself does not use, which the new
  /// row, the indexes and the foreign keys need. Their large values are left to the writer.
  private func change(of row: Int, key: [UInt8], stored: [UInt8], _ layout: TableLayout) throws -> TableWriter.Change {
    let largeValues = try ReplacedValues.of(stored, in: layout, unchanged: unchanged)
    let carried = stored.count < Self.wideRowBytes ? nil : try decodeWide(key: key, stored: stored, layout)
    if largeValues == nil, carried == nil {
      try withBytes(key, stored) {
        try layout.decode(key: $0, row: $1, with: unreadDecoder, appendingTo: unreadVectors)
      }
    } else if largeValues != nil {
      let inline = try layout.decodeInline(key: key, row: stored, with: unreadDecoder)
      for (vector, value) in zip(unreadVectors, inline) { vector.append(value) }
    }
    let old = oldVectors.row(row)
    var change = TableWriter.Change(old: (key, old))
    change.largeValues = largeValues
    if let carried { change.carried = carried }
    guard let values else { return change }
    var new = old
    for index in assigned.indices { new[assigned[index]] = values.vectors[index][row] }
    change.new = new
    return change
  }

  /// Decodes only those unread columns that the writer needs. Returns nil, without an effect, if the row has to be decoded whole.
  @inline(never) private func decodeWide(key: [UInt8], stored: [UInt8], _ layout: TableLayout) throws -> CarriedFields?
  {
    guard let columns = carriedColumns, let fields = columns.fields(of: stored, in: layout) else { return nil }
    let vectors = columns.others.positions.map { oldVectors[$0] }
    try withBytes(key, stored) { try layout.decode(key: $0, row: $1, with: columns.others, appendingTo: vectors) }
    for position in columns.positions { oldVectors[position].append(.null) }
    return fields
  }

  private func makeCarriedColumns() -> CarriedColumns? {
    guard triggers == nil, policies == nil else { return nil }
    let table = writer.primary.table
    var needed = writer.usedColumns(isUpdate: values != nil).union(constraints.usedColumns)
    for position in assigned { needed.insert(table.columns[position].id) }
    return CarriedColumns(of: table, unread: unreadDecoder.positions, needed: needed)
  }

  override func release() {
    super.release()
    refresher.reset()
    values?.reset()
    unreadVectors.reset()
    claimed.reset()
  }
}
