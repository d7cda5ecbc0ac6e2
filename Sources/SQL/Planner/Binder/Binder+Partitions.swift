import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

extension Binder {
  /// Returns the condition that all rows of a partition satisfy, or nil if there is none. No ancestor may be partitioned by hash.
  ///
  /// The text has only built-in operators and placeholders. Keys and bounds are never printed, because a session could read their
  /// names and values differently.
  package func condition(ofPartition table: TableDescriptor) throws -> Expression? {
    precondition(isInternal, "the server writes the condition")
    let ids = scope(for: table).columns
    var placeholders: [Output] = []
    func name(_ value: Expression) -> String {
      let name = "p\(placeholders.count)"
      placeholders.append(Output(name: name, value: value))
      return name
    }
    let text = try PartitionCondition(names.catalog.stored).text(for: table) { column, parent in
      let row: [ColumnID] = try table.positions(ofColumnsOf: parent).map { ids[$0] }
      let key: Expression =
        try column.expression.map { try bind($0, in: parent, columns: row) }
        ?? reference(row[parent.position(ofColumn: column.id)])
      let collation = try PartitionPrinter(context, names: names).explicitCollation(of: column, in: parent)
      let compared =
        try column.comparedType.oid == key.type.oid ? key : coerce(key, to: column.comparedType, in: .explicit)
      return PartitionCondition.Operand(text: name(key), compared: name(compared ?? key), column: column) { bound in
        var constant = bound
        constant.collation = collation
        if collation != nil { self.usesCollations = true }
        return name(constant)
      }
    }
    guard let text else { return nil }
    let scope = Scope()
    scope.add(Scope.Range(alias: "", columns: placeholders))
    let condition = try bind(Parser.expression(text: text), in: scope, clause: .check)
    // A constraint has one version of regular expressions, but the keys of the levels can differ.
    return condition.patternVersions.count > 1 ? nil : condition
  }
}
