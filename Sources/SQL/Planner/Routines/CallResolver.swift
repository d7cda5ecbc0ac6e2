import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// Chooses the target of a call among user-defined and built-in functions (PostgreSQL's manual, sections 4.3 and 10.3).
///
/// 1. Each signature is fitted to the call's notation: names are matched, a variadic parameter is repeated, and parameters with
///    defaults may be left out. That gives one parameter type for each argument.
/// 2. Of the signatures that then have the same types, the one in the earliest schema remains, and in one schema the one that
///    is not variadic. If several still remain, choosing those types is ambiguous.
/// 3. `Overloads` chooses by the types of the arguments.
struct CallResolver {
  /// How the arguments of the call fit one signature.
  struct Match {
    /// Nil for a signature of the function table.
    var routine: RoutineDescriptor?
    /// For each argument, the position of its parameter and the type that it must have.
    var positions: [Int] = []
    var types: [SQLType]
    /// Whether the last arguments are the elements of a variadic parameter.
    var spreadsVariadic = false
    /// The lowest one hides the others.
    var rank = 0
    var isAmbiguous = false
  }

  enum Outcome {
    case found(Match)
    case missing, ambiguous
  }

  private let call: Syntax.Call
  private let arguments: [SQLType]
  /// CALL has arguments for output parameters too.
  private let includesOutputs: Bool
  private let searchPath: [OID]
  private var matches: [Match] = []

  init(_ call: Syntax.Call, arguments: [SQLType], includesOutputs: Bool, searchPath: [OID]) {
    self.call = call
    self.arguments = arguments
    self.includesOutputs = includesOutputs
    self.searchPath = searchPath
  }

  mutating func add(_ routine: RoutineDescriptor) {
    if let match = fit(routine) { add(match, in: routine.schema) }
  }

  /// The function table has neither names nor arrays for its parameters, so those notations use PostgreSQL's declarations.
  /// A function that PostgreSQL 15 lacks is left out, so that it is called only if none of the user's routines fits.
  mutating func addBuiltIns(of table: FunctionTable, hasRoutines: Bool) {
    let newer = PostgresBuiltins.newerFunctions.filter { $0.name == call.name.name }
    guard call.isPositional else {
      for function in PostgresBuiltins.functions(named: call.name.name) + (hasRoutines ? [] : newer) {
        if let routine = RoutineDescriptor(builtIn: function) { add(routine) }
      }
      return
    }
    for candidate in Overloads(name: call.name.name, arguments: arguments, in: table).candidates
    where newer.isEmpty || !candidate.function.isNew {
      add(Match(types: candidate.parameters), in: SchemaDescriptor.system.oid)
    }
  }

  func resolve(userCasts: [[OID]]) -> Outcome {
    let candidates = matches.map { Overloads<Match>.Candidate(function: $0, parameters: $0.types) }
    var overloads = Overloads(candidates: candidates, arguments: arguments, isOperator: false)
    overloads.userCasts = userCasts
    let best = overloads.resolve()
    guard let match = best.first?.function else { return .missing }
    return best.count > 1 || match.isAmbiguous ? .ambiguous : .found(match)
  }

  private mutating func add(_ unranked: Match, in schema: OID) {
    var match = unranked
    match.rank = 2 * (searchPath.firstIndex(of: schema) ?? 0) + (match.spreadsVariadic ? 1 : 0)
    guard let same = matches.firstIndex(where: { $0.types.elementsEqual(match.types) { $0.oid == $1.oid } }) else {
      return matches.append(match)
    }
    if match.rank == matches[same].rank, match.routine != nil { matches[same].isAmbiguous = true }
    if match.rank < matches[same].rank { matches[same] = match }
  }

  private func fit(_ routine: RoutineDescriptor) -> Match? {
    let parameters = routine.parameters
    let slots = parameters.indices.filter { includesOutputs || parameters[$0].mode.isInput }
    if !call.isVariadic, let last = slots.last, parameters[last].mode == .variadic {
      guard call.argumentNames.isEmpty else { return nil }
      if arguments.count >= slots.count, let element = parameters[last].type.variadicElement {
        let positions: [Int] = slots + Array(repeating: last, count: arguments.count - slots.count)
        let types: [SQLType] = positions.map { $0 == last ? element : parameters[$0].type }
        return Match(routine: routine, positions: positions, types: types, spreadsVariadic: true)
      }
    }
    guard arguments.count <= slots.count else { return nil }
    var positions = Array(slots.prefix(arguments.count - call.argumentNames.count))
    for name in call.argumentNames {
      guard let slot = slots.first(where: { parameters[$0].name === name }), !positions.contains(slot) else {
        return nil
      }
      positions.append(slot)
    }
    guard slots.allSatisfy({ positions.contains($0) || parameters[$0].defaultValue != nil }),
      !call.isVariadic || positions.last == slots[arguments.count - 1]
    else { return nil }
    return Match(routine: routine, positions: positions, types: positions.map { parameters[$0].type })
  }
}

extension Syntax.Call {
  /// Whether no argument has a name or the keyword VARIADIC.
  var isPositional: Bool { argumentNames.isEmpty && !isVariadic }
}

extension RoutineDescriptor {
  /// Describes the inputs and the result of a built-in function. Returns nil if FileStore lacks one of their types.
  init?(builtIn function: PostgresFunction) {
    self.init(
      oid: function.oid, schema: SchemaDescriptor.system.oid, name: function.name, owner: Role.administratorName,
      kind: .function, language: .sql, source: "")
    guard let resultType = SQLType(representing: function.result) else { return nil }
    result = resultType
    returnsSet = function.returnsSet
    isStrict = function.isStrict
    for input in function.inputs {
      guard let type = SQLType(representing: input.type) else { return nil }
      var parameter = Parameter(name: input.name, mode: input.mode == .variadic ? .variadic : .input, type: type)
      parameter.defaultValue = input.defaultValue.map { StoredExpression(text: $0) }
      parameters.append(parameter)
    }
  }
}
