import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Computes the entries that rows have in one secondary index.
package final class IndexWriter {
  package struct Entry {
    package let key: [UInt8]
    package let value: [UInt8]
    /// Set if no other row may have the key: the values of the key columns.
    package let uniqueValues: [Datum]?
  }

  /// The keys of an index on expressions and the conditions of a partial index, compiled for one row of the table.
  private struct Expressions {
    let row: VectorSet
    let predicate: Conjunction
    let keys: ExpressionList
  }

  let descriptor: IndexDescriptor
  /// False while the index is being built.
  let isValid: Bool
  /// Whether new rows have to be noted for a `ConflictFinder`.
  let checksConflicts: Bool
  let callsUserCode: Bool
  private let keys: [Expression]
  /// One for each column of an inverted index.
  private let terms: [InvertedTerms]?
  /// Set for an approximate index.
  private let codes: CodeFormat?
  /// Nil if the keys are columns and every row has an entry.
  private let expressions: Expressions?
  /// Nil unless the index has a column whose values the typed format changes.
  private let normalizer: TypedNormalizer?
  private var resolved: ResolvedLayout
  private let context: ExecutionContext
  private var values: [Datum] = []
  private var buffer: [UInt8] = []

  /// Creates a writer that is ready for the context's current statement.
  package convenience init(_ rule: IndexRule, of rules: TableRules, _ evaluator: Evaluator) throws {
    try self.init(unopened: rule, of: rules, evaluator.context)
    try open(generation: evaluator.context.environment.directoryGeneration)
  }

  init(unopened rule: IndexRule, of rules: TableRules, _ context: ExecutionContext) throws {
    descriptor = rule.index
    isValid = rule.index.isValid
    keys = rule.keys
    callsUserCode = rule.isComputed && rule.callsUserCode
    checksConflicts = rule.index.conflicts != nil && rule.index.constraint != nil
    terms =
      try rule.index.method.isInverted
      ? rule.keys.enumerated().map { try InvertedTerms(rule.index, column: $0, type: $1.type) } : nil
    codes = rule.codeFormat
    guard codes != nil || !rule.index.method.isApproximate else { throw SQLError.invalidCatalog }
    resolved = ResolvedLayout(rules.table, index: rule.index)
    normalizer = TypedNormalizer(for: rule.index, of: rules.table)
    self.context = context
    guard rule.isComputed else {
      expressions = nil
      return
    }
    let row = VectorSet(rules.columns)
    let compiler = ExpressionCompiler(for: row, context)
    expressions = Expressions(
      row: row, predicate: try Conjunction(rule.predicate, compiler), keys: try ExpressionList(rule.keys, compiler))
  }

  /// Finds the index's storage. Must precede the first use in each statement.
  func open(generation: UInt64) throws { try resolved.resolve(context.environment, generation: generation) }

  var layout: TableLayout { resolved.layout }
  var keyTypes: [SQLType] { keys.map { $0.type } }

  /// Returns the values of the key columns, or nil if the index is partial and does not have the row.
  func keyValues(of row: [Datum]) throws -> [Datum]? {
    defer { values.recycle() }
    return try computeValues(of: normalizer?.apply(to: row) ?? row) ? values : nil
  }

  /// Fills `values`. Returns false if the row has no entry.
  private func computeValues(of row: [Datum]) throws -> Bool {
    guard let expressions else {
      for position in layout.keyPositions { values.append(row[position]) }
      return true
    }
    defer {
      expressions.row.vectors.removeValues()
      expressions.keys.reset()
    }
    expressions.row.append(row: row)
    guard try expressions.predicate.select(Rows(count: 1)).count == 1 else { return false }
    try expressions.keys.evaluate(count: 1)
    for vector in expressions.keys.vectors { values.append(vector[0]) }
    return true
  }

  /// Whether a change is an update that keeps the row's key and its indexed values, and therefore its entries.
  @inline(never) func keepsEntries(_ change: ChangedRow, rowKey: [UInt8]) -> Bool {
    guard let old = change.old, old.key == rowKey, let new = change.new else { return false }
    let positions = descriptor.usedColumns.map(layout.table.position(ofColumn:))
    return positions.allSatisfy { old.values[$0].isIdentical(to: new[$0]) }
  }

  /// Schedules the check of a row, unless it keeps its entries.
  @inline(never) func noteForCheck(_ change: ChangedRow, rowKey: [UInt8]) throws {
    guard !keepsEntries(change, rowKey: rowKey) else { return }
    try context.environment.note(rowKeys: [rowKey], toCheckAgainst: descriptor, of: layout.table)
  }

  /// The keys of the entries are distinct.
  package func entries(of row: [Datum], rowKey: [UInt8]) throws -> [Entry] {
    var entries: [Entry] = []
    try appendEntries(of: row, rowKey: rowKey, to: &entries)
    return entries
  }

  /// Adds a row's entries in an inverted index to a load, which drops those that are repeated.
  func loadTerms(of original: [Datum], rowKey: [UInt8], ordinal: Int, into entries: EntryBuffer) throws {
    guard let terms else { preconditionFailure("the index is inverted") }
    let row = try normalizer?.apply(to: original) ?? original
    defer { values.recycle() }
    guard try computeValues(of: row) else { return }
    let layout = layout
    let value = try layout.entry(for: row, rowKey: rowKey, isUnique: false, buffer: &buffer)
    var key: [UInt8] = []
    func add(_ code: [UInt8]) throws {
      try layout.makeKey(code: code, rowKey: rowKey, in: &key)
      try entries.append(ordinal: ordinal, key: key, row: value, note: [])
    }
    if let code = ConflictGroup(values, in: layout)?.code { try add(code) }
    for (column, indexed) in zip(terms, values) { try column.forEachCode(of: indexed, context.environment, visit: add) }
  }

  func appendEntries(of row: [Datum], rowKey: [UInt8], to entries: inout [Entry]) throws {
    guard let normalizer else { return try appendEntries(ofStored: row, rowKey: rowKey, to: &entries) }
    try appendEntries(ofStored: normalizer.apply(to: row), rowKey: rowKey, to: &entries)
  }

  /// Like `appendEntries`, for a row that is deleted or replaced.
  func appendEntries(ofRemoved row: [Datum], rowKey: [UInt8], to entries: inout [Entry]) throws {
    guard callsUserCode else { return try appendEntries(of: row, rowKey: rowKey, to: &entries) }
    try context.environment.removingEntries(from: descriptor, of: layout.table) {
      try appendEntries(of: row, rowKey: rowKey, to: &entries)
    }
  }

  /// The entries of an approximate index are in the order of their rows.
  @inline(never) private func entry(encodedBy format: CodeFormat, rowKey: [UInt8]) throws -> Entry {
    let code = try format.code(of: values[0], context.environment)
    return Entry(
      key: try layout.key(code: [], rowKey: rowKey), value: layout.entry(code: code, rowKey: rowKey), uniqueValues: nil)
  }

  private func appendEntries(ofStored row: [Datum], rowKey: [UInt8], to entries: inout [Entry]) throws {
    defer { values.recycle() }
    guard try computeValues(of: row) else { return }
    let layout = layout
    if let codes { return entries.append(try entry(encodedBy: codes, rowKey: rowKey)) }
    let isUnique = layout.isUnique(values)
    let value = try layout.entry(for: row, rowKey: rowKey, isUnique: isUnique, buffer: &buffer)
    guard let terms else {
      let key = try layout.key(values, rowKey: rowKey)
      return entries.append(Entry(key: key, value: value, uniqueValues: isUnique ? values : nil))
    }
    if let code = ConflictGroup(values, in: layout)?.code {
      entries.append(Entry(key: try layout.key(code: code, rowKey: rowKey), value: value, uniqueValues: nil))
    }
    var seen: Set<[UInt8]> = []
    for (column, indexed) in zip(terms, values) {
      context.environment.charge(work: indexed.byteCount)
      for code in try column.codes(of: indexed, context.environment) where seen.insert(code).inserted {
        entries.append(Entry(key: try layout.key(code: code, rowKey: rowKey), value: value, uniqueValues: nil))
      }
    }
  }
}
