import FSSQLCatalog
import FSSQLFunctions
import FSSQLTypes

/// Chooses among the signatures of a function or an operator (PostgreSQL's manual, sections 10.2 and 10.3). `Target` is
/// what a signature stands for.
struct Overloads<Target> {
  struct Candidate {
    let function: Target
    /// One for each argument.
    let parameters: [SQLType]
  }

  private let arguments: [SQLType]
  private let isOperator: Bool
  private(set) var candidates: [Candidate]
  /// The source and the target of each implicit cast that users have created.
  var userCasts: [[OID]] = []

  init(candidates: [Candidate], arguments: [SQLType], isOperator: Bool) {
    self.candidates = candidates
    self.arguments = arguments
    self.isOperator = isOperator
  }

  /// Returns no candidate if none fits, and several if the call is ambiguous.
  mutating func resolve() -> [Candidate] {
    let arguments = arguments
    if let exact = candidates.first(where: { Self.isExact($0.parameters, for: arguments, isOperator: isOperator) }) {
      return candidates.count == 1 ? candidates : [exact]
    }
    let known = arguments.filter { $0 != .unknown }
    let assumed = known.first.map { type in arguments.map { $0 == .unknown ? type : $0 } }
    candidates = candidates.filter { [userCasts] in $0.accepts(arguments, userCasts) }
    keepBest { $0 == $1 && !$1.isDomain }
    keepBest { $0 == $1 || $1.isPreferred && $1.category == $0.category }
    guard candidates.count > 1, known.count < arguments.count else { return candidates }
    narrowByCategory()
    guard candidates.count > 1, let assumed, Set(known).count == 1 else { return candidates }
    let fitting = candidates.filter { $0.accepts(assumed, userCasts) }
    return fitting.count == 1 ? fitting : candidates
  }

  /// An unknown operand is assumed to have the type of the other one. A domain equals its base type, but a user's function can be
  /// overloaded on both.
  fileprivate static func isExact(_ parameters: [SQLType], for arguments: [SQLType], isOperator: Bool) -> Bool {
    guard isOperator else { return parameters.elementsEqual(arguments) { $0.oid == $1.oid } }
    guard let known = arguments.first(where: { $0 != .unknown }) else { return false }
    return parameters.elementsEqual(arguments) { $0 == ($1 == .unknown ? known : $1) }
  }

  /// Keeps the candidates with the most known arguments that match their parameters.
  private mutating func keepBest(_ matches: (SQLType, SQLType) -> Bool) {
    let scores = candidates.map { zip(arguments, $0.parameters).count { $0 != .unknown && matches($0, $1) } }
    candidates = zip(candidates, scores).filter { $1 == scores.max() }.map(\.0)
  }

  /// For each unknown argument, prefers strings, or else the only category that is possible, and within it a preferred type.
  private mutating func narrowByCategory() {
    var narrowed = candidates
    for position in arguments.indices where arguments[position] == .unknown {
      let types = candidates.map { $0.parameters[position] }
      let category = types.contains { $0.category == .string } ? SQLType.Category.string : types[0].category
      guard category == .string || types.allSatisfy({ $0.category == category }) else { return }
      let hasPreferred = types.contains { $0.category == category && $0.isPreferred }
      narrowed.removeAll {
        $0.parameters[position].category != category || hasPreferred && !$0.parameters[position].isPreferred
      }
    }
    if !narrowed.isEmpty { candidates = narrowed }
  }
}

extension Overloads where Target == Function {
  /// Chooses among the signatures of the function table. If that still has the signature that a definition has `stored`, the others are
  /// hidden.
  init(name: String, arguments: [SQLType], in table: FunctionTable, stored: [Resolution.TypeKey]? = nil) {
    let hasSpecialArgument = arguments.contains { $0.revealsHiddenSignatures }
    var candidates: [Candidate] = []
    var isOperator: Bool?
    for function in table.named(name) {
      if function.needsSpecialArgument, !hasSpecialArgument { continue }
      if function.needsTypedArgument, !arguments.contains(function.parameters[0]) { continue }
      if function.needsRange, !arguments.contains(where: { $0.hasRanges }) { continue }
      let extra = arguments.count - function.parameters.count
      guard extra == 0 || extra > 0 && function.traits.contains(.variadic) else { continue }
      var parameters = function.parameters
      if extra > 0, let last = parameters.last { parameters += repeatElement(last, count: extra) }
      if isOperator == nil { isOperator = function.isOperator }
      // The first exact match wins, so the other signatures need not be collected.
      if stored == nil, Self.isExact(parameters, for: arguments, isOperator: isOperator == true) {
        candidates = [Candidate(function: function, parameters: parameters)]
        break
      }
      candidates.append(Candidate(function: function, parameters: parameters))
    }
    let same = stored.map { key in candidates.filter { $0.function.parameters.map(Resolution.TypeKey.init) == key } }
    if let same, !same.isEmpty { candidates = same }
    self.init(candidates: candidates, arguments: arguments, isOperator: isOperator ?? false)
  }
}

