import FSSQLSyntax
import FSSQLTypes

/// The items of a list that are written alike apart from their values, such as all strings, or all integers with a cast to `bigint`.
struct LiteralForm {
  /// The type of an item as it is written. It is `unknown` for a string and for NULL.
  let writtenType: SQLType
  /// The type as which a string is read. For other literals, it is `writtenType`.
  let readType: SQLType
  /// The casts that follow, as a function of the first parameter. Nil if they keep the value.
  private let casts: FixedValue?

  /// Derives the conversion from the expression that the binder has made of one item. Returns nil unless that is a constant below
  /// immutable casts, and another literal can take the constant's place.
  init?(writtenType: SQLType, boundAs sample: Expression) {
    var literal = sample
    while case .cast = literal.operation {
      // The modifier of an interval also affects how its text is read.
      guard !literal.dependsOnSession, literal.type != .interval || literal.modifier < 0 else { return nil }
      literal = literal.arguments[0]
    }
    guard literal.constant != nil, literal.type == .bool || literal.type.hasPlainLiterals else { return nil }
    self.writtenType = writtenType
    readType = literal.type
    let function = sample.replacing { $0.constant == nil ? nil : Expression(.parameter(0), type: $0.type) }
    casts = function.withoutCasts.arguments.isEmpty ? nil : FixedValue(function)
  }

  /// Converts a number, a Boolean, null, or the contents of a string. Returns nil if the string may be a time relative to the clock.
  /// Throws the errors of the type's input function and of the casts.
  func convert(_ written: Datum, _ context: any PlanningContext) throws -> Datum? {
    var value = written
    if case .bytes(let contents) = written, readType != .text, readType != .varchar {
      guard !LiteralTemplate.mayNameTime(contents, as: readType) else { return nil }
      value = try TextFormat.parse(contents, as: readType, context)
    }
    return try casts?.value(FixedValue.Inputs(parameters: [value], literals: [], context)) ?? value
  }
}

/// Computes the array for a long list of literals from the text of another statement of the same shape (Docs/Decisions/0371).
struct LiteralList {
  enum Item {
    /// An element that is the same in all statements of the shape, such as NULL.
    case constant(Datum)
    /// The literal with this position among the statement's, and the position of its form.
    case literal(Int32, isNegated: Bool, form: UInt8)
  }

  let items: [Item]
  let forms: [LiteralForm]
  let elementType: SQLType

  /// Returns nil if a number has another type than in the planned statement, or if the array is too large for a parameter.
  func array(in text: [UInt8], _ literals: [Literal], _ context: any PlanningContext) throws -> Datum? {
    context.charge(work: 4 * items.count)
    var elements: [Datum] = []
    elements.reserveCapacity(items.count)
    var bytes = 0
    for item in items {
      switch item {
      case .constant(let value): elements.append(value)
      case .literal(let position, let isNegated, let form):
        let (written, type) = try literals[Int(position)].value(in: text, isNegated: isNegated)
        guard type == forms[Int(form)].writtenType, let value = try forms[Int(form)].convert(written, context) else {
          return nil
        }
        bytes += value.byteCount
        guard bytes <= LiteralTemplate.valueBytesMax else { return nil }
        elements.append(value)
      }
    }
    return .list(elements, of: elementType)
  }
}

extension SQLType {
  /// Whether a literal of this type is only data. The values of other types are names of objects, or steer the planner.
  var hasPlainLiterals: Bool {
    isNumber || [.string, .dateTime, .timespan, .enumeration].contains(category)
      || [.oid, .uuid, .bytea, .json, .jsonb].contains(self)
      || isSpecialScalar && category != .bitString && self != .aclitem
  }
}
