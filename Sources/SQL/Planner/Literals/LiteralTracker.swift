import FSSQLSyntax
import FSSQLTypes

/// Turns the literals of a statement into parameters while it is planned, and records how the plan depends on their values
/// (Docs/Decisions/0094).
///
///     id = 5 + 1 AND name = 'x'   ─►   plan:  id = $3 AND name = $4
///                                      steps: $1 = the first number, an integer;  $2 = the second;  $3 = $1 + $2;  $4 = the string
///
/// The planner knows the values, and so makes the same decisions as for constants. But it can reach a value only through this
/// object, and each use leaves a step:
///
/// - Giving a string its type, and folding constants, compute a further parameter.
/// - Comparing two expressions requires that the values stay equal, or stay different.
/// - A decision must keep its outcome. An estimate must stay similar, if the optimizer had any choice to make.
/// - Any other use *pins* the value, which must then stay the same.
///
/// If another statement's literals pass all steps, the plan is correct for it. Code that does not ask for a value sees an ordinary
/// parameter, so it can miss an optimization but cannot make a plan wrong.
///
/// The statement's own parameters are visible only to decisions and estimates, which are then checked before each execution.
///
/// Invariant: a parameter for a literal is neither null nor a Boolean, so tests for those constants need not ask.
package final class LiteralTracker {
  /// What the binder has made of a literal.
  private enum Use: Equatable {
    /// It is no value, or has remained a constant.
    case fixed
    case parameter(Int)
    case elementOfList
  }

  private struct Progress {
    let text: [UInt8]
    let literals: [Literal]
    let context: any PlanningContext
    /// One for each parameter. The statement's own are null.
    var values: [Datum]
    var steps: [LiteralTemplate.Step] = []
    /// One for each literal.
    var uses: [Use]
    /// The offsets of the lists that have become constants. Their literals are fixed, whatever another binding has made of them.
    var constantLists: [ClosedRange<Int>] = []
    /// The operations that have been folded, by the first parameter among their arguments. Never iterated.
    var folded: [Int: [(operation: Expression, parameter: Int)]] = [:]
    /// The parameters that are pinned, and the arrays whose lengths are. Never iterated.
    var pinned: Set<Int> = []
    var pinnedLengths: Set<Int> = []
    var comparisonCount = 0
    var log = AssumptionLog()
    /// Returns the values of the statement's own parameters, if they are known.
    var ownValues: () -> [Datum]? = { nil }
    /// The memory of the values, and of what the steps retain, in bytes.
    var valueBytes = 0
    var retainedBytes = 0

    /// Returns whether a statement that shares the plan must have the same literal at this position.
    func isFixed(_ position: Int) -> Bool {
      uses[position] == .fixed || constantLists.contains { $0.contains(literals[position].range.lowerBound) }
    }
  }

  package let mode: PlanCacheMode
  private let firstParameter: Int
  /// Nil after `finish`. The plan still refers to this object, which from then on neither changes nor knows any value.
  private var progress: Progress?

  /// Beyond this count, pinning is cheaper than checking.
  private static let comparisonsMax = 64
  /// An estimate of what a check retains.
  private static let checkBytes = 128

  /// `parameterCount` is the number of the statement's own parameters, whose types must be known.
  package init(
    text: [UInt8], literals: [Literal], parameterCount: Int, mode: PlanCacheMode, _ context: any PlanningContext
  ) {
    self.mode = mode
    firstParameter = parameterCount
    progress = Progress(
      text: text, literals: literals, context: context, values: Array(repeating: .null, count: parameterCount),
      uses: Array(repeating: .fixed, count: literals.count))
  }

  /// Shows the statement's own parameters to the planner. A routine's variables become parameters only as they are bound.
  package func provideParameters(_ values: @escaping () -> [Datum]?) {
    if mode != .generic { progress?.ownValues = values }
  }

  package var knowsParameters: Bool { progress?.ownValues()?.isEmpty == false }

  /// Returns the template, what its `parameters` would return for this statement, and the assumptions about the statement's own
  /// parameters. Must be called, also if planning has failed.
  @discardableResult package func finish() -> (
    template: LiteralTemplate, parameters: [Datum], assumptions: [PlanAssumption]
  ) {
    guard var progress = progress.take() else { preconditionFailure("a tracker is finished once") }
    let assumptions = progress.log.assumptions
    for assumption in assumptions {
      if !assumption.usesOwnParameters { progress.steps.append(.assumption(assumption)) }
      progress.retainedBytes += assumption.byteCount
    }
    let fixed = progress.literals.indices.filter(progress.isFixed).map {
      (position: $0, text: Array(progress.text[progress.literals[$0].range]))
    }
    let template = LiteralTemplate(
      firstParameter: firstParameter, fixed: fixed, steps: progress.steps, retainedBytes: progress.retainedBytes)
    return (template, progress.steps.isEmpty ? [] : progress.values, assumptions.filter { $0.usesOwnParameters })
  }

  // MARK: - Making parameters

  /// Returns the parameter for a constant that the binder has made from the literal at this location. Returns the constant if the
  /// parser has derived it in any other way.
  package func parameter(for constant: Expression, at location: Int) -> Expression {
    guard let value = constant.constant, let (position, isNegated) = literal(value, constant.type, at: location) else {
      return constant
    }
    // BETWEEN and windows bind an expression several times.
    if case .parameter(let number)? = progress?.uses[position] { return reference(number, like: constant) }
    let number = add(.literal(position, isNegated: isNegated, constant.type), value)
    progress?.uses[position] = .parameter(number)
    return reference(number, like: constant)
  }

  /// Returns the parameter for a constant array that the binder has made from a list of literals, or else that array.
  func parameter(for array: Expression, of written: LiteralListBinder.Written, _ forms: [LiteralForm]) -> Expression {
    guard progress?.literals.isEmpty == false, let value = array.constant, canBeParameter(value, of: array.type) else {
      // A negative number is located at its sign.
      if let first = written.locations.min(), let last = written.locations.max() {
        progress?.constantLists.append(first...last + 1)
      }
      return array
    }
    let elements = value.array.elements
    var items: [LiteralList.Item] = []
    items.reserveCapacity(elements.count)
    var constantBytes = 0
    for index in elements.indices {
      let form = written.forms[index]
      guard let found = literal(written.values[index], forms[Int(form)].writtenType, at: written.locations[index])
      else {
        items.append(.constant(elements[index]))
        constantBytes += elements[index].byteCount
        continue
      }
      items.append(.literal(Int32(found.position), isNegated: found.isNegated, form: form))
      if progress?.uses[found.position] == .fixed { progress?.uses[found.position] = .elementOfList }
    }
    progress?.retainedBytes += constantBytes + items.count * MemoryLayout<LiteralList.Item>.stride
    let list = LiteralList(items: items, forms: forms, elementType: value.array.elementType)
    return reference(add(.list(list), value), like: array)
  }

  /// Returns the literal at a location, if reading it gives exactly this value of this type.
  private func literal(_ value: Datum, _ type: SQLType, at location: Int) -> (position: Int, isNegated: Bool)? {
    guard let text = progress?.text, let literals = progress?.literals, text.indices.contains(location) else {
      return nil
    }
    // The parser makes one constant of a minus sign and a number, and locates it at the sign.
    let isNegated = text[location].is("-")
    guard let position = literals.position(startingAt: location + (isNegated ? 1 : 0)),
      !isNegated || !literals[position].isString,
      let read = try? literals[position].value(in: text, isNegated: isNegated), read.type == type,
      value.isIdentical(to: read.value)
    else { return nil }
    return (position, isNegated)
  }

  /// Gives a string its type. `parse` does so for a constant.
  func typing(_ string: Expression, modifier: Int32, by parse: (Expression) throws -> Expression) rethrows -> Expression
  {
    guard let source = string.literalParameter, let contents = uncheckedValue(of: string) else {
      preconditionFailure("the string is a literal of a statement that is being planned")
    }
    var constant = Expression(contents, type: string.type)
    constant.location = string.location
    let typed = try parse(constant)
    if typed.type == .text || typed.type == .varchar { return reference(source, like: typed) }
    guard let value = typed.constant, canBeParameter(value, of: typed.type),
      !LiteralTemplate.mayNameTime(contents.bytes, as: typed.type)
    else {
      pin(source)
      return typed
    }
    return reference(add(.parsed(source, typed.type, modifier: modifier), value), like: typed)
  }

  /// Folds an operation whose arguments are all known. `evaluate` does so for constants, and returns a constant.
  func folding(_ operation: Expression, by evaluate: (Expression) throws -> Expression) rethrows -> Expression {
    let parameters = operation.arguments.compactMap(\.literalParameter)
    guard let first = parameters.first else { return try evaluate(operation) }
    if case .cast = operation.operation, operation.modifier < 0, !operation.type.isOID,
      Cast.preservesValues(from: operation.arguments[0].type, to: operation.type)
    {
      return reference(first, like: operation)
    }
    if let known = progress?.folded[first]?.first(where: { $0.operation.hasSameLiterals(as: operation) }) {
      return reference(known.parameter, like: operation)
    }
    let result = try evaluate(operation.substituting(progress?.values ?? []))
    // A test such as `'x' IS NULL` has the same result for many values.
    if result.type == .bool, decide(on: [operation], { $0[0] }) != nil { return result }
    guard let value = result.constant, canBeParameter(value, of: result.type) else {
      parameters.forEach(pin)
      return result
    }
    let number = add(.folded(FixedValue(operation)), value)
    progress?.folded[first, default: []].append((operation, number))
    progress?.retainedBytes += operation.arguments.reduce(0) {
      $0 + 2 * Expression.nodeBytes + ($1.constant?.byteCount ?? 0)
    }
    return reference(number, like: result)
  }

  /// Returns the elements of an array, or nil if there are too many. Its length is thereby pinned.
  package func elements(of list: Expression, countMax: Int) -> [Expression]? {
    guard let source = list.literalParameter, case .array(let array)? = uncheckedValue(of: list) else { return nil }
    pinLength(of: list)
    guard array.elements.count <= countMax else { return nil }
    return array.elements.enumerated().map { position, value in
      let constant = Expression(value, type: array.elementType)
      guard canBeParameter(value, of: array.elementType) else {
        require(retaining: value.byteCount) { $0[source].array.elements[position].isIdentical(to: value) }
        return constant
      }
      return reference(add(.element(source, position: position), value), like: constant)
    }
  }

  private func canBeParameter(_ value: Datum, of type: SQLType) -> Bool {
    (type.element ?? type).hasPlainLiterals && !value.isNull
      && (progress?.valueBytes ?? 0) + value.byteCount <= LiteralTemplate.valueBytesMax
  }

  private func add(_ step: LiteralTemplate.Step, _ value: Datum) -> Int {
    guard let number = progress?.values.count else { preconditionFailure("the statement is being planned") }
    progress?.steps.append(step)
    progress?.values.append(value)
    progress?.valueBytes += value.byteCount
    return number
  }

  private func reference(_ number: Int, like value: Expression) -> Expression {
    var parameter = Expression(.parameter(number), type: value.type, modifier: value.modifier)
    parameter.location = value.location
    parameter.literals = self
    return parameter
  }

  // MARK: - Using values

  /// Returns the value of a constant or a literal. The caller's decision must depend only on what a step requires.
  package func uncheckedValue(of expression: Expression) -> Datum? {
    expression.constant ?? expression.literalParameter.flatMap { progress?.values[$0] }
  }

  /// Returns the value of a constant or a literal, and requires that it stays the same.
  func pinnedValue(of expression: Expression) -> Datum? {
    expression.literalParameter.map(pin)
    return uncheckedValue(of: expression)
  }

  private func pin(_ number: Int) {
    guard let value = progress?.values[number], progress?.pinned.insert(number).inserted == true else { return }
    require(retaining: value.byteCount) { $0[number].isIdentical(to: value) }
  }

  /// Requires that an array keeps its numbers of elements and of nulls.
  private func pinLength(of list: Expression) {
    guard let number = list.literalParameter, case .array(let array)? = uncheckedValue(of: list),
      progress?.pinnedLengths.insert(number).inserted == true
    else { return }
    let count = array.elements.count
    let nulls = array.elements.count(where: \.isNull)
    require { $0[number].array.elements.count == count && $0[number].array.elements.count(where: \.isNull) == nulls }
  }

  /// Compares two expressions of the same type by their values. Returns nil unless both are known and are not the same parameter.
  func haveIdenticalValues(_ a: Expression, _ b: Expression) -> Bool? {
    guard let count = progress?.comparisonCount, a.literalParameter != b.literalParameter,
      let first = uncheckedValue(of: a), let second = uncheckedValue(of: b)
    else { return nil }
    let result = first.isIdentical(to: second)
    let parameters = [a.literalParameter, b.literalParameter].compactMap(\.self)
    progress?.comparisonCount += 1
    if count >= Self.comparisonsMax {
      parameters.forEach(pin)
    } else if let constant = a.constant ?? b.constant {
      require(retaining: constant.byteCount) { $0[parameters[0]].isIdentical(to: constant) == result }
    } else {
      require { $0[parameters[0]].isIdentical(to: $0[parameters[1]]) == result }
    }
    return result
  }

  private func require(retaining bytes: Int = 0, _ condition: @escaping ([Datum]) -> Bool) {
    progress?.steps.append(.check(condition))
    progress?.retainedBytes += Self.checkBytes + bytes
  }

  // MARK: - Decisions and estimates

  /// Returns a conclusion from the values of expressions. The plan is then valid only for values that give the same one.
  ///
  /// Returns nil if a value is not known before the statement runs, or if computing it fails. A question is recorded only once if
  /// it has a topic; `outcome` must then depend only on that topic, the values and `others`. It may be called on any thread.
  package func decide<Outcome: Equatable>(
    _ topic: String? = nil, on operands: [Expression], with others: [Expression] = [],
    _ outcome: @escaping ([Datum]) -> Outcome
  ) -> Outcome? {
    guard operands.allSatisfy({ $0.isFixedValue }), let inputs = inputs(for: operands) else { return nil }
    let result = (try? operands.map { try FixedValue($0).value(inputs) }).map(outcome)
    guard Self.canVary(operands) else { return result }
    progress?.log.addDecision(topic, about: operands + others) {
      PlanAssumption(about: operands) { $0.map(outcome) == result }
    }
    return result
  }

  /// Like `decide`, for a number of rows that only has to stay similar. The operands may depend on the clock.
  package func estimate(on operands: [Expression], rows: @escaping ([Datum]) -> Double) -> Double? {
    guard operands.allSatisfy({ $0.isEstimable }), let inputs = inputs(for: operands) else { return nil }
    let result = (try? operands.map { try FixedValue($0).value(inputs) }).map(rows)
    guard Self.canVary(operands) else { return result }
    progress?.log.addEstimate(result, of: operands) { [mode] in
      PlanAssumption(about: operands) { values in
        guard let values, let result else { return values == nil }
        return mode.areSimilar(rows(values), result)
      }
    }
    return result
  }

  /// Notes that other estimates could have led to another plan.
  package func noteChoice() { progress?.log.estimatesMatter = true }

  /// Returns the expression with the values of the statement's own parameters, which must then stay the same.
  func pinningParameters(in expression: Expression) -> Expression {
    expression.replacing { node in
      guard case .parameter = node.operation, node.literals == nil else { return nil }
      let constant = decide(on: [node]) { Expression($0[0], type: node.type) }
      progress?.retainedBytes += constant?.constant?.byteCount ?? 0
      return constant
    }
  }

  private func inputs(for operands: [Expression]) -> FixedValue.Inputs? {
    guard let context = progress?.context, let literals = progress?.values,
      let own = operands.contains(where: { $0.hasOwnParameter }) ? progress?.ownValues() : []
    else { return nil }
    return FixedValue.Inputs(parameters: own, literals: literals, context)
  }

  private static func canVary(_ operands: [Expression]) -> Bool {
    operands.contains { $0.contains { if case .parameter = $0.operation { true } else { false } } }
  }
}

extension Array where Element == Literal {
  fileprivate func position(startingAt offset: Int) -> Int? {
    var candidates = indices
    while let first = candidates.first {
      let middle = first + candidates.count / 2
      let start = self[middle].range.lowerBound
      guard start != offset else { return middle }
      candidates = start < offset ? (middle + 1)..<candidates.upperBound : first..<middle
    }
    return nil
  }
}

extension Expression {
  /// The number of the parameter, if it stands for a literal or for a value that was computed from literals.
  package var literalParameter: Int? {
    if literals != nil, case .parameter(let number) = operation { number } else { nil }
  }

  /// Whether this is a constant, or stands for one.
  package var isKnown: Bool { literals != nil || constant != nil }

  /// Returns the value if it is known. The plan is then valid only for this value.
  package func pinValue() -> Datum? { literals?.pinnedValue(of: self) ?? constant }

  /// Whether the expressions are equal whatever the values of the literals are.
  package func hasSameLiterals(as other: Expression) -> Bool {
    type == other.type && modifier == other.modifier && operation == other.operation
      && arguments.elementsEqual(other.arguments) { $0.hasSameLiterals(as: $1) }
  }
}