extension Overloads.Candidate {
  fileprivate func accepts(_ arguments: [SQLType], _ userCasts: [[OID]]) -> Bool {
    zip(arguments, parameters).allSatisfy {
      $1.isPolymorphic || Cast.isAllowed(from: $0, to: $1, in: .implicit)
        || !userCasts.isEmpty && userCasts.contains([$0.base.oid, $1.base.oid])
    }
      && elementTypes(arguments) != nil
  }

  /// Returns the range type of the first argument that determines a polymorphic range or multirange type.
  private func rangeType(for declared: SQLType, _ arguments: [SQLType]) -> SQLType? {
    for (argument, parameter) in zip(arguments, parameters) where argument != .unknown && parameter.isPolymorphicRange {
      if parameter.polymorphicFamily == declared.polymorphicFamily { return argument.rangeType }
    }
    return nil
  }

  /// Returns the type for which a polymorphic range or multirange type stands. Throws 42804.
  func actualRangeType(_ declared: SQLType, _ arguments: [SQLType]) throws -> SQLType {
    let range = rangeType(for: declared, arguments)
    guard let actual = declared.isPolymorphicMultirange ? range?.multirangeType : range else {
      throw SQLError(
        .datatypeMismatch, "could not determine polymorphic type \(declared.name) because input has type unknown")
    }
    return actual
  }

  /// Returns the types that `anyelement` and `anycompatible` stand for, or nil if the arguments are inconsistent.
  func elementTypes(_ arguments: [SQLType]) -> (exact: SQLType?, compatible: SQLType)? {
    var exact = Set<SQLType>()
    var compatible = [SQLType]()
    // A range cannot be converted to a range of another subtype.
    var fixedSubtype: SQLType?
    for (argument, parameter) in zip(arguments, parameters) where argument != .unknown {
      switch parameter {
      case .anyNonArray where argument.element != nil, .anyCompatibleNonArray where argument.element != nil: return nil
      case .anyEnum where !argument.isEnum: return nil
      case .anyElement, .anyNonArray, .anyEnum: exact.insert(argument)
      case .anyCompatible, .anyCompatibleNonArray: compatible.append(argument)
      case .anyArray, .anyCompatibleArray:
        guard let element = argument.element else { return nil }
        if parameter == .anyArray { exact.insert(element) } else { compatible.append(element) }
      case .anyRange, .anyMultirange, .anyCompatibleRange, .anyCompatibleMultirange:
        guard let subtype = argument.rangeSubtype, argument.isMultirange == parameter.isPolymorphicMultirange,
          argument.rangeType == rangeType(for: parameter, arguments)
        else { return nil }
        if parameter.polymorphicFamily == .anyElement {
          exact.insert(subtype)
        } else {
          compatible.append(subtype)
          fixedSubtype = subtype
        }
      default: break
      }
    }
    let (common, mismatch) = SQLType.common(compatible)
    guard exact.count < 2, mismatch == nil, fixedSubtype ?? common == common,
      compatible.allSatisfy({ Cast.isAllowed(from: $0, to: common, in: .implicit) })
    else { return nil }
    return !common.isPlainArray || !parameters.contains(.anyCompatibleArray) ? (exact.first, common) : nil
  }
}

extension Overloads.Candidate where Target == Function {
  /// Returns the actual types of the parameters and the result.
  func concreteTypes(_ arguments: [SQLType]) throws -> (parameters: [SQLType], result: SQLType) {
    guard parameters.contains(where: \.isPolymorphic), let (exact, compatible) = elementTypes(arguments) else {
      return (parameters, function.result)
    }
    func concrete(_ declared: SQLType, _ argument: SQLType) throws -> SQLType {
      switch declared {
      case .any: return argument
      case .anyRange, .anyMultirange:
        return argument.hasRanges ? argument.base : try actualRangeType(declared, arguments)
      case .anyCompatible: return compatible
      case .anyCompatibleArray: return try compatible.arrayType()
      case .anyElement, .anyNonArray, .anyEnum, .anyArray:
        guard let exact else {
          throw SQLError(.datatypeMismatch, "could not determine polymorphic type because input has type unknown")
        }
        return declared != .anyArray ? exact : argument == .unknown ? try exact.arrayType() : argument.base
      default: return declared
      }
    }
    return (try zip(parameters, arguments).map(concrete), try concrete(function.result, .unknown))
  }
}
