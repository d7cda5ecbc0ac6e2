import FSSQLTypes

/// The comparisons of records and arrays whose parts cannot all be compared, such as two rows with a `json` column.
///
/// PostgreSQL looks for the operator of a field or an element only when a comparison reaches that part (`record_eq`, `array_eq`).
/// A definition with such a comparison is therefore valid, and rows that differ in an earlier field compare without an error.
/// These functions have no `Function.comparison`, so a plan never replaces a call by a hash table or an index.
package enum CheckedComparisons {
  static let isDistinctName = "IS DISTINCT FROM"

  package static let isDistinct = Function(
    isDistinctName, [.any, .any], .bool, .acceptsNull,
    .scalar { (call: Call) throws -> Datum in
      guard !call[0].isNull, !call[1].isNull else { return .bool(call[0].isNull != call[1].isNull) }
      return .bool(try compare(call[0], call[1], needsOrder: false) != 0)
    })

  private static let operators: [Function] = Comparison.allCases.map { (comparison: Comparison) -> Function in
    let needsOrder = comparison != .equal && comparison != .notEqual
    let body = Function.Body.scalar { (call: Call) throws -> Datum in
      .bool(comparison.holds(for: try compare(call[0], call[1], needsOrder: needsOrder)))
    }
    return Function(comparison.rawValue, [.any, .any], .bool, [], body)
  }

  package static func function(for comparison: Comparison) -> Function {
    guard let function = operators.first(where: { $0.name == comparison.rawValue }) else {
      preconditionFailure("each comparison has a function")
    }
    return function
  }

  package static func contains(_ function: Function) -> Bool {
    function === isDistinct || operators.contains { $0 === function }
  }

  /// Whether the fields at one position of two records have the same type. An untyped literal counts as `text`.
  package static func areSimilar(_ left: Field, _ right: Field) -> Bool {
    let types: [SQLType] = [left.type, right.type].map { $0 == .unknown ? .text : $0 }
    return types[0] == types[1] || types[0].isRow && types[1].isRow
  }

  /// Compares two records, or two arrays whose elements have no operators. Throws 42804 or 42883.
  private static func compare(_ left: Datum, _ right: Datum, needsOrder: Bool) throws -> Int {
    guard case .array(let array) = left else { return try compareFields(left.record, right.record, needsOrder) }
    guard needsOrder || array.shape == right.array.shape else { return 1 }
    throw missingOperator(for: array.elementType, needsOrder)
  }

  private static func compareFields(_ left: Record, _ right: Record, _ needsOrder: Bool) throws -> Int {
    for (position, (own, other)) in zip(left.fields, right.fields).enumerated() {
      guard areSimilar(own, other) else {
        throw SQLError(
          .datatypeMismatch,
          "cannot compare dissimilar column types \(own.type.displayName) and \(other.type.displayName) "
            + "at record column \(position + 1)")
      }
      guard own.type.isComparable else { throw missingOperator(for: own.type, needsOrder) }
      let order = left.values[position].compare(right.values[position])
      if order != 0 { return order }
    }
    guard left.values.count == right.values.count else {
      throw SQLError(.datatypeMismatch, "cannot compare record types with different numbers of columns")
    }
    return 0
  }

  private static func missingOperator(for type: SQLType, _ needsOrder: Bool) -> SQLError {
    guard needsOrder else { return SQLError.noOperator("an equality", for: type) }
    return SQLError(.undefinedFunction, "could not identify a comparison function for type \(type.displayName)")
  }
}
