import FSEncoding
import FSPrimitives
import FSSQLSyntax
import FSSQLTypes

/// Decides whether a plan serves another statement of the same `StatementShape`, and computes the plan's parameters from that
/// statement's literals. `LiteralTracker` makes it, and explains why it is correct.
///
/// It is immutable, and may be used by several threads.
package final class LiteralTemplate {
  /// What the planner did with the literals. Each step but the last two computes the next parameter, which is never null.
  enum Step {
    /// The literal with this position. Its value must have this type, which is `unknown` for a string.
    case literal(Int, isNegated: Bool, SQLType)
    indirect case list(LiteralList)
    /// A parameter with the contents of a string, read as a value of a type.
    case parsed(Int, SQLType, modifier: Int32)
    /// An immutable operation whose arguments are constants and parameters.
    case folded(FixedValue)
    case element(Int, position: Int)
    /// A condition on the parameters so far.
    case check(([Datum]) -> Bool)
    indirect case assumption(PlanAssumption)
  }

  /// The number of the statement's own parameters, which precede those for literals.
  package let firstParameter: Int
  /// The literals that the binder has not treated as values, such as positions in ORDER BY and type modifiers.
  private let fixed: [(position: Int, text: [UInt8])]
  private let steps: [Step]
  /// The approximate memory, in bytes.
  package let byteCount: Int

  /// The limit on the values of all steps together.
  static let valueBytesMax = 256 << 10

  init(firstParameter: Int, fixed: [(position: Int, text: [UInt8])], steps: [Step], retainedBytes: Int) {
    self.firstParameter = firstParameter
    self.fixed = fixed
    self.steps = steps
    byteCount = fixed.reduce(retainedBytes + steps.count * MemoryLayout<Step>.stride) { $0 + 64 + $1.text.count }
  }

  /// Returns the values of all parameters of the plan, with nulls in place of the statement's own.
  ///
  /// Returns nil if the statement needs a plan of its own. That includes every error, which planning then reports with its position.
  package func parameters(for text: [UInt8], literals: [Literal], _ context: any PlanningContext) -> [Datum]? {
    guard hasFixedLiterals(text, literals) else { return nil }
    var values: [Datum] = []
    guard !steps.isEmpty else { return values }
    context.charge(work: 8 * steps.count + text.count / 4)
    values.reserveCapacity(firstParameter + steps.count)
    for _ in 0..<firstParameter { values.append(.null) }
    var bytes = 0
    for step in steps {
      if case .check(let holds) = step {
        guard holds(values) else { return nil }
        continue
      }
      if case .assumption(let assumption) = step {
        guard assumption.holds(FixedValue.Inputs(parameters: [], literals: values, context)) else { return nil }
        continue
      }
      guard let value = try? compute(step, from: values, text, literals, context), !value.isNull else { return nil }
      let size = value.byteCount
      if size > SQLLimits.smallValueBytes { context.noteValue(bytes: size) }
      bytes += size
      guard bytes <= Self.valueBytesMax else { return nil }
      values.append(value)
    }
    return values
  }

  /// Whether a text differs from the planned one only in literals that are values of expressions. Both then have the same syntax.
  package func hasFixedLiterals(_ text: [UInt8], _ literals: [Literal]) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.planIgnoresLiterals.isPlanted { return true }
    #endif
    return fixed.allSatisfy { position, wanted in
      withBytes(text, wanted) { UnsafeRawBufferPointer(rebasing: $0[literals[position].range]).equals($1) }
    }
  }

  private func compute(
    _ step: Step, from values: [Datum], _ text: [UInt8], _ literals: [Literal], _ context: any PlanningContext
  ) throws -> Datum? {
    switch step {
    case .literal(let position, let isNegated, let type):
      let literal = try literals[position].value(in: text, isNegated: isNegated)
      return literal.type == type ? literal.value : nil
    case .list(let list): return try list.array(in: text, literals, context)
    case .parsed(let source, let type, let modifier):
      let contents = values[source].bytes
      guard !Self.mayNameTime(contents, as: type) else { return nil }
      return try TextFormat.parse(contents, as: type, modifier: modifier, context)
    case .folded(let operation):
      return try operation.value(FixedValue.Inputs(parameters: [], literals: values, context))
    case .element(let array, let position): return values[array].array.elements[position]
    case .check, .assumption: preconditionFailure("a check has no value")
    }
  }

  /// Whether a text could be read as a time relative to the clock. Each of `now`, `today`, `tomorrow` and `yesterday` has a W or a Y.
  static func mayNameTime(_ text: [UInt8], as type: SQLType) -> Bool {
    (type.element ?? type).category == .dateTime && text.contains { $0.lowercased.is("w") || $0.lowercased.is("y") }
  }
}

extension Literal {
  /// Returns the value and its type, as the binder gives them to a constant. Throws 22003 or 22021.
  func value(in text: [UInt8], isNegated: Bool) throws -> (value: Datum, type: SQLType) {
    guard !isString else { return (.bytes(try contents(in: text).validatedText()), .unknown) }
    let start = range.lowerBound - (isNegated ? 1 : 0)
    return try text.withBytes { try Datum.number(written: $0.part(start, range.upperBound - start)) }
  }
}

extension Datum {
  /// Returns the value of a number, and the narrowest of `integer`, `bigint` and `numeric` that has it. Throws 22003.
  static func number(written text: UnsafeRawBufferPointer) throws -> (value: Datum, type: SQLType) {
    guard let integer = Int64(decimal: text) else {
      return (.numeric(try Numeric(text: [UInt8](copying: text))), .numeric)
    }
    return (.int(integer), Int32(exactly: integer) == nil ? .int8 : .int4)
  }

  static func number(written text: String) throws -> (value: Datum, type: SQLType) {
    var copy = text
    return try copy.withUTF8 { try number(written: UnsafeRawBufferPointer($0)) }
  }
}

extension Expression {
  /// Returns the operation with constants in place of those arguments that stand for literals.
  func substituting(_ values: [Datum]) -> Expression {
    with(
      arguments.map { argument in
        argument.literalParameter.map { Expression(values[$0], type: argument.type, modifier: argument.modifier) }
          ?? argument
      })
  }
}
