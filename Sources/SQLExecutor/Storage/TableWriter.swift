import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes
import FSTables

/// Computes the entries that rows have in one secondary index.
package struct IndexWriter {
  package struct Entry {
    package let key: [UInt8]
    package let value: [UInt8]
    /// Set if no other row may have the key: the values of the key columns.
    package let uniqueValues: [Datum]?
  }

  let layout: TableLayout
  let rule: IndexRule
  /// The columns that the rule uses, one for each of the table's.
  private let columns: [ColumnID]
  private let evaluator: Evaluator

  package init(_ rule: IndexRule, of rules: TableRules, _ evaluator: Evaluator) throws {
    layout = try evaluator.context.environment.layout(of: rules.table, index: rule.index)
    (self.rule, columns, self.evaluator) = (rule, rules.columns, evaluator)
  }

  /// Returns the values of the key columns, or nil if the index is partial and does not have the row.
  func keyValues(of row: [Datum]) throws -> [Datum]? {
    guard rule.isComputed else { return layout.keyValues(of: row) }
    let batch = Batch(columns: columns, rows: [row])
    return try evaluator.matches(rule.predicate, in: batch).isEmpty ? nil : evaluator.vectors(rule.keys, batch).row(0)
  }

  /// The keys of the entries are distinct.
  package func entries(of row: [Datum], rowKey: [UInt8]) throws -> [Entry] {
    guard let values = try keyValues(of: row) else { return [] }
    let value = try layout.entry(for: row, rowKey: rowKey)
    guard rule.index.method == .gin else {
      return [
        Entry(
          key: try layout.key(values, rowKey: rowKey), value: value,
          uniqueValues: layout.isUnique(values) ? values : nil)
      ]
    }
    var seen: Set<[UInt8]> = []
    return try InvertedTerms.terms(of: values[0]).map { try layout.key(term: $0, rowKey: rowKey) }
      .filter { seen.insert($0).inserted }.map { Entry(key: $0, value: value, uniqueValues: nil) }
  }
}

/// Changes the rows of one table, keeps its indexes in step, and notes the changes that concern foreign keys.
package struct TableWriter {
  /// An insertion, an update or a deletion.
  package struct Change {
    /// The locked row that is replaced.
    package var old: (key: [UInt8], values: [Datum])?
    package var new: [Datum]?

    package init(old: (key: [UInt8], values: [Datum])? = nil, new: [Datum]? = nil) {
      self.old = old
      self.new = new
    }
  }

  package let primary: TableLayout
  let secondary: [IndexWriter]
  private let writes: WriteSet
  private let environment: any ExecutionEnvironment
  /// False while a table is rewritten, which changes no reference.
  package var checksForeignKeys = true

  package init(_ rules: TableRules, _ context: ExecutionContext) throws {
    (writes, environment) = (context.writes, context.environment)
    primary = try context.environment.layout(of: rules.table)
    secondary = try rules.indexes.map { try IndexWriter($0, of: rules, Evaluator(context)) }
  }

  private struct Step {
    /// A key with a row's key is removed only if its entry points to that row.
    var removed: [(key: [UInt8], owner: [UInt8]?)] = []
    /// A key with an index must not exist yet.
    var added: [(key: [UInt8], row: [UInt8], unique: (index: IndexDescriptor?, values: [Datum])?)] = []
  }

  /// Applies changes in order, and returns the new key of each row. Like PostgreSQL, it checks uniqueness row by row.
  /// Calls `progress` with the position of the change that it is about to process, or with nil for work that concerns them all.
  @discardableResult
  package func apply(_ changes: [Change], progress: (Int?) -> Void = { _ in }) throws -> [[UInt8]?] {
    let steps = try changes.enumerated().map { position, change in
      progress(position)
      return try step(change)
    }
    progress(nil)
    try writes.lock(steps.flatMap { $0.removed.map(\.key) + $0.added.map(\.key) }, areNew: true)
    for (position, step) in steps.enumerated() {
      progress(position)
      for (key, owner) in step.removed where try owner == nil || owner == writes[key].map(primary.rowKey) {
        try writes.write(key, nil)
      }
      for (key, row, unique) in step.added {
        if let unique, writes[key] != nil {
          throw try primary.table.duplicate(unique.values, in: unique.index, environment)
        }
        try writes.write(key, row)
      }
    }
    progress(nil)
    try environment.note(changes, of: primary.table, checksForeignKeys: checksForeignKeys)
    return steps.map { $0.added.first?.key }
  }

  private func step(_ change: Change) throws -> Step {
    var (step, newKey) = (Step(), [UInt8]?.none)
    if let row = change.new {
      let values = primary.keyValues(of: row)
      let key =
        primary.index != nil ? try primary.key(values) : change.old?.key ?? primary.key(rowID: environment.nextRowID())
      step.added.append((key, try primary.encode(row), key == change.old?.key ? nil : (primary.index, values)))
      newKey = key
    }
    if let old = change.old, old.key != newKey { step.removed.append((old.key, nil)) }
    for writer in secondary {
      let old = try change.old.map { try writer.entries(of: $0.values, rowKey: $0.key) } ?? []
      let new = try change.new.map { try writer.entries(of: $0, rowKey: newKey ?? []) } ?? []
      #if PLANTED_BUGS
        if PlantedBug.indexEntryKept.isPlanted, !old.isEmpty, !new.isEmpty, old[0].key != new[0].key { continue }
      #endif
      add(old, new, of: writer.rule.index, oldKey: change.old?.key, to: &step)
    }
    return step
  }

  private func add(
    _ old: [IndexWriter.Entry], _ new: [IndexWriter.Entry], of index: IndexDescriptor, oldKey: [UInt8]?,
    to step: inout Step
  ) {
    var kept: Set<[UInt8]> = []
    if !old.isEmpty, old.first?.value == new.first?.value {
      guard old.count > 1 || new.count > 1 || old[0].key != new[0].key else { return }
      kept = Set(old.map(\.key)).intersection(new.map(\.key))
    }
    // While a unique index is built, the row may have no entry yet, and a duplicate may have one with the same key.
    step.removed += old.filter { !kept.contains($0.key) }.map { ($0.key, index.isValid ? nil : oldKey) }
    step.added += new.filter { !kept.contains($0.key) }.map { ($0.key, $0.value, $0.uniqueValues.map { (index, $0) }) }
  }
}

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

  fileprivate func duplicate(_ values: [Datum], in index: IndexDescriptor?, _ environment: any ExecutionEnvironment)
    throws -> SQLError
  {
    var error = SQLError(
      .uniqueViolation, "duplicate key value violates unique constraint \"\(index?.name ?? "")\"",
      detail: "\(try describeKey(values, in: index, environment)) already exists.")
    error.constraint = index?.name
    return error.naming(self, environment)
  }

  /// Lists values for an error message, and shortens long ones.
  private static func describe(_ values: [Datum], as types: [SQLType], _ environment: any ExecutionEnvironment) throws
    -> String
  {
    try zip(values, types).map { value, type in
      let text = value.isNull ? Array("null".utf8) : try TextFormat.format(value, as: type, environment)
      return String(utf8: text.truncated(toBytes: 64)) + (text.count > 64 ? "..." : "")
    }.joined(separator: ", ")
  }
}

extension SQLError {
  /// Adds the fields that identify a table.
  package func naming(_ table: TableDescriptor, _ environment: any ExecutionEnvironment) -> SQLError {
    var error = self
    error.table = table.name
    error.schema = environment.catalog.schema(table.schema)?.name
    // The detail shows values of the row.
    if (try? environment.clientCanRead(table)) != true { error.detail = nil }
    return error
  }
}
