import FSSQLCatalog
import FSSQLTypes

/// Writes partition keys, bounds and the conditions that bounds imply, in PostgreSQL's form.
package struct PartitionPrinter {
  private let context: any PlanningContext
  private let names: NameResolver
  private var printer: DefinitionPrinter { DefinitionPrinter(context, names: names) }

  package init(_ context: any PlanningContext, names: NameResolver) {
    self.context = context
    self.names = names
  }

  /// Returns what follows PARTITION BY, or nil unless the table is partitioned.
  package func key(of table: TableDescriptor) throws -> String? {
    guard let key = table.partitionKey else { return nil }
    let texts = try printer.keys(of: key.asIndex, in: table, isPretty: false)
    let columns: [String] = try zip(texts, key.columns).map { try $0.text + collateClause(of: $1, in: table) }
    return "\(key.strategy.rawValue.uppercased()) (\(columns.joined(separator: ", ")))"
  }

  private func collateClause(of column: PartitionKey.Column, in table: TableDescriptor) throws -> String {
    try explicitCollation(of: column, in: table).map(names.collateClause) ?? ""
  }

  /// Returns the key's collation, unless the column or the expression has it anyway.
  func explicitCollation(of column: PartitionKey.Column, in table: TableDescriptor) throws -> Collation? {
    guard let usual = Collation(of: column.type) else { return nil }
    let own: Collation?
    if let stored = column.expression {
      let (expression, deparser) = try printer.bind(stored, in: table, isPretty: false)
      own = CollationDerivation(of: [expression], columns: deparser.columns).collation
    } else {
      own = table.column(column.id).collation
    }
    let used: Collation = column.collation ?? usual
    return used == (own ?? usual) ? nil : used
  }

  /// Returns FOR VALUES or DEFAULT, or nil unless the table is a partition.
  package func bound(of table: TableDescriptor) throws -> String? {
    guard let link = table.partitionOf, let key = names.catalog.table(link.parent)?.partitionKey else { return nil }
    func list(_ limits: [PartitionLimit<String>]) -> String {
      limits.map { (limit: PartitionLimit<String>) -> String in
        if case .finite(let text) = limit { text } else { limit == .minimum ? "MINVALUE" : "MAXVALUE" }
      }.joined(separator: ", ")
    }
    let bound: PartitionBound<String> = try key.decode(link.bound).map { (value: Datum, position: Int) -> String in
      let type = key.columns[position].type
      let text = try Deparser(columns: [], context: context).text(Expression(value, type: type.base))
      // A quoted value needs no cast here.
      guard text.utf8.first == UInt8(ascii: "'") else { return text }
      return Quoting.standardLiteral(String(utf8: try TextFormat.format(value, as: type, context)))
    }
    switch bound {
    case .default: return "DEFAULT"
    case .list(let values): return "FOR VALUES IN (\(values.map { $0 ?? "NULL" }.joined(separator: ", ")))"
    case .range(let from, let to): return "FOR VALUES FROM (\(list(from))) TO (\(list(to)))"
    case .hash(let modulus, let remainder): return "FOR VALUES WITH (modulus \(modulus), remainder \(remainder))"
    }
  }

  /// Returns the condition that all rows of a partition satisfy, including those of its ancestors. Returns nil if there is none.
  package func constraint(of table: TableDescriptor) throws -> String? {
    try PartitionCondition(names.catalog.stored).text(for: table) { column, parent in
      let text =
        try column.expression.map { try printer.display($0, in: parent) }
        ?? Quoting.identifier(parent.column(column.id).name)
      let clause = try collateClause(of: column, in: parent)
      let isConverted = !clause.isEmpty || column.comparedType.oid != column.type.oid
      let compared = isConverted ? "(\(text))::\(names.displayName(column.comparedType, modifier: -1))" : text
      return PartitionCondition.Operand(text: text, compared: compared, column: column) { constant in
        try Deparser(columns: [], context: context).text(constant) + clause
      }
    }
  }
}
