import FSSQLTypes

/// Decides which rows a foreign key connects. Checks, locks, actions, validation and the integrity check all use this type, and
/// compare no referencing value with a referenced one by themselves.
///
/// A *child* is a list of values of the referencing columns, and a *parent* one of the referenced columns. Both are in the order of
/// the key's columns, and have no nulls.
package struct KeyComparison {
  package let columns: [ColumnComparison]
  /// Whether a child can be looked up in the referenced index as it is.
  package let isDirect: Bool

  /// Each column can double the number of combinations.
  private static let combinationsMax = 256

  /// Throws 42804 if the types of two columns cannot be compared.
  package init(_ key: ForeignKeyDescriptor, from child: TableDescriptor, to parent: TableDescriptor) throws {
    let index = parent.allIndexes.first { $0.oid == key.parentIndex }
    var columns: [ColumnComparison] = []
    for (own, other) in zip(key.columns.map(child.column), key.parentColumns.map(parent.column)) {
      let indexed = index?.columns.first { $0.id == other.id }
      guard let column = ColumnComparison(child: own, parent: other, indexed: indexed) else {
        throw key.incompatibility(of: own, with: other)
      }
      columns.append(column)
    }
    self.columns = columns
    isDirect = columns.allSatisfy { $0.isDirect }
  }

  /// Whether the session's time zone decides which values are equal.
  package var dependsOnTimeZone: Bool { columns.contains { $0.dependsOnTimeZone } }

  /// Whether children that a key of their own table cannot tell apart are certain to have the same parent.
  package var followsChildEquality: Bool { isDirect && columns.allSatisfy { $0.childHasCollation } }

  /// Whether all rows that an earlier comparison has connected stay so, after a change of types that has kept their values.
  package func keepsMatches(of earlier: KeyComparison) -> Bool {
    zip(earlier.columns, columns).allSatisfy { !$0.truncates || $1.truncates }
  }

  /// Returns nil unless exactly one parent is possible for the child.
  package func onlyParent(of child: [Datum], _ context: any TypeContext) -> [Datum]? {
    var parent: [Datum] = []
    for (column, value) in zip(columns, child) {
      let found = column.parents(of: value, in: context.timeZone, context)
      guard found.count == 1 else { return nil }
      parent += found
    }
    return parent
  }

  /// Returns for each child whether it is an orphan. Throws 54000.
  ///
  /// - Parameter absent: Returns those of some parents that the referenced table does not have.
  package func findOrphans(
    among children: [[Datum]], in zone: SQLTimeZone, _ context: any TypeContext,
    absent: ([[Datum]]) throws -> [[Datum]]
  ) throws -> [Bool] {
    context.charge(work: 32 * children.count)
    let candidates = try children.map { (child: [Datum]) -> [[Datum]] in
      guard !isDirect else { return [child] }
      let choices: [[[Datum]]] = zip(columns, child).map { column, value in
        column.parents(of: value, in: zone, context).map { [$0] }
      }
      return try Self.combinations(of: choices)
    }
    // Never iterated.
    let missing = Set(try absent(candidates.flatMap { $0 }))
    return candidates.map { $0.allSatisfy(missing.contains) }
  }

  /// Throws the error of the cast if a child is an orphan because that fails.
  package func checkCasts(of child: [Datum], _ context: any TypeContext) throws {
    for (column, value) in zip(columns, child) { _ = try column.convert(value, in: context.timeZone, context) }
  }

  /// Whether two children are the same reference.
  package func areEqual(_ first: [Datum], _ second: [Datum], _ context: any TypeContext) -> Bool {
    columns.indices.allSatisfy { position in
      guard let a = try? columns[position].convert(first[position], in: context.timeZone, context),
        let b = try? columns[position].convert(second[position], in: context.timeZone, context)
      else { return false }
      return a == b
    }
  }

  /// Whether a child to which a cascade assigns these new values of its parent still refers to it. They can be null.
  package func survivesAssignment(_ parent: [Datum], _ context: any TypeContext) -> Bool {
    zip(columns, parent).allSatisfy { $0.survivesAssignment($1, context) }
  }

  /// Returns each concatenation of one list from every choice. Throws 54000.
  package static func combinations(of choices: [[[Datum]]]) throws -> [[Datum]] {
    var result: [[Datum]] = [[]]
    for choice in choices {
      result = result.flatMap { start in choice.map { start + $0 } }
      guard result.count <= combinationsMax else {
        throw SQLError(
          .programLimitExceeded, "too many columns of a foreign key have a time that is ambiguous in this time zone",
          hint: "Give the referencing columns the types of the referenced ones.")
      }
    }
    return result
  }
}

extension ForeignKeyDescriptor {
  /// Whether children that are equal as `Datum`s can have different parents, so that none may be skipped as a repetition.
  package func mayDistinguishEqualValues(of table: TableDescriptor) -> Bool {
    columns.contains { table.columns[table.position(ofColumn: $0)].type == .citext }
  }

  package func incompatibility(of child: ColumnDescriptor, with parent: ColumnDescriptor) -> SQLError {
    SQLError(
      .datatypeMismatch, "foreign key constraint \"\(name)\" cannot be implemented",
      detail:
        "Key columns \"\(child.name)\" and \"\(parent.name)\" are of incompatible types: \(child.type.displayName) and \(parent.type.displayName)."
    )
  }
}
