import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// Writes partition keys, bounds and the conditions that bounds imply, in PostgreSQL's form.
package struct PartitionPrinter {
  private let context: any PlanningContext
  private let names: NameResolver
  private var printer: DefinitionPrinter { DefinitionPrinter(context, names: names) }

  /// A column of a key, as an operand of a comparison.
  private struct Operand {
    let text: String
    /// The text within a comparison, which shows a change of its type or collation.
    let compared: String
    let collateClause: String
    let column: PartitionKey.Column
  }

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

  /// The clause is empty if the column or the expression has the key's collation anyway.
  private func collateClause(of column: PartitionKey.Column, in table: TableDescriptor) throws -> String {
    guard let usual = Collation(of: column.type) else { return "" }
    let own: Collation?
    if let stored = column.expression {
      let (expression, deparser) = try printer.bind(stored, in: table, isPretty: false)
      own = CollationDerivation(of: [expression], columns: deparser.columns).collation
    } else {
      own = table.column(column.id).collation
    }
    let used: Collation = column.collation ?? usual
    return used == (own ?? usual) ? "" : names.collateClause(used)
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

  // MARK: - Conditions

  /// Returns the condition that all rows of a partition satisfy, including those of its ancestors. Returns nil if there is none.
  package func constraint(of table: TableDescriptor) throws -> String? {
    var conditions: [String] = []
    var child = table
    for parent in names.catalog.stored.ancestors(of: table) {
      guard let key = parent.partitionKey, let link = child.partitionOf else { throw SQLError.invalidCatalog }
      let operands = try key.columns.map { (column: PartitionKey.Column) -> Operand in
        let text =
          try column.expression.map { try printer.display($0, in: parent) }
          ?? Quoting.identifier(parent.column(column.id).name)
        let clause = try collateClause(of: column, in: parent)
        let type: SQLType = column.type == .varchar ? .text : column.type.base
        let isConverted = !clause.isEmpty || type.oid != column.type.oid
        let compared = isConverted ? "(\(text))::\(names.displayName(type, modifier: -1))" : text
        return Operand(text: text, compared: compared, collateClause: clause, column: column)
      }
      conditions = try self.conditions(for: key.decode(link.bound), on: operands, of: parent.oid) + conditions
      child = parent
    }
    return conditions.isEmpty ? nil : Self.join(conditions, "AND")
  }

  private func conditions(for bound: PartitionBound<Datum>, on operands: [Operand], of parent: OID) throws -> [String] {
    let notNull: [String] = operands.map { "(\($0.text) IS NOT NULL)" }
    switch bound {
    case .hash(let modulus, let remainder):
      let list = operands.map { $0.text }.joined(separator: ", ")
      return ["satisfies_hash_partition('\(parent)'::oid, \(modulus), \(remainder), \(list))"]
    case .range(let from, let to): return try notNull + conditions(from: from, to: to, on: operands)
    case .list(let values):
      let operand = operands[0]
      let literals: [String] = try values.compactMap { $0 }.map { try literal($0, operand) }
      var choices: [String] = literals.map { "(\(operand.compared) = \($0))" }
      if literals.count > 1, operand.column.type.element == nil {
        choices = ["(\(operand.compared) = ANY (ARRAY[\(literals.joined(separator: ", "))]))"]
      }
      guard literals.count < values.count else { return notNull + [Self.join(choices, "OR")] }
      return [Self.join(["(\(operand.text) IS NULL)"] + choices, "OR")]
    case .default:
      var values: [Datum?] = []
      var ranges: [String] = []
      for other in try names.catalog.stored.partitionMap(of: parent).partitions {
        if case .list(let listed) = other.bound { values += listed }
        if case .range(let from, let to) = other.bound {
          ranges.append(Self.join(try conditions(from: from, to: to, on: operands), "AND"))
        }
      }
      guard !values.isEmpty || !ranges.isEmpty else { return [] }
      values.sort { ($0 ?? Datum.null).compare($1 ?? Datum.null) < 0 }
      var taken: [String] = notNull + [Self.join(ranges, "OR")]
      if ranges.isEmpty { taken = try conditions(for: .list(values: values), on: operands, of: parent) }
      return ["(NOT \(Self.join(taken, "AND")))"]
    }
  }

  /// The leading columns in which both ends agree are fixed. The others are compared like rows: one alternative for each column in
  /// which a key can first differ from the end.
  private func conditions(from: [PartitionLimit<Datum>], to: [PartitionLimit<Datum>], on operands: [Operand]) throws
    -> [String]
  {
    func comparison(_ position: Int, _ symbol: String, _ value: Datum) throws -> String {
      "(\(operands[position].compared) \(symbol) \(try literal(value, operands[position])))"
    }
    var conditions: [String] = []
    for (lower, upper) in zip(from, to) {
      guard lower == upper, case .finite(let value) = lower else { break }
      conditions.append(try comparison(conditions.count, "=", value))
    }
    let start = conditions.count
    for (limits, isLower) in [(from, true), (to, false)] {
      var equalities: [String] = []
      var alternatives: [String] = []
      for position in start..<limits.count {
        guard case .finite(let value) = limits[position] else { break }
        let next: PartitionLimit<Datum> = position + 1 < limits.count ? limits[position + 1] : .minimum
        let symbol: String = isLower ? (next == .minimum ? ">=" : ">") : (next == .maximum ? "<=" : "<")
        alternatives.append(Self.join(equalities + [try comparison(position, symbol, value)], "AND"))
        equalities.append(try comparison(position, "=", value))
      }
      if !alternatives.isEmpty { conditions.append(Self.join(alternatives, "OR")) }
    }
    return conditions
  }

  private func literal(_ value: Datum, _ operand: Operand) throws -> String {
    try Deparser(columns: [], context: context).text(
      Expression(value, type: operand.column.type.base, modifier: operand.column.modifier)) + operand.collateClause
  }

  private static func join(_ conditions: [String], _ word: String) -> String {
    conditions.count <= 1 ? conditions.first ?? "true" : "(\(conditions.joined(separator: " \(word) ")))"
  }
}
