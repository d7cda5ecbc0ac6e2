import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLExecutor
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
///
/// A key column that selects a partition has got its value from `PartitionLocker` already.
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
  func insert(_ steps: ArraySlice<WriteStep>, progress: (Int?) -> Void) throws -> [(key: [UInt8], json: [UInt8])] {
    // Each row has the columns of its leaf.
    var rows: [[Datum]] = []
    var leaves: [RowTableWriter] = []
    for (number, step) in steps.enumerated() {
      progress(number)
      call.node.charge(work: Self.columnWork * table.allPositions.count)
      try step.partition?.checkIsLeaf()
      let target = try writer.target(step.partition)
      if step.partition != nil { leaves.append(target) }
      let given = step.assignments
      let row = target.arranged(try writer.row(with: table.typed?.addingStoredDefaults(to: given) ?? given))
      rows.append(try target.interceptor?.beginInsertion(of: row) ?? row)
    }
    func target(_ number: Int) -> RowTableWriter { leaves.isEmpty ? writer : leaves[number] }
    progress(nil)
    try generateKeys(in: &rows) { target($0).writer.primary }
    var changes: [TableWriter.Change] = []
    var keys: [(key: [UInt8], json: [UInt8])] = []
    for (number, step) in steps.enumerated() {
      progress(number)
      let target = target(number)
      try target.interceptor?.generateColumns(in: &rows[number], given: target.arranged(step.assignments))
      let named = target.named(rows[number])
      try permit.check(TableWriter.Change(new: named), isInsertion: true, of: table.descriptor)
      let change = TableWriter.Change(new: rows[number])
      changes.append(try target.writer.prepare(change, checking: target.checker, target.largeValues))
      let layout = target.writer.primary
      let key = try layout.key(layout.keyValues(of: rows[number]))
      keys.append((key, try table.json(of: named, columns: table.keyPositions)))
    }
    try writer.apply(changes, by: leaves, progress: progress)
    progress(nil)
    try writer.context.flushWrites()
    try writer.record(changes, by: leaves)
    try writer.context.finishWrites()
    return keys
  }

  /// `layout` returns the layout of the row with a number.
  private func generateKeys(in rows: inout [[Datum]], layout: (Int) -> TableLayout) throws {
    guard let last = table.keyPositions.last, table.descriptor.columns[last].generation == nil else { return }
    let keyNumber = table.keyPositions.count - 1
    let generator = KeyGenerator(call: call, table: table)
    let writes = writer.context.writes
    var lastNumber = Int64.min
    var pending = rows.indices.filter { rows[$0][layout($0).keyPositions[keyNumber]].isNull }[...]
    // Numbers ascend, so those after one that is taken are replaced too.
    while !pending.isEmpty {
      try call.node.checkInterrupt()
      for number in pending {
        rows[number][layout(number).keyPositions[keyNumber]] = try generator.next(after: &lastNumber)
      }
      guard table.descriptor.columns[last].type == .int8 else { return }
      let keys: [[UInt8]?] = try pending.map { number in
        // Another key column may be null, which the constraints report.
        let values = layout(number).keyValues(of: rows[number])
        return values.contains { $0.isNull } ? nil : try layout(number).key(values)
      }
      try writes.lock(keys.compactMap { $0 }, areNew: true)
      let free = keys.prefix { key in key.map { writes[$0] == nil } ?? true }
      pending = pending.dropFirst(free.count)
    }
  }
}
