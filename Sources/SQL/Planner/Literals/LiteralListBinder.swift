import FSSQLSyntax
import FSSQLTypes

/// Binds a long list of literals as one array, without an expression for each item (Docs/Decisions/0371).
///
///     1, 2, NULL, 3, 4.5, 6   ─►   samples: 1, NULL, 4.5   ─►   ARRAY[1::numeric, NULL, 4.5]   ─►   '{1,2,NULL,3,4.5,6}'
///
/// Only one sample of each `LiteralForm` is bound, by the ordinary rules. The other items get the conversions of their samples.
/// Whenever that is not possible, and after any error in an item, the binder declines. The caller then binds each item, and so
/// reports the error at the usual time and position.
struct LiteralListBinder {
  /// The items without their casts.
  struct Written {
    /// Numbers, Booleans, nulls, and the contents of strings.
    var values: [Datum] = []
    var locations: [Int] = []
    /// For each item, the position of its form.
    var forms: [UInt8] = []
  }

  private struct Sample {
    /// The whole item, without a location for its literal, so that it is bound as a constant.
    let syntax: Syntax.Expression
    let type: SQLType
    let isNull: Bool
  }

  private let binder: Binder
  private let scope: Scope
  /// The memory of the values that have not been reported to the binder, in bytes.
  private var uncountedBytes = 0

  /// A shorter list is bound item by item.
  private static var itemsMin: Int { 8 }
  private static var formsMax: Int { 8 }
  private static var uncountedBytesMax: Int { 64 << 10 }

  /// Returns nil if a list of this length has to be bound item by item. A definition keeps its items, because it is stored or printed.
  init?(_ binder: Binder, count: Int, in scope: Scope) {
    guard count >= Self.itemsMin, binder.literals != nil || binder.purpose == .description, binder.recorder == nil,
      binder.isInOwnText, !binder.context.disabledRules.contains(RuleSet(.literalLists))
    else { return nil }
    self.binder = binder
    self.scope = scope
  }

  /// Returns a constant array with the values of all items, or the parameter that stands for it. Throws 53200 or 57014.
  ///
  /// `construct` gets the bound samples in the order of their first occurrence, and returns an array constructor with one argument for
  /// each. It returns nil if the samples have no common type.
  consuming func array(of items: [Syntax.Expression], by construct: ([Expression]) throws -> Expression?) throws
    -> Expression?
  {
    do {
      guard let (written, samples) = try classify(items),
        let constructor = try construct(samples.map { try binder.bind($0.syntax, in: scope) }),
        constructor.operation == .array, !constructor.stacksArrays, let elementType = constructor.type.element
      else { return nil }
      let forms = zip(samples, constructor.arguments).compactMap { LiteralForm(writtenType: $0.type, boundAs: $1) }
      guard forms.count == samples.count, let elements = try convert(written, by: forms) else { return nil }
      try binder.count(bytes: exchange(&uncountedBytes, with: 0))
      binder.inlining.applied.formUnion(RuleSet(.literalLists))
      let array = Expression(.list(elements, of: elementType), type: constructor.type, modifier: constructor.modifier)
      return binder.literals?.parameter(for: array, of: written, forms) ?? array
    } catch let error as SQLError where ["0A", "22", "3F", "42"].contains(error.state.code.prefix(2)) {
      // These are the errors of the text, unlike those of resources and interrupts.
      return nil
    }
  }

  /// Returns nil if an item is not a literal, or if there are too many forms.
  private mutating func classify(_ items: [Syntax.Expression]) throws -> (Written, [Sample])? {
    var written = Written()
    var samples: [Sample] = []
    for item in items {
      let literal = item.withoutCasts
      guard let (value, type) = try Self.value(of: literal.kind) else { return nil }
      var form = 0
      while form < samples.count, !Self.has(samples[form], item, type: type, isNull: value.isNull) { form += 1 }
      if form == samples.count {
        guard form < Self.formsMax else { return nil }
        samples.append(Sample(syntax: item.withoutLocations, type: type, isNull: value.isNull))
      }
      try count(value)
      written.values.append(value)
      written.locations.append(literal.location)
      written.forms.append(UInt8(form))
    }
    return (written, samples)
  }

