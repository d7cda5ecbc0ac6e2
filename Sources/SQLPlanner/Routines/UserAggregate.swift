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
  private let finalStep: Step?
  private let initialValue: Datum?

  /// The routine has its actual types. Throws 42P13 or 42804 if the functions do not fit them.
  init(_ definition: AggregateDescriptor, of routine: RoutineDescriptor, _ binder: Binder) throws {
    let state = definition.stateType
    let types = [state] + routine.inputTypes
    let transition = try Self.step(definition.transition, types, result: state, of: routine, binder)
    try definition.checkInitialValue(inputs: routine.inputTypes, isStrict: transition.isStrict)
    self.transition = transition
    finalStep = try definition.finalFunction.map {
      try Self.step($0, definition.passesInputsToFinal ? types : [state], result: routine.result, of: routine, binder)
    }
    initialValue = try definition.initialValue.map { try TextFormat.parse(Array($0.utf8), as: state, binder.context) }
  }

  func makeAccumulator() -> any Accumulator { State(self) }

  private static func step(
    _ support: AggregateDescriptor.Support, _ types: [SQLType], result: SQLType, of aggregate: RoutineDescriptor,
    _ binder: Binder
  ) throws -> Step {
    let arguments = types.map { Expression(.null, type: $0) }
    var call: Expression?
    if let name = support.builtInName {
      call = try binder.call(name, arguments)
    } else if let declared = binder.names.catalog.routine(support.oid) {
      binder.noteRoutine(declared.volatility)
      let polymorphism = try Polymorphism(parameters: declared.inputTypes, arguments: types)
      let actual = try declared.mappingTypes(polymorphism.actualType)
      if types.elementsEqual(actual.inputTypes, by: { Cast.preservesValues(from: $0, to: $1) }) {
        call = try binder.call(BoundRoutine(actual, declared: declared), arguments)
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

extension Binder {
  /// Resolves a function that CREATE AGGREGATE names. The types may be polymorphic, and so may the result. Throws 42883, or 42804
  /// if the function returns a set or needs a conversion.
  package func supportFunction(_ name: Syntax.Name, taking types: [SQLType]) throws -> (
    support: AggregateDescriptor.Support, result: SQLType, isStrict: Bool
  ) {
    var routines = try names.routines(named: name).filter { $0.kind == .function }
    if names.routineSchemas(for: name).contains(SchemaDescriptor.system.oid) {
      routines += PostgresBuiltins.functions(named: name.name).compactMap { RoutineDescriptor(builtIn: $0) }
    }
    var overloads = Overloads<RoutineDescriptor>(
      candidates: routines.filter { $0.inputs.count == types.count }.map {
        .init(function: $0, parameters: $0.inputTypes)
      }, arguments: types, isOperator: false)
    let matches = overloads.resolve()
    let signature = "\(name.description)(\(types.map { $0.displayName }.joined(separator: ", ")))"
    guard matches.count == 1, var routine = matches.first?.function else {
      throw SQLError(.undefinedFunction, "function \(signature) does not exist")
    }
    if routine.inputTypes != types {
      routine = try routine.mappingTypes(Polymorphism(parameters: routine.inputTypes, arguments: types).actualType)
    }
    guard !routine.returnsSet else { throw SQLError(.datatypeMismatch, "function \(signature) returns a set") }
    for (given, wanted) in zip(types, routine.inputTypes) where wanted != .any && given.oid != wanted.oid {
      guard !wanted.hasDomains, given == wanted || Cast.preservesValues(from: given, to: wanted) else {
        throw SQLError(.datatypeMismatch, "function \(signature) requires run-time type coercion")
      }
    }
    let isBuiltIn = routine.schema == SchemaDescriptor.system.oid
    if isBuiltIn, context.functions.named(name.name).isEmpty, context.functions.symbol(ofFunction: routine.oid) == nil {
      throw SQLError.unsupported("the function \(signature)")
    }
    return (.init(oid: routine.oid, builtInName: isBuiltIn ? name.name : nil), routine.result, routine.isStrict)
  }
}
