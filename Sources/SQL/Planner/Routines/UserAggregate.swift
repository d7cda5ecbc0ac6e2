import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// A user-defined aggregate whose functions are bound for the types of one call (PostgreSQL's manual, section 38.12).
///
///     state = initial value;   for each row: state = transition(state, arguments);   result = final(state)
///
/// A strict transition function skips rows with a null argument. Without an initial value, the first other row becomes the state.
struct UserAggregate: Sendable {
  private struct Step: Sendable {
    let body: Function.Scalar
    let types: [SQLType]
    let result: SQLType
    let isStrict: Bool

    func apply(_ values: [Datum], _ context: any FunctionContext) throws -> Datum {
      if isStrict, values.contains(where: { $0.isNull }) { return .null }
      return try body(Call(values: values, types: types, resultType: result, context: context))
    }
  }

  private final class State: Accumulator {
    private let aggregate: UserAggregate
    /// Nil until there is an initial value or a row.
    private var value: Datum?
    private var chargedBytes = 0
    /// The number of rows in the state.
    private var count = 0

    init(_ aggregate: UserAggregate) {
      self.aggregate = aggregate
      value = aggregate.initialValue
    }

    func add(_ call: Call) throws {
      let transition = aggregate.transition
      if transition.isStrict, call.values.contains(where: { $0.isNull }) { return }
      try call.context.checkInterruptOccasionally()
      let isFirst = transition.isStrict && value == nil
      let next = try isFirst ? call[0] : transition.apply([value ?? .null] + call.values, call.context)
      guard !next.isNull || aggregate.inverse == nil else {
        throw SQLError(SQLState("22004"), "the transition function of a moving aggregate must not return null")
      }
      count += 1
      try keep(next, call)
    }

    /// The inverse function returns null if it cannot remove a row.
    func remove(_ call: Call) throws -> Bool {
      guard let inverse = aggregate.inverse else { return false }
      if inverse.isStrict, call.values.contains(where: { $0.isNull }) { return true }
      count -= 1
      guard count > 0 else {
        value = aggregate.initialValue
        return true
      }
      let next = try inverse.apply([value ?? .null] + call.values, call.context)
      try keep(next, call)
      return !next.isNull
    }

    private func keep(_ next: Datum, _ call: Call) throws {
      let growth = max(next.byteCount - chargedBytes, 0)
      try call.memory?.add(growth)
      chargedBytes += growth
      value = next
    }

    func result(_ call: Call) throws -> Datum {
      let state = value ?? .null
      guard let step = aggregate.finalStep else { return state }
      return try step.apply([state] + [Datum](repeating: .null, count: step.types.count - 1), call.context)
    }
  }

  private let transition: Step
  private let inverse: Step?
  private let finalStep: Step?
  private let initialValue: Datum?

  /// The routine has its actual types. Throws 42P13 or 42804 if the functions do not fit them.
  init(_ definition: AggregateDescriptor, of routine: BoundRoutine, _ binder: Binder) throws {
    self = try binder.writtenBy(routine.choosers + [.role(routine.declared.owner)]) {
      try UserAggregate(definition, binding: routine.descriptor, binder)
    }
  }

  private init(_ definition: AggregateDescriptor, binding routine: RoutineDescriptor, _ binder: Binder) throws {
    let state = definition.stateType
    let types = [state] + routine.inputTypes
    let transition = try Self.step(definition.transition, types, result: state, of: routine, binder)
    try definition.checkInitialValue(inputs: routine.inputTypes, isStrict: transition.isStrict)
    self.transition = transition
    inverse = try definition.inverse.map { try Self.step($0, types, result: state, of: routine, binder) }
    finalStep = try definition.finalFunction.map {
      try Self.step($0, definition.passesInputsToFinal ? types : [state], result: routine.result, of: routine, binder)
    }
    initialValue = try definition.initialValue.map { try TextFormat.parse(Array($0.utf8), as: state, binder.context) }
  }

  func makeAccumulator() -> any Accumulator { State(self) }

  /// Returns the function that computes a call over a window. Throws 0A000 if the aggregate cannot continue after a result.
  static func function(for call: AggregateCall, over frame: WindowFrame<Expression>?, _ binder: Binder) throws
    -> Function
  {
    guard let routine = call.function.definition as? BoundRoutine, var chosen = routine.descriptor.aggregate else {
      return call.function
    }
    func isReadOnly(_ aggregate: AggregateDescriptor) -> Bool { aggregate.finalEffect ?? .readOnly == .readOnly }
    // As in PostgreSQL, the inverse function is not used for volatile arguments.
    var removesRows = !call.arguments.contains { $0.isVolatile } && call.filter?.isVolatile != true
    if case .unbounded = frame?.start ?? .unbounded { removesRows = false }
    if let moving = routine.descriptor.movingAggregate, isReadOnly(moving), removesRows || !isReadOnly(chosen) {
      chosen = moving
    }
    guard isReadOnly(chosen) else {
      throw SQLError.unsupported(
        "OVER for the aggregate \(routine.declared.name), whose final function changes its state,")
    }
    let aggregate = try UserAggregate(chosen, of: routine, binder)
    return routine.function(aggregate: aggregate, builtIn: nil, invoker: binder.context.routineInvoker)
  }

  private static func step(
    _ support: AggregateDescriptor.Support, _ types: [SQLType], result: SQLType, of aggregate: RoutineDescriptor,
    _ binder: Binder
  ) throws -> Step {
    let arguments = types.map { Expression(.null, type: $0) }
    var call: Expression?
    if let name = support.builtInName {
      let function = try UserOperators(binder).builtIn(name, taking: types)
      call = Expression(.call(function), arguments, type: function.result)
    } else if let declared = binder.names.catalog.routine(support.oid) {
      binder.noteRoutine(declared.volatility)
      let polymorphism = try Polymorphism(parameters: declared.inputTypes, arguments: types)
      let actual = try declared.mappingTypes(polymorphism.actualType)
      if types.elementsEqual(actual.inputTypes, by: { Cast.preservesValues(from: $0, to: $1) }) {
        call = try binder.call(BoundRoutine(actual, declared: declared, chosenBy: binder.authors), arguments)
      }
    }
    guard let call, let function = call.function, case .scalar(let body) = function.body, call.type == result,
      call.arguments.allSatisfy({ $0.withoutCasts.constant != nil })
    else { throw SQLError(.datatypeMismatch, "the functions of aggregate \(aggregate.name) do not fit its types") }
    return Step(
      body: body, types: call.arguments.map { $0.type }, result: result,
      isStrict: !function.traits.contains(.acceptsNull))
  }
}
