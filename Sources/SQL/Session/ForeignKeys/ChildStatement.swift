import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// The SQL that finds, deletes or updates the referencing rows for a list of values. It joins the referencing table `c` with the
/// arguments `k` of each column's `ColumnComparison.Search`, and so can use any suitable index.
///
///     DELETE FROM ONLY public.line c USING pg_catalog.unnest($1, $2, $3) k(v0, v1, v2)
///       WHERE c.code::bpchar = k.v0 AND c.code COLLATE "C" >= k.v1 AND c.code COLLATE "C" <= k.v2
struct ChildStatement {
  enum Purpose: Hashable {
    /// Returns the arguments that match one row, if there is any.
    case find(ColumnComparison.Side)
    /// Like `find`, for children that are null in the columns with true.
    case findPartlyNull([Bool])
    case delete
    case update(ForeignKeyAction, isForDeletion: Bool)

    /// The side from which the values come.
    fileprivate var side: ColumnComparison.Side {
      switch self {
      case .find(let side): side
      case .findPartlyNull: .child
      case .delete, .update: .parent
      }
    }
  }

  let text: String
  let parameterTypes: [SQLType]
  private let side: ColumnComparison.Side
  private let comparison: KeyComparison
  /// The columns of `k`. Each parameter is an array with the values of one of them.
  private let fields: [Field]
  /// There are no arrays of arrays. If a column of `k` is an array, the only parameter therefore has a record for each row.
  private let passesRecords: Bool

  /// `names` has no search path.
  init(
    _ purpose: Purpose, _ key: ForeignKeyDescriptor, of child: TableDescriptor, _ comparison: KeyComparison,
    names: NameResolver
  ) throws {
    var join = Join(names: names)
    for (position, id) in key.columns.enumerated() {
      let column = "c." + Quoting.identifier(child.column(id).name)
      if case .findPartlyNull(let nulls) = purpose, nulls[position] {
        join.conditions.append("\(column) IS NULL")
      } else {
        join.add(column, comparison.columns[position], side: purpose.side)
      }
    }
    // A foreign key does not apply to the tables that inherit from its table.
    let table = (child.isPartitioned ? "" : "ONLY ") + names.displayName(.table(child), isQualified: true)
    switch purpose {
    case .find, .findPartlyNull: text = "SELECT k.* FROM \(table) c, \(join.sourceAndConditions) LIMIT 1"
    case .delete: text = "DELETE FROM \(table) c \(join.selection(keyword: "USING"))"
    case .update(let action, let isForDeletion):
      var assignments: [String] = []
      for position in (isForDeletion ? key.options.assignedOnDelete : nil) ?? Array(key.columns.indices) {
        var value = action == .setNull ? "NULL" : "DEFAULT"
        if action == .cascade { value = join.argument(comparison.columns[position].assignedType) }
        assignments.append("\(Quoting.identifier(child.column(key.columns[position]).name)) = \(value)")
      }
      text = "UPDATE \(table) c SET \(assignments.joined(separator: ", ")) \(join.selection(keyword: "FROM"))"
    }
    side = purpose.side
    self.comparison = comparison
    fields = join.fields
    passesRecords = join.passesRecords
    let elements: [SQLType] = join.passesRecords ? [.record] : join.fields.map { $0.type }
    parameterTypes = try elements.map { try $0.arrayType() }
  }

  /// Returns the rows of `k` for one list of values, without the new values of a cascade. Throws 42804 or 54000.
  func arguments(for values: [Datum], _ context: any TypeContext) throws -> [[Datum]] {
    guard !comparison.isDirect else { return [values.filter { !$0.isNull }] }
    var choices: [[[Datum]]] = []
    for (column, value) in zip(comparison.columns, values) where !value.isNull {
      choices.append(try column.arguments(for: value, of: side, context))
    }
    return try KeyComparison.combinations(of: choices)
  }

  /// Returns the parameters for the rows of `k`.
  func parameters(for rows: [[Datum]]) throws -> [Datum] {
    guard !passesRecords else { return [.list(try rows.map { Datum.record(try Record(fields, $0)) }, of: .record)] }
    return fields.enumerated().map { position, field in Datum.list(rows.map { $0[position] }, of: field.type) }
  }
}

/// Collects the columns of `k` and the conditions of the join.
private struct Join {
  let names: NameResolver
  var conditions: [String] = []
  private(set) var fields: [Field] = []
  /// The first equality, as a condition on `c` alone. It lets a scan read all matches of the list at once.
  private var filter: String?

  init(names: NameResolver) { self.names = names }

  var passesRecords: Bool { fields.contains { $0.type.element != nil } }

  /// Adds a column to `k`, and returns its name.
  mutating func argument(_ type: SQLType) -> String {
    // Comparisons take text, and would cast the whole array again for each batch.
    fields.append(Field("v\(fields.count)", type == .varchar ? .text : type))
    return "k.v\(fields.count - 1)"
  }

  mutating func add(_ column: String, _ comparison: ColumnComparison, side: ColumnComparison.Side) {
    let collate = " COLLATE " + names.qualifiedName(of: comparison.collation)
    switch comparison.search(for: side) {
    case .equal(let type):
      let needsCollation = !comparison.childHasCollation && Collation(of: type) != nil
      addEquality(column + (needsCollation ? collate : ""), type, isFilter: true)
    case .cast(let type, let bounds):
      let cast = "\(column)::\(names.displayName(type, modifier: -1))"
      addEquality(cast + (Collation(of: type) == nil ? "" : collate), type, isFilter: bounds == nil)
      guard let bounds else { return }
      let comparesBytes = bounds.category == .string && bounds != .citext
      let ordered = column + (comparesBytes ? " COLLATE " + names.qualifiedName(of: Collation.c) : "")
      let low = argument(bounds)
      let high = argument(bounds)
      conditions.append("\(ordered) >= \(low) AND \(ordered) <= \(high)")
    }
  }

  private mutating func addEquality(_ value: String, _ type: SQLType, isFilter: Bool) {
    // A name would bring a collation of its own.
    let other = argument(type == .name ? .text : type)
    conditions.append("\(value) = \(other)")
    if isFilter, filter == nil { filter = "\(value) = ANY($\(fields.count))" }
    // An index join cannot look up arrays, but a range makes the planner consider a scan for each one.
    if type.element != nil { conditions.append("\(value) >= \(other) AND \(value) <= \(other)") }
  }

  var sourceAndConditions: String {
    guard !passesRecords else {
      let columns: [String] = fields.map { "\($0.name) \(names.displayName($0.type, modifier: -1))" }
      return
        "pg_catalog.unnest($1) k(\(columns.joined(separator: ", "))) WHERE \(conditions.joined(separator: " AND "))"
    }
    let arrays: [String] = fields.indices.map { "$\($0 + 1)" }
    var source = "pg_catalog.unnest(\(arrays.joined(separator: ", ")))"
    // In FROM, `unnest` would split a composite value into its fields.
    if fields.contains(where: { $0.type.isComposite }) {
      source = "(SELECT \(arrays.map { "pg_catalog.unnest(\($0))" }.joined(separator: ", ")))"
    }
    let all: [String] = (filter.map { [$0] } ?? []) + conditions
    return "\(source) k(\(fields.map { $0.name }.joined(separator: ", "))) WHERE \(all.joined(separator: " AND "))"
  }

  /// Returns the end of a DELETE or an UPDATE. With one array, the filter alone finds the rows.
  func selection(keyword: String) -> String {
    guard fields.count == 1, !passesRecords, let filter else { return "\(keyword) \(sourceAndConditions)" }
    return "WHERE \(filter)"
  }
}
