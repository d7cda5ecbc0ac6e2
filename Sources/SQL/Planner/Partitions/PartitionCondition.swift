import FSSQLCatalog
import FSSQLTypes

/// Writes the condition that the bounds of a partition and of its ancestors imply, in PostgreSQL's form. The caller decides how
/// keys and constants are written.
struct PartitionCondition {
  /// A column of a key, as an operand of a comparison.
  struct Operand {
    let text: String
    /// The text within a comparison, which shows a change of its type or collation.
    let compared: String
    let column: PartitionKey.Column
    /// Writes a constant with which the operand is compared.
    let write: (Expression) throws -> String
  }

  private let catalog: StoredCatalog

  init(_ catalog: StoredCatalog) { self.catalog = catalog }

  /// Returns nil if the bounds imply no condition.
  func text(for table: TableDescriptor, operand: (PartitionKey.Column, _ parent: TableDescriptor) throws -> Operand)
    throws -> String?
  {
    var conditions: [String] = []
    var child = table
    for parent in catalog.ancestors(of: table) {
      guard let key = parent.partitionKey, let link = child.partitionOf else { throw SQLError.invalidCatalog }
      let operands: [Operand] = try key.columns.map { try operand($0, parent) }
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
      for other in try catalog.partitionMap(of: parent).partitions {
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
    try operand.write(Expression(value, type: operand.column.type.base, modifier: operand.column.modifier))
  }

  private static func join(_ conditions: [String], _ word: String) -> String {
    conditions.count <= 1 ? conditions.first ?? "true" : "(\(conditions.joined(separator: " \(word) ")))"
  }
}

extension PartitionKey.Column {
  var comparedType: SQLType { type == .varchar ? .text : type.base }
}
