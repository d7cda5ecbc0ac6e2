import FSSQLFunctions
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// The state of one aggregate function for each group. Groups are numbered from 0.
///
/// `AccumulatorStates` serves every function. The other implementations keep the states of one function in typed arrays, and must
/// give the same results and errors. All accept typed vectors as well as `Datum`s.
protocol AggregateStates: AnyObject {
  /// An estimate of the memory for one group, in bytes.
  var bytesPerGroup: Int { get }
  /// Whether the result depends on the order of the rows, even if their values all differ.
  var dependsOnOrder: Bool { get }

  /// Creates the states of new groups.
  func extend(toGroups count: Int)
  /// Adds rows in order. `arguments` starts with a vector for each argument, and `groups` has the group of each row.
  func add(_ arguments: [Vector], groups: Selection, _ memory: MemoryReservation) throws
  /// Puts the result of each of the `count` groups into an empty vector.
  func finish(groups count: Int, into result: Vector, _ memory: MemoryReservation) throws
  func reset()
}

extension AggregateCall {
  /// Returns nil if the function has no typed states.
  func makeTypedStates(_ context: ExecutionContext) -> (any AggregateStates)? {
    let parameter = function.parameters.last ?? .any
    // The functions of `Function.combining` have two arguments.
    let isCombining = arguments.count == 2
    switch function.name {
    case "count": return CountStates(isCombining: isCombining, argumentCount: arguments.count, context)
    case "sum" where parameter.isFloat: return FloatSumStates(of: parameter)
    case "avg" where parameter.isFloat: return FloatAverageStates()
    case "sum", "avg":
      guard parameter.isInteger || parameter == .numeric else { return nil }
      return ExactSumStates(isAverage: function.name == "avg", isCombining: isCombining, result: type, context)
    case "min", "bool_and", "every", "max", "bool_or":
      let isMaximum = function.name == "max" || function.name == "bool_or"
      return VectorType(parameter == .anyEnum ? type : parameter).map {
        ExtremeStates(of: $0, isMaximum: isMaximum, context)
      }
    default: return nil
    }
  }
}

/// An `Accumulator` for each group.
final class AccumulatorStates: AggregateStates {
  private var site: CallSite
  private let argumentCount: Int
  private let context: ExecutionContext
  private var accumulators: [any Accumulator] = []

  init(_ call: AggregateCall, _ context: ExecutionContext) {
    site = CallSite(call.function, arguments: call.arguments, result: call.type)
    argumentCount = call.arguments.count
    self.context = context
  }

  var bytesPerGroup: Int { 160 }
  var dependsOnOrder: Bool { true }

  func extend(toGroups count: Int) {
    while accumulators.count < count { accumulators.append(site.function.makeAccumulator()) }
  }

  func add(_ arguments: [Vector], groups: Selection, _ memory: MemoryReservation) throws {
    context.environment.charge(work: 2 * groups.count)
    var call = makeCall(memory)
    defer { site.recycle(&call) }
    for row in 0..<groups.count {
      var hasNull = false
      for position in 0..<argumentCount {
        call.values[position] = arguments[position][row]
        hasNull = hasNull || call.values[position].isNull
      }
      if !hasNull || !site.isStrict { try accumulators[groups[row]].add(call) }
    }
  }

  func finish(groups count: Int, into result: Vector, _ memory: MemoryReservation) throws {
    let environment = context.environment
    environment.charge(work: 4 * count)
    var call = makeCall(memory)
    defer { site.recycle(&call) }
    for accumulator in accumulators {
      try environment.checkInterruptOccasionally()
      let value = try accumulator.result(call)
      if !value.isScalar { environment.noteValue(bytes: value.byteCount) }
      result.append(value)
    }
  }

  private func makeCall(_ memory: MemoryReservation) -> Call {
    var call = site.makeCall(context.environment)
    call.memory = memory
    return call
  }

  func reset() { accumulators.recycle() }
}
