import FSAPI
import FSPrimitives
import FSTables

/// The locks and writes of one statement. Writes stay here until they are flushed, so that the statement's own reads do not
/// see them.
final class WriteSet {
  private let storage: StorageTransaction
  private let memory: MemoryReservation
  /// The current row of each key that was locked since the last flush. Never iterated.
  private var rows: [[UInt8]: [UInt8]?] = [:]
  private var changes: [(key: [UInt8], row: [UInt8]?)] = []

  init(_ session: SessionState) { (storage, memory) = (session.transaction.storage, MemoryReservation(session.memory)) }

  /// Locks keys for update. For new keys, an existing row is a duplicate and not a serialization failure.
  func lock(_ keys: [[UInt8]], areNew: Bool = false) throws {
    let missing = keys.filter { rows[$0] == nil }
    let lock = SessionLock(.update, ignoresSnapshot: areNew && storage.isolation == .repeatableRead)
    for (key, row) in zip(missing, try storage.lock(missing, lock)) {
      rows[key] = .some(row)
      try memory.add(key.count + (row?.count ?? 0) + 128)
    }
  }

  /// The row of a locked key.
  subscript(key: [UInt8]) -> [UInt8]? { rows[key] ?? nil }

  func write(_ key: [UInt8], _ row: [UInt8]?) throws {
    precondition(rows.updateValue(row, forKey: key) != nil, "a key is locked before it is written")
    changes.append((key, row))
    try memory.add((row?.count ?? 0) + 64)
  }

  func flush() throws {
    try storage.write(changes)
    (rows, changes) = ([:], [])
    memory.releaseAll()
  }
}

/// Changes the rows of one table, and keeps its indexes in step.
struct TableWriter {
  /// An insertion, an update or a deletion.
  struct Change {
    /// The locked row that is replaced.
    var old: (key: [UInt8], values: [Datum])?
    var new: [Datum]?
  }

  let primary: TableLayout
  let secondary: [TableLayout]
  private let writes: WriteSet
  private let session: SessionState

  init(_ table: TableDescriptor, writes: WriteSet, _ session: SessionState) throws {
    primary = try session.transaction.layout(of: table)
    secondary = try table.indexes.map { try session.transaction.layout(of: table, index: $0) }
    (self.writes, self.session) = (writes, session)
  }

  private struct Step {
    var removed: [[UInt8]] = []
    /// A key with a layout must not exist yet.
    var added: [(key: [UInt8], row: [UInt8], layout: TableLayout?)] = []
  }

  /// Applies changes in order, and returns the new key of each row. Like PostgreSQL, it checks uniqueness row by row.
  @discardableResult
  func apply(_ changes: [Change]) throws -> [[UInt8]?] {
    let steps = try changes.map(step)
    try writes.lock(steps.flatMap { $0.removed + $0.added.map(\.key) }, areNew: true)
    for (change, step) in zip(changes, steps) {
      for key in step.removed { try writes.write(key, nil) }
      for (key, row, layout) in step.added {
        if let layout, let values = change.new, writes[key] != nil { throw try duplicate(values, in: layout) }
        try writes.write(key, row)
      }
    }
    return steps.map { $0.added.first?.key }
  }

  private func step(_ change: Change) throws -> Step {
    var step = Step()
    var newKey: [UInt8]?
    if let values = change.new {
      let key =
        primary.index != nil ? try primary.key(of: values) : change.old?.key ?? primary.key(rowID: session.nextRowID())
      step.added.append((key, try primary.encode(values), key == change.old?.key ? nil : primary))
      newKey = key
    }
    if let old = change.old, old.key != newKey { step.removed.append(old.key) }
    for index in secondary {
      let old = try change.old.map { try index.key(of: $0.values, rowKey: $0.key) }
      let new = try change.new.map { try index.key(of: $0, rowKey: newKey ?? []) }
      #if PLANTED_BUGS
        if PlantedBug.indexEntryKept.isPlanted, old != nil, new != nil, old != new { continue }
      #endif
      if let old, old != new { step.removed.append(old) }
      if let new, let newKey, old != new || change.old?.key != newKey {
        step.added.append((new, TableLayout.entry(for: newKey), old == new ? nil : index))
      }
    }
    return step
  }

  private func duplicate(_ values: [Datum], in layout: TableLayout) throws -> SQLError {
    var error = SQLError(
      .uniqueViolation, "duplicate key value violates unique constraint \"\(layout.index?.name ?? "")\"",
      detail: "\(try layout.describeKey(of: values, session)) already exists.")
    error.constraint = layout.index?.name
    return error.naming(layout.table, session)
  }
}

extension TableLayout {
  /// Returns `Key (a, b)=(1, 2)`.
  func describeKey(of row: [Datum], _ session: SessionState) throws -> String {
    let names = keyPositions.map { Quoting.identifier(table.columns[$0].name) }.joined(separator: ", ")
    return "Key (\(names))=(\(try table.describe(row, at: keyPositions, session)))"
  }
}

extension TableDescriptor {
  /// Lists values for an error message, and shortens long ones.
  func describe(_ row: [Datum], at positions: some Sequence<Int>, _ session: SessionState) throws -> String {
    try positions.map { position in
      let text =
        row[position].isNull
        ? Array("null".utf8) : try TextFormat.format(row[position], as: columns[position].type, session)
      return String(utf8: text.truncated(toBytes: 64)) + (text.count > 64 ? "..." : "")
    }.joined(separator: ", ")
  }
}

extension SQLError {
  /// Adds the fields that identify a table.
  func naming(_ table: TableDescriptor, _ session: SessionState) -> SQLError {
    var error = self
    (error.table, error.schema) = (table.name, session.transaction.catalog.schema(table.schema)?.name)
    return error
  }
}
