import FSEncoding
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Restores every change of one transaction, in order, from its `ChangeRecord`s and its net effects (Docs/Decisions/0237).
///
/// It is a sort-merge join, so a transaction of any size takes bounded memory:
///
///     records ──────┐                                     ┌─► keys with records: by position ─► `nextStep`
///                   ├─► by key and position ─► each key ──┤
///     net effects ──┘                                     └─► other keys: as in the round ────► `nextNetEffect`
///
/// A key's versions form a chain. It starts with the row before the transaction, continues with the row that each later record has
/// replaced, and ends with the row after the transaction. Each record gets one link of that chain. An update of a primary key is in
/// two chains, and its halves meet again when they are sorted by position. The keys of a rewritten table take both paths.
///
/// Invariant: the changes of a key lead from its net effect's old row to its new one, even if some of its writes were not recorded.
final class RecordedTransaction {
  /// A recorded change, with the rows before and after it.
  struct Change {
    let table: OID
    let isTyped: Bool
    /// See `DecodedChange.isSuperseded`.
    let isSuperseded: Bool
    var rows: RowChange
    /// Set for an update of the primary key.
    var oldKey: [UInt8]?
  }

  enum Step {
    case change(Change)
    /// A truncation, a message or a definition.
    case other(ChangeRecord)
  }

  private enum State { case readingRecords, readingNetEffects, joining, ready }

  /// Where a change belongs among those of the transaction. It sorts like its `bytes`.
  private struct Position {
    /// The parts of one record, and a change after it that was not recorded.
    enum Part: UInt8 { case whole, oldKey, newKey, unrecorded }

    let record: UInt64
    var part = Part.whole

    static var byteCount: Int { 9 }

    init(_ record: UInt64, _ part: Part = .whole) {
      self.record = record
      self.part = part
    }

    /// Decodes the end of a sort key.
    init(endOf order: [UInt8]) {
      record = order.withUnsafeBytes { $0.bigEndian(order.count - Self.byteCount) }
      part = Part(rawValue: order[order.count - 1]) ?? .whole
    }

    func appended(to prefix: [UInt8]) -> [UInt8] {
      var bytes = prefix
      bytes.appendBigEndian(record)
      bytes.append(part.rawValue)
      return bytes
    }
  }

  /// A record of the current key, whose new row is not known until the next one has been read.
  private struct Link {
    let position: Position
    let source: Source
    let leavesRow: Bool
  }

  /// The table of a record, as one value of a sorted row.
  private struct Source {
    let table: OID
    let isTyped: Bool

    init(_ row: ChangeRecord.Row) {
      table = row.table
      isTyped = row.isTyped
    }

    init(_ datum: Datum) {
      table = OID(truncatingIfNeeded: datum.int >> 1)
      isTyped = datum.int & 1 != 0
    }

    var datum: Datum { .int(Int64(table) << 1 | (isTyped ? 1 : 0)) }
  }

  /// The key that is being joined.
  private struct Chain {
    /// The state key.
    let key: [UInt8]
    /// The row after the changes that have been linked so far, and the row after the transaction.
    var current: [UInt8]?
    var committed: [UInt8]?
    var last: Link?
  }

  private var truncated = TruncationGroups()
  /// The tables whose net effects supersede their records. Never iterated.
  private var rewritten: Set<OID> = []
  /// The transaction's writes of the catalog before its first record. Nil unless it has written the catalog after one.
  private(set) var initialDefinitions: [OID: [UInt8]?]?
  /// Set if the commit has nothing but this message.
  private(set) var immediateMessage: ChangeRecord.Message?

  private let commit: ChangeRound.Commit
  private let round: ChangeRound
  private let statement: StatementContext
  private var state = State.readingRecords
  /// The bytes of the pages that have been taken, from the first incomplete record on.
  private var unparsed: [UInt8] = []
  private let memory: MemoryReservation
  /// The position 0 is that of a net effect.
  private var recordCount: UInt64 = 0
  /// `state key's length 2 | state key | position`, and then either null and the net effect's rows, or a record's source, the row that
  /// it replaces, and an empty row if it leaves one.
  private let byKey: ChangeSorter
  /// `position`, a source, a state key and two rows. Other records have no source, and their encoding in place of the key.
  private let byPosition: ChangeSorter
  private let netEffects: ChangeSorter
  private var chain: Chain?
  private var upcomingNetEffect: RowChange?
  private var upcomingStep: [Datum]?

