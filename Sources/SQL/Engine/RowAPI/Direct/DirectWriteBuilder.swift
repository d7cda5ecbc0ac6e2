import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// Rewrites one call as a `DirectWrite`. Any error means that the call is declined.
///
/// Invariant: whatever a change assumes is a condition of the batch. A patch becomes a put on condition of the version that it has
/// read, and no change replaces a row with large values, whose chunks would be left behind.
struct DirectWriteBuilder {
  /// A table that the user may write directly.
  struct Table {
    let rows: RowTable
    let target: DirectTarget
    let privileges: Privileges
  }

  /// Thrown if the latest version of a row makes an operation fail.
  struct Failure: Error {
    let outcome: RowOutcome
  }

  private let transaction: SQLTransaction
  private let statement: StatementContext
  private let node: NodeClient
  private var changes: [TypedWrite.Change] = []
  private var origins: [DirectWrite.Origin] = []
  private var patchedRows: [UInt64] = []
  /// The tables of a batch. It is empty for a single operation.
  private var tables: [Table] = []
  private var storedBytes = 0
  /// The position of the last write of each row by its hash, among the first `indexedCount` changes. Never iterated.
  private var lastWrites: [UInt64: Int] = [:]
  private var indexedCount = 0

  private static var tablesMax: Int { 16 }

  init(_ transaction: SQLTransaction, _ statement: StatementContext) {
    self.transaction = transaction
    self.statement = statement
    node = transaction.node
    changes.reserveCapacity(2)
    origins.reserveCapacity(2)
  }

  /// `first` is the table of the first operation, and `resolve` finds the others.
  mutating func rewrite(_ operation: Operation, first: Table, resolve: (String) throws -> Table) throws -> DirectWrite {
    addCheck(of: first.target)
    switch operation {
    case .put(let path, let body, let condition): try add(.put, path.key, body, condition, to: first)
    case .patch(let path, let body, let condition): try add(.patch, path.key, body, condition, to: first)
    case .delete(let path, let condition): try add(.delete, path.key, nil, condition, to: first)
    case .write(let write) where !write.isBatch: try add(write.first, to: first)
    case .write(let write):
      tables = [first]
      for change in write.changes {
        let position = try withText(change.table.name) { try index(ofTable: $0, resolve) }
        let table = tables[position]
        try add(change, to: table)
        try endStep(in: table, requestBytes: change.body.count)
      }
    case .batch(let body):
      tables = [first]
      try body.withBytes { try add(batch: $0, resolve) }
    default: throw Declined()
    }
    // Only a transaction records the order of several changes.
    guard changes.count - tables.count <= 1 || !tables.contains(where: recordsChanges) else { throw Declined() }
    // A transaction may have taken a lock between two steps.
    guard tables.allSatisfy({ $0.target.isWritable(on: node) }) else { throw Declined() }
    return DirectWrite(changes, origins: origins, patchedRows: patchedRows)
  }

  private func recordsChanges(of table: Table) -> Bool {
    statement.recordsChanges(of: table.rows.descriptor, isPublished: table.target.isPublished)
  }

  // MARK: - Requests

  private mutating func add(
    _ kind: OperationKind, _ path: [UInt8], _ body: [UInt8]?, _ condition: Condition, to table: Table
  ) throws {
    let builder = table.target.builder
    builder.begin()
    try body?.withBytes { json in
      var scanner = JSONScanner(json)
      try builder.assign(&scanner, table.rows)
      try scanner.expectEnd()
    }
    try add(kind, key: builder.key(path: path, table.rows), condition, to: table)
  }

  private mutating func add(_ change: TypedWrite.Change, to table: Table) throws {
    guard change.table.layoutHash == table.rows.facade.layoutHash, change.body.count <= DirectLimits.rowBytesMax else {
      throw Declined()
    }
    let builder = table.target.builder
    builder.begin()
    if change.kind == .put || change.kind == .patch {
      for (position, value) in try table.rows.assignments(of: change) { try builder.assign(value, at: position) }
    }
    let key = try builder.key(values: table.rows.key(encoded: change.key), table.rows)
    try add(change.kind, key: key, change.condition, to: table)
  }

  private mutating func add(batch json: UnsafeRawBufferPointer, _ resolve: (String) throws -> Table) throws {
    var batch = try BatchScanner(json)
    var current = 0
    while true {
      let start = batch.offset
      let item = try batch.next { name in
        current = try index(ofTable: name, resolve)
        tables[current].target.builder.begin()
      } row: { scanner in
        try tables[current].target.builder.assign(&scanner, tables[current].rows)
      }
      guard let item else { return }
      let table = tables[current]
      try add(item.kind, key: table.target.builder.key(json: item.key, table.rows), item.condition, to: table)
      try endStep(in: table, requestBytes: batch.offset - start)
    }
  }

