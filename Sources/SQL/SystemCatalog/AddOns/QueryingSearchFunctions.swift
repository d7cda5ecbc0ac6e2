import FSSQLFunctions
import FSSQLSession
import FSSQLTypes

// The functions of text search whose argument is the text of a query.

extension FunctionTable {
  mutating func addQueryingSearchFunctions() {
    add("ts_rewrite", [.tsquery, .text], .tsquery, [.volatile, .runsStatements]) { call in
      var query = call[0]
      try call.forEachRow(of: call[1].bytes, types: [.tsquery, .tsquery]) { row in
        query = try QueryRewriter.rewrite(query, target: row[0], substitute: row[1], sortsResult: true, call.context)
      }
      return query
    }
    let fields = [Field("word", .text), Field("ndoc", .int4), Field("nentry", .int4)]
    add(
      "ts_stat", [.text, .text], .record, [.volatile, .runsStatements], optional: 1,
      body: .rows(fields: fields, statistics))
  }
}

/// Counts the documents and the occurrences of each lexeme.
@Sendable private func statistics(_ call: Call) throws -> Function.RowIterator {
  let weights = Set((call.optional(1)?.bytes ?? []).compactMap(TSVector.weight(of:)))
  let memory = MemoryReservation(call.context.memory)
  var counts: [[UInt8]: (documents: Int, occurrences: Int)] = [:]
  try call.forEachRow(of: call[0].bytes, types: [.tsvector]) { row in
    for entry in TSVector(row[0]).entries {
      let count =
        weights.isEmpty ? max(1, entry.positions.count) : entry.positions.count { weights.contains($0.weight) }
      guard count > 0 else { continue }
      let old = counts[entry.lexeme] ?? (documents: 0, occurrences: 0)
      if old.documents == 0 { try memory.add(128 + entry.lexeme.count) }
      counts[entry.lexeme] = (old.documents + 1, old.occurrences + count)
    }
  }
  var sorted = counts.sorted { $0.key.compare($1.key) < 0 }
  return { () throws -> [Datum]? in
    guard let (word, count) = sorted.popLast() else {
      try memory.resize(to: 0)
      return nil
    }
    return [.bytes(word), try .checked(count.documents, as: .int4), try .checked(count.occurrences, as: .int4)]
  }
}

extension Call {
  /// Runs a query that changes nothing, and visits its rows that have no nulls. Throws 22023 if its columns have other types.
  fileprivate func forEachRow(of text: [UInt8], types: [SQLType], _ visit: ([Datum]) throws -> Void) throws {
    let mismatch = SQLError(
      .invalidParameterValue,
      "the query must return columns of the types (\(types.map(\.name).joined(separator: ", ")))")
    let result = try session.routines.query(text) { row, columns in
      guard columns.map(\.type) == types else { throw mismatch }
      if !row.contains(where: \.isNull) { try visit(row) }
      return true
    }
    guard result.columns?.map(\.type) == types else { throw mismatch }
  }
}