  /// The changes of the catalog must have been taken from the round.
  init(_ commit: ChangeRound.Commit, of round: ChangeRound, _ statement: StatementContext) {
    self.commit = commit
    self.round = round
    self.statement = statement
    memory = MemoryReservation(statement.memory)
    byKey = ChangeSorter(width: 4, statement)
    byPosition = ChangeSorter(width: 5, statement)
    netEffects = ChangeSorter(width: RowChange.spooledWidth, statement)
  }

  /// Does a bounded part of the join, and returns true once it is complete. Throws 53200, 53100 or XX001.
  func prepare() throws -> Bool {
    statement.charge(work: 8)
    switch state {
    case .readingRecords:
      if let page = try round.takeChange(of: commit, through: .records) {
        try read(page.after ?? [])
      } else {
        guard unparsed.isEmpty else { throw SQLError.invalidChangeRecord }
        // A rewritten table is truncated before all changes. Its partition root and the tables that it refers to must be truncated with it.
        rewritten.formUnion(truncated.tables(inGroupsOf: rewritten))
        state = .readingNetEffects
      }
    case .readingNetEffects:
      if let change = try round.takeChange(of: commit, through: .insertions) {
        let order = Self.order(of: StateKey.rowPrefix(change.table) + change.key, at: Position(0))
        try byKey.append([order, .null, Datum(row: change.before), Datum(row: change.after)])
      } else {
        try byKey.finish()
        state = .joining
      }
    case .joining:
      try statement.checkInterrupt()
      if let row = try byKey.next() { try join(row) } else { try finishJoin() }
    case .ready: break
    }
    return state == .ready
  }

  /// Whether the truncations of a table are among the steps. Otherwise the catalog's changes have to show them.
  func hasTruncations(of table: OID) -> Bool { truncated.contains(table) && !rewritten.contains(table) }

  // MARK: - Reading the records

  private func read(_ page: [UInt8]) throws {
    statement.noteValue(bytes: unparsed.count + page.count)
    try memory.resize(to: 2 * (unparsed.count + page.count))
    unparsed += page
    var offset = 0
    while let record = try ChangeRecord.decode(from: unparsed, at: &offset) {
      statement.charge(work: 8)
      recordCount += 1
      try add(record)
    }
    if offset > 0 { unparsed = Array(unparsed[offset...]) }
    memory.shrink(to: 2 * unparsed.count)
  }

  private func add(_ record: ChangeRecord) throws {
    switch record {
    case .row(let row):
      guard row.changesKey else { return try add(row, part: .whole, key: row.oldKey ?? row.newKey ?? []) }
      try add(row, part: .oldKey, key: row.oldKey ?? [])
      return try add(row, part: .newKey, key: row.newKey ?? [])
    case .rewrite(let table):
      rewritten.insert(table)
      return
    case .message(let message) where !message.isTransactional:
      immediateMessage = message
      return
    case .truncation(let tables, _): truncated.add(statement: tables)
    case .message: break
    case .definition(let definition):
      if initialDefinitions == nil { initialDefinitions = [:] }
      guard definition.isInitial else { break }
      initialDefinitions?[definition.object] = .some(definition.row)
      return
    }
    var writer = ByteWriter()
    record.encode(into: &writer)
    try byPosition.append([.bytes(Position(recordCount).appended(to: [])), .null, .bytes(writer.bytes), .null, .null])
  }

  private func add(_ row: ChangeRecord.Row, part: Position.Part, key: [UInt8]) throws {
    let replaced: [UInt8]? = part == .newKey ? nil : row.replaced
    let leavesRow = row.newKey != nil && part != .oldKey
    let order = Self.order(of: key, at: Position(recordCount, part))
    try byKey.append([order, Source(row).datum, Datum(row: replaced), leavesRow ? .bytes([]) : .null])
  }

  /// The length keeps the rows of a key together, even if it is a prefix of another key.
  private static func order(of key: [UInt8], at position: Position) -> Datum {
    var prefix: [UInt8] = []
    prefix.reserveCapacity(2 + key.count + Position.byteCount)
    prefix.appendBigEndian(UInt16(key.count))
    return .bytes(position.appended(to: prefix + key))
  }

  // MARK: - Joining

