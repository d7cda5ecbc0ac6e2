import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLTypes

/// Moves indexes, constraints and partition keys from PCRE2 to the current regular expressions (Docs/Decisions/0381). Before cluster
/// version 4 it does nothing. A generated column needs no code here, because SET EXPRESSION stores a new expression.
struct PatternConverter {
  private let editor: SchemaEditor
  private var isFinalized: Bool { editor.statement.clusterVersion >= .fourth }

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// The caller then evaluates the expression for all rows.
  func convert(_ expression: inout StoredExpression) {
    if isFinalized { expression.patternVersion = .automaton }
  }

  /// The caller then builds all entries, and checks them for conflicts.
  func convert(_ index: inout IndexDescriptor) {
    guard isFinalized, !index.expressions.isEmpty else { return }
    for position in index.columns.indices { index.columns[position].expression?.patternVersion = .automaton }
    index.predicate?.patternVersion = .automaton
  }

  /// Converts a check of a locked table, and its copies in the tables that `propagation` reaches. Throws 23514.
  ///
  /// Unlike other validations, it excludes writers, because they obey only the old version.
  func convertCheck(_ name: String, of oid: OID, _ propagation: Propagation) throws {
    guard isFinalized, let named = editor.names.catalog.table(oid) else { return }
    let below = named.inheritableCheck(name) == nil ? [] : editor.names.catalog.stored.tables(below: named)
    guard try ([named] + below).contains(where: { try position(ofOldCheck: name, in: $0) != nil }) else { return }
    let locking = editor.locking(.againstWriters)
    var targets = [try locking.lockTable(oid).oid]
    if named.inheritableCheck(name) != nil {
      try locking.hierarchy.lockTables(below: oid)
      targets += try propagation.tablesBelow { _ in ChangeScope(reach: .tablesBelow, conflictsWithEvents: false) }
    }
    for target in targets {
      var table = try locking.lockTable(target)
      guard let position = try position(ofOldCheck: name, in: table) else { continue }
      convert(&table.checks[position].expression)
      // Otherwise the statement validates it next.
      if table.checks[position].isValidated { try locking.rebuilder.validate(table, checks: [name]) }
      try locking.save(.table(table))
    }
  }

  private func position(ofOldCheck name: String, in table: TableDescriptor) throws -> Int? {
    try table.checks.firstIndex { try $0.name === name && usesPCRE2($0.expression, in: table) }
  }

  /// Converts the key of a table that is locked with all its partitions. Throws 23514 if a row would belong to another partition.
  func convertPartitionKey(of oid: OID) throws {
    guard isFinalized, var table = editor.names.catalog.table(oid), var key = table.partitionKey,
      try key.expressions.contains(where: { try usesPCRE2($0, in: table) })
    else { return }
    for position in key.columns.indices { key.columns[position].expression?.patternVersion = .automaton }
    try PartitionValidator(editor).checkPlacement(in: table, by: key)
    table.partitionKey = key
    try editor.save(.table(table))
    try editor.hierarchy.invalidateWriters(below: oid)
  }

  private func usesPCRE2(_ expression: StoredExpression, in table: TableDescriptor) throws -> Bool {
    try Binder(editor.statement, names: editor.names).usesPCRE2(expression, in: table)
  }
}
