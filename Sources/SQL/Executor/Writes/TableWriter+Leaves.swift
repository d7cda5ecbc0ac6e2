import FSSQLStorage
import FSSQLTypes

extension TableWriter {
  /// Applies changes of different rows in the leaves of one table, and locks the keys of all leaves together. Their `ChangeRecord`s keep
  /// the order of the changes.
  ///
  /// - Parameter writers: The open writer of each change. All belong to `context`.
  /// - Parameter progress: Gets the position of the change that is about to be processed.
  package static func apply(
    _ changes: [Change], by writers: [TableWriter], _ context: ExecutionContext, progress: (Int) -> Void
  ) throws {
    precondition(changes.count == writers.count, "each change has a writer")
    var lists: [(writer: TableWriter, changes: [Change])] = []
    var origins: [[Int]] = []
    var places: [(list: Int, position: Int)] = []
    // Never iterated.
    var numbers: [OID: Int] = [:]
    for (origin, writer) in writers.enumerated() {
      let number = numbers[writer.primary.table.oid] ?? lists.count
      if number == lists.count {
        numbers[writer.primary.table.oid] = number
        lists.append((writer, []))
        origins.append([])
      }
      places.append((number, origins[number].count))
      lists[number].changes.append(changes[origin])
      origins[number].append(origin)
    }
    for list in lists where list.writer.recordsChanges { list.writer.heldRecords = [] }
    defer { for list in lists { list.writer.heldRecords = nil } }
    try apply(lists) { number, position in progress(origins[number][position]) }
    let environment = context.environment
    for (number, position) in places {
      guard let record = lists[number].writer.heldRecords?[position] else { continue }
      try environment.changeRecorder.add(record, environment)
    }
  }
}
