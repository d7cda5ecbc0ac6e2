import FSSQLFunctions
import FSSQLTypes

/// Finds the collation of expressions (PostgreSQL's manual, section 24.2.1).
///
/// A text expression has the collation of its text inputs. A COLLATE clause gives an *explicit* collation, and a column
/// an *implicit* one. An explicit collation overrides an implicit one, and any implicit one overrides the default.
package struct CollationDerivation {
  private var explicit: [Collation] = []
  private var implicit: [Collation] = []

  package init(of inputs: [Expression], columns: [ColumnInfo]) {
    var waiting = inputs
    while let input = waiting.popLast() {
      guard Collation(of: input.type) != nil else { continue }
      if let collation = input.collation {
        if !explicit.contains(collation) { explicit.append(collation) }
      } else if let column = input.column ?? input.subquery?.columns.first {
        if let collation = columns[column].collation, !implicit.contains(collation) { implicit.append(collation) }
      } else if let collation = input.declaredCollation {
        if !implicit.contains(collation) { implicit.append(collation) }
      } else {
        waiting += input.arguments
      }
    }
  }

  /// Nil for the default collation, and if the inputs disagree.
  package var collation: Collation? {
    let candidates = explicit.isEmpty ? implicit : explicit
    return candidates.count == 1 && candidates[0] != .default ? candidates[0] : nil
  }

  /// Throws 42P21 if the inputs have different explicit collations.
  func checkExplicit() throws {
    guard explicit.count > 1 else { return }
    throw SQLError(
      SQLState("42P21"),
      "collation mismatch between explicit collations \"\(explicit[1].rawValue)\" and \"\(explicit[0].rawValue)\"",
      hint: "Use the same COLLATE clause for both, or remove one.")
  }

  /// Throws 42P21 if explicit collations disagree, and 42P22 if implicit ones do and the function needs a collation.
  func checkAgreement(for function: Function) throws {
    try checkExplicit()
    guard !explicit.isEmpty || implicit.count < 2 || Self.variants[ObjectIdentifier(function)] == nil else {
      throw SQLError(
        SQLState("42P22"), "could not determine which collation to use for \(function.name)",
        hint: "Use the COLLATE clause to set the collation explicitly.")
    }
  }

  /// Returns the variant of a function that obeys the inputs' collation.
  func variant(of function: Function) -> Function {
    collation?.letters.flatMap { Self.variants[ObjectIdentifier(function)]?[$0] } ?? function
  }

  /// The functions and operators that read `Call.letters`.
  private static let sensitiveNames = """
    lower upper initcap ~~* !~~* ~ !~ ~* !~* substring regexp_count regexp_instr regexp_like regexp_match
    regexp_matches regexp_replace regexp_split_to_array regexp_split_to_table regexp_substr
    """

  /// Each variant exists once, so that equal calls compare as equal. Never iterated.
  private static let variants: [ObjectIdentifier: [Letters: Function]] = {
    var variants: [ObjectIdentifier: [Letters: Function]] = [:]
    for function in sensitiveNames.split(whereSeparator: \.isWhitespace).flatMap({
      FunctionTable.standard.named(String($0))
    }) {
      for letters in Letters.allCases {
        variants[ObjectIdentifier(function), default: [:]][letters] = variant(of: function, with: letters)
      }
    }
    return variants
  }()

  private static func variant(of function: Function, with letters: Letters) -> Function {
    @Sendable func collated(_ call: Call) -> Call {
      var call = call
      call.collationLetters = letters
      return call
    }
    let body: Function.Body =
      switch function.body {
      case .scalar(let scalar): .scalar { try scalar(collated($0)) }
      case .rows(let fields, let start): .rows(fields: fields) { try start(collated($0)) }
      case .aggregate, .window: function.body
      }
    return Function(function.name, function.parameters, function.result, function.traits, body)
  }
}
