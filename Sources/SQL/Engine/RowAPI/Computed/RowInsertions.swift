import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLExecutor
import FSSQLFunctions
import FSSQLSession
import FSSQLStorage
import FSSQLTypes

/// Inserts rows whose keys the request need not give, as one statement.
///
/// A key column gets its value from the request, its default or identity, or a BEFORE trigger. If the last one is still null then,
/// it is generated:
///
///     uuid, text    a random UUID (RFC 9562, version 4)
///     bigint        the microseconds since 1970, or the next number that no row has
///
/// The lock on the new key makes a number unique. The clock only makes it likely to be free, and orders the rows roughly by age.
struct RowInsertions {
  let call: RowCall
  let permit: RowPermit
  let table: RowTable
  /// It must be running.
  let writer: RowTableWriter

  /// The work that is counted for each column of a row (`WorkCounter`).
  private static let columnWork = 8

  /// Returns the state key of each new row, and its key columns as a JSON object. `progress` is that of `TableWriter.apply`.
  /// Throws 23505 if a key that was not generated is taken.
  func insert(_ requested: [RowTable.Assignments], progress: (Int?) -> Void) throws -> [(key: [UInt8], json: [UInt8])] {
    var rows: [[Datum]] = []
    for (number, given) in requested.enumerated() {
      progress(number)
      call.node.charge(work: Self.columnWork * table.allPositions.count)
      let row = try writer.row(with: table.typed?.addingStoredDefaults(to: given) ?? given)
      rows.append(try writer.interceptor?.beginInsertion(of: row) ?? row)
    }
    progress(nil)
    try generateKeys(in: &rows)
    var changes: [TableWriter.Change] = []
    var keys: [(key: [UInt8], json: [UInt8])] = []
    let layout = writer.writer.primary
    for (number, given) in requested.enumerated() {
      progress(number)
      try writer.interceptor?.generateColumns(in: &rows[number], given: given)
      let change = TableWriter.Change(new: rows[number])
      try permit.check(change, isInsertion: true, of: table.descriptor)
      changes.append(try writer.writer.prepare(change, checking: writer.checker, writer.largeValues))
      let key = try layout.key(layout.keyValues(of: rows[number]))
      keys.append((key, try table.json(of: rows[number], columns: table.keyPositions)))
    }
    try writer.writer.apply(changes, progress: progress)
    progress(nil)
    try writer.context.flushWrites()
    try writer.interceptor?.record(changes)
    try writer.context.finishWrites()
    return keys
  }

  private func generateKeys(in rows: inout [[Datum]]) throws {
    guard let position = table.keyPositions.last, table.descriptor.columns[position].generation == nil else { return }
    let column = table.descriptor.columns[position]
    let lacking = rows.indices.filter { rows[$0][position].isNull }
    guard !lacking.isEmpty else { return }
    guard column.type != .int8 else { return try number(&rows, lacking, at: position) }
    guard column.type == .uuid || column.type == .text else {
      throw table.facade.invalidKey(
        "Key column \(column.name) has no default, and only a bigint, a uuid or a text can be generated. "
          + "Give it a value, a default or an identity.")
    }
    for number in lacking {
      var bytes: [UInt8] = []
      for _ in 0..<2 { bytes.appendBigEndian(call.node.host.random()) }
      var key = Datum.uuid(bytes, version: 4)
      if column.type == .text { key = .bytes(try TextFormat.format(key, as: .uuid, call.statement)) }
      rows[number][position] = try table.fitted(key, for: position)
    }
  }

  /// Gives the rows ascending numbers, and locks their keys.
  private func number(_ rows: inout [[Datum]], _ lacking: [Int], at position: Int) throws {
    let layout = writer.writer.primary
    let writes = writer.context.writes
    var last = Int64.min
    var pending = lacking[...]
    while !pending.isEmpty {
      try call.node.checkInterrupt()
      var keys: [[UInt8]?] = []
      for number in pending {
        last = max(last + 1, call.node.host.wallTime)
        rows[number][position] = try table.fitted(.int(last), for: position)
        // Another key column may be null, which the constraints report.
        let values = layout.keyValues(of: rows[number])
        keys.append(values.contains { $0.isNull } ? nil : try layout.key(values))
      }
      try writes.lock(keys.compactMap { $0 }, areNew: true)
      let free = keys.prefix { key in key.map { writes[$0] == nil } ?? true }
      pending = pending.dropFirst(free.count)
    }
  }
}
