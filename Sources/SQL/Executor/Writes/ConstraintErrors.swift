import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes

// The messages of violated constraints.

extension TableDescriptor {
  /// Returns `Key (a, b)=(1, 2)`.
  package func describeKey(_ values: [Datum], columns ids: [UInt16], _ environment: any ExecutionEnvironment) throws
    -> String
  {
    let names = ids.map { Quoting.identifier(column($0).name) }.joined(separator: ", ")
    return "Key (\(names))=(\(try Self.describe(values, as: ids.map { column($0).type }, environment)))"
  }

  package func describeKey(_ values: [Datum], in index: IndexDescriptor?, _ environment: any ExecutionEnvironment)
    throws -> String
  {
    guard let index, !index.expressions.isEmpty else {
      return try describeKey(values, columns: index?.columns.map(\.id) ?? [], environment)
    }
    let keys = try environment.definitionPrinter.keys(of: index, in: self, isPretty: true)
    return
      "Key (\(keys.map(\.text).joined(separator: ", ")))=(\(try Self.describe(values, as: keys.map(\.type), environment)))"
  }

  package func describe(_ row: [Datum], _ environment: any ExecutionEnvironment) throws -> String {
    "Failing row contains (\(try Self.describe(row, as: columns.map(\.type), environment)))."
  }

  func duplicate(_ values: [Datum], in index: IndexDescriptor?, _ environment: any ExecutionEnvironment)
    throws -> SQLError
  {
    let name = index.map { environment.catalog.stored.logicalIndex(for: $0, of: self).name }
    var error = SQLError(
      .uniqueViolation, "duplicate key value violates unique constraint \"\(name ?? "")\"",
      detail: "\(try describeKey(values, in: index, environment)) already exists.")
    error.constraint = name
    return error.naming(self, environment)
  }

  /// Lists values for an error message, and shortens long ones.
  private static func describe(_ values: [Datum], as types: [SQLType], _ environment: any ExecutionEnvironment) throws
    -> String
  {
    try zip(values, types).map { value, type in
      let text = value.isNull ? Array("null".utf8) : try TextFormat.format(value, as: type, environment)
      // A text in typed storage can contain U+0000, which would end the message.
      let printable: [UInt8] = text.truncated(toBytes: 64).flatMap { $0 == 0 ? Array(#"\u0000"#.utf8) : [$0] }
      return String(utf8: printable) + (text.count > 64 ? "..." : "")
    }.joined(separator: ", ")
  }
}

extension TableRules {
  /// Returns the error for a row that violates a constraint. The detail describes it as a row of the table that the statement names,
  /// whose privileges and policies are the ones that apply.
  func violation(_ state: SQLState, _ message: String, by row: [Datum], _ environment: any ExecutionEnvironment) throws
    -> SQLError
  {
    var error = SQLError(state, message).naming(table, environment)
    guard let named = routedFrom.map({ environment.catalog.table($0) }) ?? table,
      try environment.mayShowValues(of: named)
    else { return error }
    error.detail = try named.describe(table.positions(ofColumnsOf: named).map { row[$0] }, environment)
    return error
  }
}

extension SQLError {
  /// Adds the fields that identify a table, or the one that stands for it. Removes the detail unless the current role may see that
  /// table's values.
  package func naming(_ changed: TableDescriptor, _ environment: any ExecutionEnvironment) -> SQLError {
    let table = environment.catalog.stored.logicalTable(of: changed)
    var error = self
    error.table = table.name
    error.schema = environment.catalog.schema(table.schema)?.name
    if detail != nil, (try? environment.mayShowValues(of: table)) != true { error.detail = nil }
    return error
  }
}
