import FSSQLCatalog
import FSSQLTypes

/// Finds the collation of expressions (PostgreSQL's manual, section 24.2.1).
///
/// A text expression has the collation of its text inputs. A COLLATE clause gives an *explicit* collation, and a column
/// an *implicit* one. An explicit collation overrides an implicit one, and any implicit one overrides the default.
/// A `name` that inherits no collation, such as `current_user`, has the implicit collation "C".
package struct CollationDerivation {
  private var explicit: [Collation] = []
  private var implicit: [Collation] = []
  private var hasName = false

  package init(of inputs: [Expression], columns: [ColumnInfo]) {
    var waiting = inputs
    var hasPlainName = false
    while let input = waiting.popLast() {
      guard let ofType = Collation(of: input.type) else { continue }
      if ofType == .c { hasName = true }
      if let collation = input.collation {
        if !explicit.contains(collation) { explicit.append(collation) }
      } else if let column = input.column ?? input.subquery?.columns.first {
        if let collation = columns[column].collation, !implicit.contains(collation) { implicit.append(collation) }
        if ofType == .c, columns[column].collation == nil { hasPlainName = true }
      } else if let collation = input.declaredCollation {
        if !implicit.contains(collation) { implicit.append(collation) }
      } else if case let sources = input.collationSources, sources.contains(where: { Collation(of: $0.type) != nil }) {
        waiting += sources
      } else if ofType == .c, input.collationConversion == nil {
        hasPlainName = true
      }
    }
    // Without a conflict, `effective` supplies "C".
    if hasPlainName, implicit.contains(where: { $0 != .c && $0 != .default }) { implicit.append(.c) }
  }

  /// Nil for the default collation of the inputs' types, and `indeterminate` if the inputs disagree.
  package var collation: Collation? {
    let candidates = explicit.isEmpty ? implicit : explicit
    return candidates.count > 1 ? .indeterminate : candidates.first == .default ? nil : candidates.first
  }

  /// Like `collation`, but nil only for that of the database. The type `name` has the collation "C".
  package var effective: Collation? { collation ?? (hasName && explicit.isEmpty ? .c : nil) }

  /// Throws 42P21 if the inputs have different explicit collations.
  func checkExplicit(_ names: NameResolver) throws {
    guard explicit.count > 1 else { return }
    throw SQLError(
      SQLState("42P21"),
      "collation mismatch between explicit collations \(names.name(of: explicit[1])) and \(names.name(of: explicit[0]))",
      hint: "Use the same COLLATE clause for both, or remove one.")
  }
}

extension Expression {
  /// The operands, as they were written, from which the result takes its collation.
  fileprivate var collationSources: [Expression] {
    switch operation {
    case .call where collationConversion == .value: arguments[0].arguments.flatMap { $0.arguments }
    case .call(let function) where function.construct != nil: []
    case .nullIf: [arguments[0]] + arguments[1].arguments.dropFirst().map { $0.withoutCollationKey }
    case .simpleCase:
      arguments.indices.filter { $0 > 0 && $0 % 2 == 0 || $0 == arguments.count - 1 }.map { arguments[$0] }
    default: arguments
    }
  }
}

extension SQLError {
  package static func indeterminateCollation(for purpose: String) -> SQLError {
    SQLError(
      SQLState("42P22"), "could not determine which collation to use for \(purpose)",
      hint: "Use the COLLATE clause to set the collation explicitly.")
  }

  static var implicitCollationMismatch: SQLError {
    SQLError(
      SQLState("42P21"), "collation mismatch between implicit collations",
      hint: "Use the COLLATE clause to set the collation explicitly.")
  }
}