  private func join(_ row: [Datum]) throws {
    let order = row[0].bytes
    let key = Array(order[2..<order.count - Position.byteCount])
    if chain?.key != key { try endChain() }
    var current = chain.take() ?? Chain(key: key)
    defer { chain = current }
    guard !row[1].isNull else {
      current.current = row[2].row
      current.committed = row[3].row
      return
    }
    let source = Source(row[1])
    if rewritten.contains(source.table) {
      // The net effects move a truncation to the start, so the table's earlier changes would outlive it.
      guard !truncated.contains(source.table) else { return }
      if current.last == nil {
        try addNetEffect(of: current)
        // The first record of a copied row has that copy.
        if current.current == nil { current.current = row[2].row }
      }
    }
    try linkLast(of: &current, to: row[2].row)
    current.last = Link(position: Position(endOf: order), source: source, leavesRow: !row[3].isNull)
  }

  /// Completes the chain's last record, now that the row which the next change has found is known.
  private func linkLast(of chain: inout Chain, to found: [UInt8]?) throws {
    guard let last = chain.last else { return }
    try advance(&chain, to: last.leavesRow ? found : nil, at: last.position, last.source)
  }

  private func advance(_ chain: inout Chain, to row: [UInt8]?, at position: Position, _ source: Source) throws {
    let before = exchange(&chain.current, with: row)
    guard before != nil || row != nil else { return }
    let order = Datum.bytes(position.appended(to: []))
    try byPosition.append([order, source.datum, .bytes(chain.key), Datum(row: before), Datum(row: row)])
  }

  private func endChain() throws {
    guard var ended = chain.take() else { return }
    guard let last = ended.last else { return try addNetEffect(of: ended) }
    let committed = ended.committed
    try linkLast(of: &ended, to: committed)
    if !last.leavesRow {
      try advance(&ended, to: committed, at: Position(last.position.record, .unrecorded), last.source)
    }
  }

  /// The chain must have no links yet.
  private func addNetEffect(of chain: Chain) throws {
    guard chain.current != nil || chain.committed != nil else { return }
    let change = rowChange(chain.key, from: chain.current, to: chain.committed)
    try netEffects.append(change.spooled(in: change.phase))
  }

  private func finishJoin() throws {
    try endChain()
    try netEffects.finish()
    try byPosition.finish()
    upcomingNetEffect = try netEffects.next().map(RowChange.init(spooled:))
    upcomingStep = try byPosition.next()
    state = .ready
  }

  private func rowChange(_ key: [UInt8], from before: [UInt8]?, to after: [UInt8]?) -> RowChange {
    RowChange(
      table: StateKey.table(of: key), key: Array(key.dropFirst(StateKey.rowPrefixBytes)), timestamp: commit.timestamp,
      before: before, after: after)
  }

  // MARK: - Results

  /// Like `ChangeRound.takeChange`, for the rows that have no records, and those of rewritten tables.
  func nextNetEffect(through phase: ChangeRound.Phase) throws -> RowChange? {
    precondition(state == .ready, "the join is complete")
    guard let change = upcomingNetEffect, change.phase.rawValue <= phase.rawValue else { return nil }
    try statement.checkInterrupt()
    upcomingNetEffect = try netEffects.next().map(RowChange.init(spooled:))
    return change
  }

  /// Returns the next thing that the transaction has recorded, or nil after the last.
  func nextStep() throws -> Step? {
    precondition(state == .ready, "the join is complete")
    guard let row = try takeStep() else { return nil }
    guard !row[1].isNull else {
      var offset = 0
      return try ChangeRecord.decode(from: row[2].bytes, at: &offset).map(Step.other)
    }
    let source = Source(row[1])
    var change = Change(
      table: source.table, isTyped: source.isTyped, isSuperseded: rewritten.contains(source.table),
      rows: rowChange(row[2].bytes, from: row[3].row, to: row[4].row))
    let position = Position(endOf: row[0].bytes)
    if position.part == .oldKey, let next = upcomingStep, next[3].isNull,
      next[0].bytes == Position(position.record, .newKey).appended(to: [])
    {
      _ = try takeStep()
      change.oldKey = change.rows.key
      change.rows = rowChange(next[2].bytes, from: row[3].row, to: next[4].row)
    }
    return .change(change)
  }

  private func takeStep() throws -> [Datum]? {
    guard let row = upcomingStep else { return nil }
    try statement.checkInterrupt()
    upcomingStep = try byPosition.next()
    return row
  }
}

extension Datum {
  fileprivate init(row: [UInt8]?) { self = row.map { .bytes($0) } ?? .null }
  fileprivate var row: [UInt8]? { isNull ? nil : bytes }
}