  private static func value(of literal: Syntax.Expression.Kind) throws -> (Datum, SQLType)? {
    switch literal {
    case .null: (.null, .unknown)
    case .bool(let value): (.bool(value), .bool)
    case .string(let contents): (.bytes(try contents.validatedText()), .unknown)
    case .number(let text): try Datum.number(written: text)
    default: nil
    }
  }

  private static func has(_ sample: Sample, _ item: Syntax.Expression, type: SQLType, isNull: Bool) -> Bool {
    sample.type == type && sample.isNull == isNull && sample.syntax.hasSameCasts(as: item)
  }

  private mutating func convert(_ written: Written, by forms: [LiteralForm]) throws -> [Datum]? {
    let context = binder.context
    var elements: [Datum] = []
    elements.reserveCapacity(written.values.count)
    for position in written.values.indices {
      let form = Int(written.forms[position])
      guard let value = try forms[form].convert(written.values[position], context) else { return nil }
      if forms[form].readType != forms[form].writtenType { try count(value) }
      elements.append(value)
    }
    return elements
  }

  /// A value can be much larger than its text, as with `1e100000`.
  private mutating func count(_ value: Datum) throws {
    uncountedBytes += value.byteCount
    if uncountedBytes > Self.uncountedBytesMax { try binder.count(bytes: exchange(&uncountedBytes, with: 0)) }
  }
}

/// The columns of a long VALUES list that have only literals.
struct LiteralColumns {
  /// For each column of the list, an array with one element for each row. Nil for the columns that are bound item by item.
  private var arrays: [Expression?] = []
  private var hasArray: [Bool] = []

  init() {}

  /// `convert` gets the position of a column and its bound samples. It gives them the column's type, or returns nil to decline.
  init(
    of rows: [[Syntax.Expression]], in scope: Scope, _ binder: Binder,
    convert: (Int, [Expression]) throws -> [Expression]?
  ) throws {
    let width = rows[0].count
    guard let list = LiteralListBinder(binder, count: rows.count, in: scope), width <= SQLLimits.columnsMax,
      rows.allSatisfy({ $0.count == width && !$0.contains(where: \.standsForColumns) })
    else { return }
    arrays = try (0..<width).map { column in
      try list.array(of: rows.map { $0[column] }) { samples in
        guard let values = try convert(column, samples), let type = values[0].type.array else { return nil }
        let modifier = values.allSatisfy { $0.modifier == values[0].modifier } ? values[0].modifier : -1
        return Expression(.array, values, type: type, modifier: modifier)
      }
    }
    hasArray = arrays.map { $0 != nil }
  }

  subscript(column: Int) -> Expression? { has(column) ? arrays[column] : nil }

  func has(_ column: Int) -> Bool { column < hasArray.count && hasArray[column] }

  /// Whether no item of the list is left to bind.
  var isComplete: Bool { !hasArray.isEmpty && !hasArray.contains(false) }
}

extension Syntax.Expression {
  fileprivate var standsForColumns: Bool {
    switch kind {
    case .star, .field(_, nil): true
    default: false
    }
  }

  fileprivate var withoutCasts: Syntax.Expression {
    if case .cast(let operand, _) = kind { operand.withoutCasts } else { self }
  }

  fileprivate var withoutLocations: Syntax.Expression {
    guard case .cast(let operand, let type) = kind else { return Syntax.Expression(kind) }
    return Syntax.Expression(.cast(operand.withoutLocations, type))
  }

  fileprivate func hasSameCasts(as other: Syntax.Expression) -> Bool {
    switch (kind, other.kind) {
    case (.cast(let operand, let type), .cast(let otherOperand, let otherType)):
      type.name.name.utf8.elementsEqual(otherType.name.name.utf8) && type.name.schema === otherType.name.schema
        && type.name.catalog === otherType.name.catalog && type.modifiers == otherType.modifiers
        && type.isArray == otherType.isArray && type.invalidModifier == otherType.invalidModifier
        && operand.hasSameCasts(as: otherOperand)
    case (.cast, _), (_, .cast): false
    default: true
    }
  }
}
