import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// Enforces one exclusion constraint or deferrable key (Docs/Decisions/0145).
///
/// 1. It locks the `ConflictGroup` of each new row, and keeps the lock until the transaction ends.
/// 2. It then takes a new snapshot, and reads the entries of the group that are near the row.
/// 3. It evaluates the constraint's operators on the rows of those entries.
///
/// Two rows that conflict have the same group. The transaction that gets its lock second therefore sees the other's row. A transaction
/// that has lost a lock with its leader cannot commit. Removing a row needs no lock on its group.
package struct ConflictFinder {
  /// The indexed values of rows that reads do not see yet, by the prefix of their group. Never iterated.
  typealias UnflushedRows = [[UInt8]: [[Datum]]]

  /// A row whose conflicts are wanted.
  private struct Subject {
    /// Nil if the row has not been written.
    let rowKey: [UInt8]?
    let values: [Datum]
    let group: ConflictGroup
  }

  /// Another row in a subject's group. The values are those of the index's columns.
  private struct Pair {
    let values: [Datum]
    let entryKey: [UInt8]
    let rowKey: [UInt8]
    var otherValues: [Datum] = []
  }

  private let index: IndexWriter
  private let primary: TableLayout
  /// Decodes the columns from which the index's values are computed.
  private let decoder: TupleDecoder
  private let context: ExecutionContext
  private var environment: any ExecutionEnvironment { context.environment }

  /// The number of rows that are read together.
  private static let partRowsMax = 128

  /// The rules must have only the constraint's index.
  package init(_ rules: TableRules, _ environment: any ExecutionEnvironment) throws {
    let context = ExecutionContext(environment, parameters: [])
    let index = try IndexWriter(rules.indexes[0], of: rules, Evaluator(context))
    self.init(index, of: try environment.layout(of: rules.table, index: nil), context)
  }

  init(_ index: IndexWriter, of primary: TableLayout, _ context: ExecutionContext) {
    self.index = index
    self.primary = primary
    self.context = context
    decoder = TupleDecoder(primary.table, positions: BulkWriter.positions(for: index.descriptor, of: primary.table))
  }

  /// Checks the current versions of rows that the transaction has written. Throws 23505 or 23P01.
  package func check(_ rowKeys: [[UInt8]]) throws {
    let storage = environment.storage
    for start in stride(from: 0, to: rowKeys.count, by: Self.partRowsMax) {
      // A rewrite of the table has checked the rows that it has moved.
      let keys: [[UInt8]] = rowKeys[start...].prefix(Self.partRowsMax).filter {
        StateKey.table(of: $0) == primary.stored.id
      }
      let reader = LargeValueReader()
      let subjects = try zip(keys, storage.getLatest(keys)).compactMap { key, row in
        try subject(key, row, from: .lockedRow, reader)
      }
      if let conflict = try lockAndSearch(subjects) { throw try violation(conflict, isExisting: false) }
      reader.release()
    }
  }

  /// Checks all rows, after the index has been filled. The table's writers must be excluded. Throws 23505 or 23P01.
  package func checkExistingRows() throws {
    let storage = environment.storage
    try storage.seeingAllWrites {
      try storage.scan(primary.wholeRange, .never) { rows in
        let reader = LargeValueReader()
        let subjects = try rows.compactMap { try subject($0.key, $0.row, from: .snapshot, reader) }
        if let conflict = try search(subjects) { throw try violation(conflict, isExisting: true) }
        reader.release()
      }
    }
  }

  /// Returns those of some stored rows that conflict with another one at the snapshot, each with that row's key. It takes no lock.
  package func conflicts(of rows: [KeyedRow]) throws -> [(row: KeyedRow, otherKey: [UInt8])] {
    let reader = LargeValueReader()
    defer { reader.release() }
    let subjects = try rows.map { try subject($0.key, $0.row, from: .snapshot, reader) }
    guard try search(subjects.compactMap { $0 }) != nil else { return [] }
    return try zip(rows, subjects).compactMap { row, subject in
      try subject.flatMap { try search([$0]) }.map { (row, $0.rowKey) }
    }
  }

  /// For ON CONFLICT: returns whether a new row would conflict with a stored one, or with one of `unflushed`. If it would not,
  /// that stays so. Throws 40001 if the transaction's snapshot lacks the stored row.
  func rejects(_ row: [Datum], unflushed: UnflushedRows) throws -> Bool {
    guard let subject = try subject(row, rowKey: nil) else { return false }
    for earlier in unflushed[subject.group.prefix] ?? [] {
      try environment.checkInterruptOccasionally()
      if areInConflict(subject.values, earlier) { return true }
    }
    guard let conflict = try lockAndSearch([subject]) else { return false }
    let storage = environment.storage
    guard
      try storage.isolation == .readCommitted
        || storage.seeingAllWrites({ try storage.get([conflict.entryKey]) })[0] != nil
    else { throw SQLError(.serializationFailure, "could not serialize access due to concurrent update") }
    return true
  }

  func add(_ row: [Datum], to unflushed: inout UnflushedRows) throws {
    if let subject = try subject(row, rowKey: nil) {
      unflushed[subject.group.prefix, default: []].append(subject.values)
    }
  }

  // MARK: - Locking

  /// Keeps the locks only if there is no conflict.
  ///
  /// Another transaction may be removing the conflicting row, and has then locked its entry. That transaction may need the group next,
  /// so the group is released during the wait.
  private func lockAndSearch(_ subjects: [Subject]) throws -> Pair? {
    guard !subjects.isEmpty else { return nil }
    let storage = environment.storage
    let request = SessionLock(.noKeyUpdate, ignoresSnapshot: true)
    var awaited: [UInt8]?
    while true {
      try storage.lockTentatively(lockKeys(of: subjects), request)
      let conflict = try searchLatestState(subjects)
      try storage.settleTentativeLock(keeps: conflict == nil)
      guard let conflict, conflict.entryKey != awaited else { return conflict }
      try storage.lockTentatively([conflict.entryKey], request)
      try storage.settleTentativeLock(keeps: false)
      awaited = conflict.entryKey
    }
  }

  private func lockKeys(of subjects: [Subject]) -> [[UInt8]] {
    #if PLANTED_BUGS
      if PlantedBug.exclusionNotLocked.isPlanted { return [] }
    #endif
    var seen: Set<[UInt8]> = []
    return subjects.map { $0.group.lockKey }.filter { seen.insert($0).inserted }
  }

  private func searchLatestState(_ subjects: [Subject]) throws -> Pair? {
    #if PLANTED_BUGS
      if PlantedBug.exclusionReadsOldSnapshot.isPlanted, !environment.storage.hasLocalSnapshot {
        return try search(subjects)
      }
    #endif
    return try environment.storage.seeingLatestState { try search(subjects) }
  }

  // MARK: - Searching

  /// Returns a conflict of any of the subjects.
  private func search(_ subjects: [Subject]) throws -> Pair? {
    environment.charge(work: 256 * subjects.count)
    var ranges: [(range: KeyRange, subject: Int)] = []
    for (number, subject) in subjects.enumerated() { ranges += subject.group.keyRanges.map { ($0, number) } }
    ranges.sort { $0.range.lower.compare($1.range.lower) < 0 }
    let end: [UInt8] = ranges.map { $0.range.upper }.max { $0.compare($1) < 0 } ?? []
    var scan = SkipScan(until: end, .never, environment.storage)
    var pairs: [Pair] = []
    var conflict: Pair?
    for (range, number) in ranges where conflict == nil {
      let subject = subjects[number]
      try scan.forEach(in: range) { entry in
        guard subject.group.extent?.overlaps(key: entry.key, after: subject.group.prefix) != false else { return true }
        let rowKey = try primary.rowKey(in: entry)
        guard rowKey != subject.rowKey, !context.writes.hasRemoved(entry.key) else { return true }
        pairs.append(Pair(values: subject.values, entryKey: entry.key, rowKey: rowKey))
        if pairs.count == Self.partRowsMax { conflict = try firstConflict(among: exchange(&pairs, with: [])) }
        return conflict == nil
      }
    }
    return try conflict ?? firstConflict(among: pairs)
  }

  private func firstConflict(among pairs: [Pair]) throws -> Pair? {
    for (pair, row) in zip(pairs, try read(pairs.map { $0.rowKey })) {
      try environment.checkInterruptOccasionally()
      guard let other = try subject(pair.rowKey, row, from: .snapshot, LargeValueReader()),
        areInConflict(pair.values, other.values)
      else { continue }
      return Pair(values: pair.values, entryKey: pair.entryKey, rowKey: pair.rowKey, otherValues: other.values)
    }
    return nil
  }

  /// A serializable transaction must not count these rows as read, because they may be newer than its snapshot.
  private func read(_ keys: [[UInt8]]) throws -> [[UInt8]?] {
    try environment.storage.getWithoutValidation(keys)
  }

  private func subject(
    _ key: [UInt8], _ stored: [UInt8]?, from source: LargeValueReader.Source, _ reader: LargeValueReader
  )
    throws -> Subject?
  {
    guard let stored else { return nil }
    environment.charge(work: 32 + stored.count / 16)
    var row = [Datum](repeating: .null, count: primary.table.columns.count)
    let values = try reader.decode(key: key, row: stored, with: decoder, in: primary, from: source, environment)
    for (position, value) in zip(decoder.positions, values) { row[position] = value }
    return try subject(row, rowKey: key)
  }

  /// Returns nil if the row conflicts with nothing.
  private func subject(_ row: [Datum], rowKey: [UInt8]?) throws -> Subject? {
    guard let values = try index.keyValues(of: row), let group = ConflictGroup(values, in: index.layout) else {
      return nil
    }
    return Subject(rowKey: rowKey, values: values, group: group)
  }

  /// The rows must have the same group. In a B-tree, that means equal values.
  private func areInConflict(_ left: [Datum], _ right: [Datum]) -> Bool {
    guard index.descriptor.method != .btree, let operators = index.descriptor.conflicts?.operators else { return true }
    return operators.indices.allSatisfy { holds(operators[$0], left[$0], right[$0]) }
  }

  private func holds(_ symbol: String, _ left: Datum, _ right: Datum) -> Bool {
    if let comparison = Comparison(rawValue: symbol) { return comparison.holds(for: left.compare(right)) }
    if case .ranges(let ranges) = left {
      return symbol == "&&" ? ranges.overlaps(right.ranges) : ranges.isAdjacent(to: right.ranges)
    }
    // `IndexEditor` admits only one more operator, the `&&` of addresses.
    return IPAddress(left).covers(IPAddress(right)) || IPAddress(right).covers(IPAddress(left))
  }

  // MARK: - Errors

  private func violation(_ conflict: Pair, isExisting: Bool) throws -> any Error {
    let table = primary.table
    let descriptor = index.descriptor
    guard descriptor.isExclusion else {
      if isExisting { return TableCopier.DuplicateKey(index: descriptor, values: conflict.values) }
      return try table.duplicate(conflict.values, in: descriptor, environment)
    }
    let own = try table.describeKey(conflict.values, in: descriptor, environment)
    let other = try table.describeKey(conflict.otherValues, in: descriptor, environment).dropFirst("Key ".count)
    let problem = isExisting ? "could not create" : "conflicting key value violates"
    let name = environment.catalog.stored.logicalIndex(for: descriptor, of: table).name
    var error = SQLError(
      .exclusionViolation, "\(problem) exclusion constraint \"\(name)\"",
      detail: "\(own) conflicts with \(isExisting ? "key" : "existing key") \(other).")
    error.constraint = name
    return error.naming(table, environment)
  }
}
