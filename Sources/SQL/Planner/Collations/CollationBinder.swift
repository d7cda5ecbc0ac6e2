import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// Resolves collations, and makes expressions obey them (Docs/Decisions/0147).
///
/// All comparisons of values are by bytes. Under a collator, `a < b` therefore becomes `key(a) < key(b)`. So does `a = b`, but only
/// if the collator is nondeterministic. Joins, lists, subqueries and pushdown then need no knowledge of collations.
package struct CollationBinder {
  private let binder: Binder

  package init(_ binder: Binder) { self.binder = binder }

  /// Resolves the name in a COLLATE clause. A view keeps the collation that the name had when it was created.
  func collation(named name: Syntax.Name, at location: Int) throws -> Collation {
    if binder.isBindingStored, let oid = OID(name.name) { return Collation(oid: oid) }
    if let known = binder.view?.references.first(where: { $0.location == location }) {
      return Collation(oid: known.oid)
    }
    let predefined = name.schema ?? "pg_catalog" == "pg_catalog" ? PredefinedCollations.named(name.name) : nil
    let collation = try predefined.map { Collation(oid: $0.oid) } ?? binder.names.collation(name)
    if let oid = collation.dependency { binder.references.append(.init(location: location, oid: oid)) }
    return collation
  }

  /// Binds `operand COLLATE name`. An operand without a type becomes `text`.
  func collate(_ operand: Expression, _ name: Syntax.Name, at location: Int) throws -> Expression {
    var value = try binder.resolvingUnknown(operand)
    try Collation.check(appliesTo: value.type)
    value.collation = try collation(named: name, at: location)
    binder.usesCollations = true
    return value
  }

  /// Binds the operands of a comparison. See `bind(_:comparedWith:in:)`.
  func comparands(_ left: Syntax.Expression, _ right: Syntax.Expression, in scope: Scope) throws -> (
    left: Expression, right: Expression
  ) {
    guard left.collatedLiteral != nil else {
      let first = try binder.bind(left, in: scope)
      return (first, try bind(right, comparedWith: first, in: scope))
    }
    let second = try binder.bind(right, in: scope)
    return (try bind(left, comparedWith: second, in: scope), second)
  }

  /// Gives a literal or a parameter with a COLLATE clause the type of the other operand, if that is `citext` or `character`. As `text`, it
  /// would select the operator of `text`, which compares case and trailing spaces.
  func bind(_ syntax: Syntax.Expression, comparedWith other: Expression, in scope: Scope) throws -> Expression {
    guard let (literal, name) = syntax.collatedLiteral, case let type = other.type.base,
      type == .citext || type == .bpchar, !binder.followsPreviousRelease, !binder.keepsThirdVersion
    else { return try binder.bind(syntax, in: scope) }
    let value = try binder.bind(literal, in: scope)
    let typed = value.type == .unknown ? try binder.coerce(value, to: type) : nil
    do { return try collate(typed ?? value, name, at: syntax.location) } catch let error as SQLError {
      throw error.located(at: syntax.location)
    }
  }

  /// Nil stands for the collation of the database.
  private func definition(of collation: Collation?) throws -> CollationDefinition {
    guard let collation, collation != .default else { return CollationDefinition(binder.context.locale) }
    let catalog = (collation.dependency == nil ? binder.resolver : binder.names).catalog
    guard let definition = catalog.descriptor(of: collation)?.collation else {
      throw SQLError(.undefinedObject, "collation with OID \(collation.oid) does not exist")
    }
    return definition
  }

  /// Returns nil if the values are compared by their bytes. Throws 42P22.
  package func collator(_ collation: Collation?, for type: SQLType) throws -> Collator? {
    guard let ofType = Collation(of: type) else { return nil }
    guard collation != .indeterminate else { throw SQLError.indeterminateCollation(for: "a comparison of strings") }
    return try definition(of: collation ?? ofType).makeCollator()
  }

  /// Like the other `collator`, for the collation that some values have together.
  package func collator(of values: [Expression]) throws -> Collator? {
    guard binder.usesCollations, values.contains(where: { Collation(of: $0.type) != nil }) else { return nil }
    return try collator(CollationDerivation(of: values, columns: binder.columns).effective, for: .text)
  }

  /// Whether two expressions, which may be equal otherwise, have the same collation.
  func agree(_ a: Expression, _ b: Expression) -> Bool {
    !binder.usesCollations
      || CollationDerivation(of: [a], columns: binder.columns).effective
        == CollationDerivation(of: [b], columns: binder.columns).effective
  }

  /// Binds GREATEST or LEAST.
  func extremum(_ plain: Expression) throws -> Expression {
    guard let collator = try collator(of: plain.arguments) else { return plain }
    let pairs = Expression(plain.operation, plain.arguments.map { $0.paired(by: collator) }, type: .any)
    return pairs.unpaired(by: collator, like: plain)
  }

  /// Returns the function to call in place of a built-in one, and replaces its arguments by their keys if it compares them.
  /// Throws 42P21 or 42P22 if their collations disagree, and 0A000 if the function needs a deterministic one.
  func adapt(_ function: Function, to arguments: inout [Expression]) throws -> Function {
    guard arguments.contains(where: { Collation(of: $0.type) != nil }) else { return function }
    let name = function.name
    let derivation = CollationDerivation(of: arguments, columns: binder.columns)
    if !binder.isLenient { try derivation.checkExplicit(binder.resolver) }
    if name == "pg_collation_for" { return reporting(derivation.effective ?? .default, like: function) }
    guard Collation(of: arguments[0].type) != nil else { return function }
    if name == "text_larger" || name == "text_smaller", let collator = try collator(of: arguments) {
      return CollatedFunctions.choosing(function, collator)
    }
    if name == "array_sort", let collator = try collator(of: arguments) {
      return ArrayOrder.sorting(like: function, by: collator)
    }
    let variants = Self.variants[ObjectIdentifier(function)]
    let compares: Bool =
      function.comparison != nil || name == "width_bucket"
      || arguments[0].type.element != nil && Self.elementTests.contains(name)
    let searches = Self.searches.contains(name) || variants != nil && TextMapping(rawValue: name) == nil
    guard compares || searches || variants != nil else { return function }
    guard derivation.effective != .indeterminate else {
      if binder.isLenient { return function }
      throw SQLError.indeterminateCollation(for: name)
    }
    let definition = try definition(of: derivation.effective)
    if compares { return try comparing(&arguments, with: function, definition) }
    guard definition.isDeterministic || !searches else {
      throw SQLError.unsupported(
        "\(name) with a nondeterministic collation", hint: "Add COLLATE \"default\" to an argument.")
    }
    guard let variants else { return function }
    if definition.locale.icu != nil, let collator = try definition.makeCollator(),
      let variant = CollatedFunctions.mappingCase(function, collator)
    {
      return variant
    }
    guard derivation.collation == nil else { return variants[definition.locale.letters] ?? function }
    return derivation.effective == .c ? Self.variantsForNames[ObjectIdentifier(function)] ?? function : function
  }

  /// Whether a function needs `adapt` even if the statement has no collations, because an argument can be a `name`.
  static func takesPattern(_ function: Function) -> Bool {
    function.traits.contains(.matchesPattern) && function.parameters[1] == .text
  }

  private func comparing(_ arguments: inout [Expression], with function: Function, _ definition: CollationDefinition)
    throws
    -> Function
  {
    let orders = function.comparison.map { $0 != .equal && $0 != .notEqual } ?? (function.name == "width_bucket")
    guard orders || !definition.isDeterministic, let collator = try definition.makeCollator() else { return function }
    for position in 0..<2 { arguments[position] = arguments[position].collationKey(by: collator) }
    guard arguments[0].type == .bytea else { return function }
    return FunctionTable.standard.named(function.name).first { $0.parameters == [.bytea, .bytea] } ?? function
  }

  /// Implements COLLATION FOR.
  private func reporting(_ collation: Collation, like function: Function) -> Function {
    let name: Datum = collation == .indeterminate ? .null : .text(binder.names.name(of: collation))
    return Function(function.name, function.parameters, function.result, function.traits, .scalar { _ in name })
  }

  /// The functions that test the elements of an array for equality.
  private static let elementTests = ["@>", "<@", "&&", "array_position", "array_positions"]
  /// The functions that look for bytes, apart from those of regular expressions.
  private static let searches = [
    "~~", "!~~", "^@", "starts_with", "position", "strpos", "replace", "split_part", "string_to_array",
    "string_to_table",
    "array_remove", "array_replace", "hashbpchar", "hashbpcharextended", "hash_array", "hash_array_extended",
  ]

  /// The functions and operators that read `Call.letters`: those that map case, and those of regular expressions.
  private static let caseFunctions = functions(named: "lower upper initcap ~~* !~~*")
  private static let patternFunctions = FunctionTable.standard.all { $0.traits.contains(.matchesPattern) }

  private static func functions(named names: String) -> [Function] {
    names.split(whereSeparator: \.isWhitespace).flatMap { FunctionTable.standard.named(String($0)) }
  }

  /// Each variant exists once, so that equal calls compare as equal. Never iterated.
  private static let variants: [ObjectIdentifier: [Letters: Function]] = {
    var variants: [ObjectIdentifier: [Letters: Function]] = [:]
    for function in caseFunctions + patternFunctions {
      for letters in Letters.allCases {
        variants[ObjectIdentifier(function), default: [:]][letters] = variant(of: function) { _ in letters }
      }
    }
    return variants
  }()

  /// A `name` has the collation "C", which the objects that were built with PCRE2 must still ignore. Never iterated.
  private static let variantsForNames: [ObjectIdentifier: Function] = {
    var variants: [ObjectIdentifier: Function] = [:]
    for function in patternFunctions {
      variants[ObjectIdentifier(function)] = variant(of: function) { $0.patternVersion == .pcre2 ? nil : .ascii }
    }
    return variants
  }()

  /// `letters` returns nil for those of the database.
  private static func variant(of function: Function, letters: @escaping @Sendable (any FunctionContext) -> Letters?)
    -> Function
  {
    @Sendable func collated(_ call: Call) -> Call {
      var call = call
      call.collationLetters = letters(call.context)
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

extension Syntax.Expression {
  /// Set for a string or a parameter with a COLLATE clause.
  fileprivate var collatedLiteral: (literal: Syntax.Expression, collation: Syntax.Name)? {
    guard case .collate(let operand, let name) = kind else { return nil }
    switch operand.kind {
    case .string, .parameter: return (operand, name)
    default: return nil
    }
  }
}

extension Expression {
  /// Set if this node is one that only applies a collator.
  package var collationConversion: CollatedFunctions.Conversion? {
    guard let function, function.collator != nil else { return nil }
    return CollatedFunctions.Conversion(rawValue: function.name)
  }

  /// The operand of a comparison as it was written. The other conversions are part of a value, such as that of GREATEST.
  package var withoutCollationKey: Expression { collationConversion == .key ? arguments[0] : self }

  /// Returns the value whose key this is under a collator, or nil if it is no such key.
  package func operand(ofKeyBy collator: CollatorIdentity) -> Expression? {
    collationConversion == .key && collator.hasRules(of: function?.collator?.identity) ? arguments[0].withoutCasts : nil
  }

  package func collationKey(by collator: Collator) -> Expression {
    let keyType = type.element == nil ? .bytea : SQLType.bytea.array ?? .anyArray
    return Expression(.call(CollatedFunctions.function(for: .key, collator)), [self], type: keyType)
  }

  func paired(by collator: Collator) -> Expression {
    Expression(.call(CollatedFunctions.function(for: .pair, collator)), [self], type: .any)
  }

  func unpaired(by collator: Collator, like original: Expression) -> Expression {
    Expression(
      .call(CollatedFunctions.function(for: .value, collator)), [self], type: original.type, modifier: original.modifier
    )
  }
}