  private mutating func index(ofTable name: UnsafeRawBufferPointer, _ resolve: (String) throws -> Table) throws -> Int {
    if let known = tables.firstIndex(where: { $0.rows.facade.isNamed(name) }) { return known }
    guard tables.count < Self.tablesMax else { throw Declined() }
    let table = try resolve(String(decoding: name, as: UTF8.self))
    tables.append(table)
    addCheck(of: table.target)
    return tables.count - 1
  }

  private mutating func endStep(in table: Table, requestBytes: Int) throws {
    let rowBytes = changes[changes.count - 1].body.count
    storedBytes += rowBytes
    guard storedBytes <= DirectLimits.batchBytesMax, changes.count <= TableLimits.batchOperationsMax else {
      throw Declined()
    }
    DirectLimits.endStep(on: node, values: table.rows.allPositions.count, bytes: requestBytes + rowBytes)
  }

  // MARK: - Changes

  private mutating func addCheck(of target: DirectTarget) {
    changes.append(target.check)
    origins.append(DirectWrite.Origin(kind: nil, target: target))
  }

  /// Adds the operation whose values the table's builder has. `key` is a state key.
  private mutating func add(_ kind: OperationKind, key: [UInt8], _ wanted: Condition, to table: Table) throws {
    guard table.privileges.isSuperset(of: Privileges(kind, wanted)) else { throw Declined() }
    let target = table.target
    let suffix = key.withBytes { [UInt8](copying: $0.rest(StateKey.rowPrefixBytes)) }
    let isSingle = tables.isEmpty
    let condition: Condition
    switch (kind, wanted) {
    case (_, .ifInline): throw Declined()
    case (.patch, _): condition = try readPatchedRow(key, suffix: suffix, wanted, in: target)
    case (.put, .none): condition = .ifInline
    case (.delete, .none) where !isSingle: condition = .ifInline
    case (.put, .ifNoneMatch) where !isSingle, (.check, _): condition = wanted
    default:
      let etag = try read(key, for: kind, wanted, in: target)
      condition = wanted == .none ? .ifInline : etag.map(Condition.ifMatch) ?? .ifNoneMatch
    }
    switch kind {
    case .put, .patch:
      if case .put = kind { try target.assignDefaults(statement) }
      let row = try target.builder.row()
      guard try row.count <= SQLLimits.smallValueBytes || mayStoreWhole(row, in: target) else { throw Declined() }
      changes.append(TypedWrite.Change(.put, target.storage, key: suffix, condition: condition, body: row))
    case .delete, .check: changes.append(TypedWrite.Change(kind, target.storage, key: suffix, condition: condition))
    }
    origins.append(DirectWrite.Origin(kind: kind, target: target))
    if kind != .check { target.countRow(transaction) }
  }

  @inline(never) private func mayStoreWhole(_ row: [UInt8], in target: DirectTarget) throws -> Bool {
    try row.count <= DirectLimits.rowBytesMax && statement.largeValueSettings.allowsStoringWhole(row, in: target.layout)
  }

  /// Checks an operation against the latest version of its row, and returns that version. A patch takes its other columns from it.
  private func read(_ key: [UInt8], for kind: OperationKind, _ condition: Condition, in target: DirectTarget) throws
    -> Timestamp?
  {
    guard let local = node.local else { throw Declined() }
    var etag: Timestamp?
    switch key.withBytes({ local.committedRow($0) }) {
    case .declined: throw Declined()
    case .missing: break
    case .found(let row, let version):
      guard !target.layout.hasPointers(row) else { throw Declined() }
      if case .patch = kind { try target.builder.fill(from: row) }
      etag = version
    }
    let outcome = RowWrites.outcome(of: kind, condition, exists: etag != nil, etag: etag)
    guard outcome.isSuccess else { throw Failure(outcome: outcome) }
    return etag
  }

  /// Completes the row of a patch, and returns the condition on which it may be put.
  private mutating func readPatchedRow(_ key: [UInt8], suffix: [UInt8], _ wanted: Condition, in target: DirectTarget)
    throws -> Condition
  {
    let hash = Self.hash(of: suffix, in: target.storedID)
    if !tables.isEmpty, let earlier = lastWrite(ofRow: hash) {
      guard wanted == .none, earlier.kind == .put, earlier.key == suffix, earlier.table == target.storage else {
        throw Declined()
      }
      try earlier.body.withBytes(target.builder.fill(from:))
      return .none
    }
    guard let etag = try read(key, for: .patch, wanted, in: target) else { throw Declined() }
    patchedRows.append(hash)
    return .ifMatch(etag)
  }

  private mutating func lastWrite(ofRow hash: UInt64) -> TypedWrite.Change? {
    for position in indexedCount..<changes.count where changes[position].kind != .check {
      lastWrites[Self.hash(of: changes[position].key, in: origins[position].target.storedID)] = position
    }
    indexedCount = changes.count
    return lastWrites[hash].map { changes[$0] }
  }

  private static func hash(of key: [UInt8], in table: TableID) -> UInt64 {
    key.withBytes { stableHash($0) } &+ UInt64(table.rawValue)
  }
}
